// Changing an index online, and searching by a prefix and in pages.
#include "tests/cli/world.h"
#include <stdio.h>

static void add_index(void) {
    set_up();
    sql_run(
        conn,
        "create table t (id int primary key, tenant text, a text, b text); create table u (like t including all);"
        "insert into t values (1, 'x', 'The theory of spider-man', 'running'), (2, 'y', 'Lord of the Rings', 'it''s');"
        "insert into u values (3, 'x', 'other', 'table');"
        "select rowbell.publish('t', 'tenant'), rowbell.publish('u', 'tenant')");
    expect_status(RUN("subscription", "add", "index", "i", "--target", "postgres", "--type", "t.*", "--columns", "a"),
                  0);
}

// An expression over all documents, after the work is done.
static const char *documents(const char *expression) {
    char sql[200];
    snprintf(sql, sizeof sql, "select string_agg((%s)::text, ' ' order by key) from rowbell.search", expression);
    sql_wait(conn, HANG_MS, "select not exists (select from rowbell.job_states)");
    return sql_text(conn, sql);
}

START_TEST(an_index_gets_other_columns_tables_and_scopes_online) {
    static const char walks[] = "select count(*) from rowbell.events where data ? 'table'";
    add_index();
    daemon_start("rowbell-dispatcher", WITH("--lanes", "index"));
    ck_assert_str_eq(documents("document ? 'b'"), "false false");
    expect_status(RUN("subscription", "set", "i", "--columns", "b", "--language", "English"), 0);
    ck_assert_str_eq(documents("document"), "{\"b\": \"running\"} {\"b\": \"it's\"}");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_documents('runs', all_scopes => true)"), "1");

    int64_t before = sql_int(conn, walks);
    expect_status(RUN("subscription", "set", "i", "--max-in-flight", "5", "--no-coalesce", "--columns", "b"), 0);
    expect_status(RUN("subscription", "set", "i", "--type", "t.*", "--type", "u.*"), 0);
    ck_assert_str_eq(documents("key"), "1 2 3");
    ck_assert_int_eq(sql_int(conn, walks), before + 1);
    expect_status(RUN("subscription", "set", "i", "--scope", "x", "--unset", "columns"), 0);
    ck_assert_str_eq(documents("document -> 'id'"), "1 3");
    expect_status(RUN("subscription", "set", "i", "--type", "u.*"), 0);
    ck_assert_str_eq(documents("key"), "3");
    ck_assert_str_eq(sql_text(conn, "select concat_ws(' ', \"coalesce\", settings -> 'max_in_flight', settings -> "
                                    "'language') from rowbell.subscriptions where name = 'i'"),
                     "f 5 \"english\"");
    expect_status(RUN("index", "verify", "i"), 0);
}
END_TEST

START_TEST(a_change_that_an_index_cannot_take_is_refused) {
    static const char *const refused[][3] = {
        {"--url", "https://search.example", "url cannot change while the index is online"},
        {"--columns", "a,c", "table public.t has no column c"},
        {"--language", "klingon", "'klingon' is not a text search configuration"},
        {"--rate", "5", "there is no option 'rate'"},
        {"--unset", "rate", "there is no option 'rate'"},
    };
    add_index();
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        expect_status(RUN("subscription", "set", "i", refused[i][0], refused[i][1]), 2);
        expect_text(err, refused[i][2]);
    }
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_index('i', '{\"target\": null}')"), "22023");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_index('i', '{\"authorization\": \"a\"}')"), "22023");
    ck_assert_str_eq(sql_text(conn, "select rowbell.set_index('i', '{\"target\": \"postgres\", \"url\": null}')"), "t");
    ck_assert_str_eq(sql_text(conn, "select rowbell.set_index('stream', '{}')"), "f");
}
END_TEST

START_TEST(the_last_word_of_a_prefix_search_may_be_incomplete) {
    static const char *const found[][2] = {
        {"lo", "2"},         {"lo ", ""},          {"lo rings", ""},  {"LORD ri", "2"}, {"lord of the", "2"},
        {"theo", "1"},       {"theory", "1"},      {"spider-m", "1"}, {"", ""},         {"' & !:* \\ (", ""},
        {"lord | theo", ""}, {"rings lord ", "2"},
    };
    add_index();
    expect_status(RUN("subscription", "set", "i", "--language", _i ? "english" : "simple"), 0);
    daemon_start("rowbell-dispatcher", WITH("--lanes", "index"));
    ck_assert_str_eq(documents("key"), "1 2");
    for (size_t i = 0; i < sizeof found / sizeof *found; i++) {
        char sql[200];
        snprintf(sql, sizeof sql,
                 "select string_agg(key, ' ') from rowbell.search_prefix($q$%s$q$, all_scopes => true)", found[i][0]);
        ck_assert_pstr_eq(sql_text(conn, sql), found[i][1]);
    }
    ck_assert_str_eq(sql_text(conn, "select string_agg(key, ' ') from rowbell.search_prefix('the', 'x')"), "1");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_prefix('lo', 'x')"), "");
    expect_text(sql_text(conn, "select headline from rowbell.search_prefix('lo', all_scopes => true)"),
                "<mark>Lord</mark>");
}
END_TEST

// Returns the beginnings of the typed texts that miss their own document.
static const char *beginnings_missed(void) {
    return sql_text(conn,
                    "select string_agg(left(key, n), ' ') from rowbell.search d, generate_series(1, length(key)) n"
                    " where not content @@ rowbell.search_prefix_query('simple', left(key, n))");
}

// Writes a document for each text of an SQL array, in each index. The text is also its key.
static void write_documents(const char *texts) {
    char sql[1000];
    snprintf(sql, sizeof sql,
             "insert into rowbell.search (subscription_id, name, key, document, content, event_seq) "
             "select s.id, 't', t, d, rowbell.search_vector('simple', d, null), 0"
             "  from rowbell.subscriptions s, unnest(%s) t, jsonb_build_object('title', E'see\\n' || t) d"
             " where s.kind = 'index'",
             texts);
    sql_run(conn, sql);
}

START_TEST(search_finds_each_beginning) {
    add_index();
    write_documents(
        "string_to_array($$Ann.Lee+x@north-wind.example to:o'neil@b.example https://a.example:81/x?q=1#f "
        "db-1.eu.example /usr/lib/a.so.1 C:\\a\\b.txt v1.20.3-rc.1 10.0.0.1 well-to-do 1..9 -1.5e-10 INV-24-07$$, ' ')");
    ck_assert_str_eq(beginnings_missed(), "");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_prefix('see db-1.e', all_scopes => true)"),
                     "db-1.eu.example");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_prefix('neil@c', all_scopes => true)"), "");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_prefix(repeat('z''\\:', 64), all_scopes => true)"),
                     "");
    sql_run(conn, "delete from rowbell.search where key !~ '//'; " // as version 0.2 wrote it
                  "update rowbell.search set content = to_tsvector('simple', document)");
    ck_assert_str_eq(beginnings_missed(), "h ht htt http https https: https:/ https://");
}
END_TEST

START_TEST(search_has_stable_pages_and_chooses_its_index) {
    add_index();
    expect_status(RUN("subscription", "add", "index", "j", "--target", "postgres", "--type", "t.*"), 0);
    write_documents("array['x x', 'x a', 'x b', 'x y z']");
    sql_run(conn,
            "set extra_float_digits = -3; create temp table page as select * from rowbell.search_page('x', null, 3, "
            "all_scopes => true);"
            "delete from rowbell.search where key = 'x x'");
    ck_assert_str_eq(sql_text(conn, "select string_agg(subscription || ':' || key, ',') from rowbell.search_page("
                                    "'x', after => (select cursor from page where key = 'x a'), all_scopes => true)"),
                     "j:x a,i:x b,j:x b,i:x y z,j:x y z");
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(subscription, '') from rowbell.search_page("
                       "'se', prefix => true, index_name => 'j', table_name => 't', after => '', all_scopes => true)"),
        "jjj");
    ck_assert_str_eq(sql_error(conn, "select rowbell.search_page('x', index_name => 'k', all_scopes => true)"),
                     "42704");
    ck_assert_str_eq(sql_error(conn, "select rowbell.search_page('x', table_name => 'u', all_scopes => true)"),
                     "42704");
    ck_assert_str_eq(sql_error(conn, "select rowbell.search_page('x', after => '20', all_scopes => true)"), "22023");
}
END_TEST

void index_set_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "index_set", 60);
    add_long_test(tcase, an_index_gets_other_columns_tables_and_scopes_online);
    add_long_test(tcase, a_change_that_an_index_cannot_take_is_refused);
    add_long_loop_test(tcase, the_last_word_of_a_prefix_search_may_be_incomplete, 0, 2);
    add_long_test(tcase, search_finds_each_beginning);
    tcase_add_test(tcase, search_has_stable_pages_and_chooses_its_index);
}
