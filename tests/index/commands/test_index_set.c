// Changing an index online, and searching by a prefix.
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
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_documents('runs')"), "1");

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
        snprintf(sql, sizeof sql, "select string_agg(key, ' ') from rowbell.search_prefix($q$%s$q$)", found[i][0]);
        ck_assert_pstr_eq(sql_text(conn, sql), found[i][1]);
    }
    ck_assert_str_eq(sql_text(conn, "select string_agg(key, ' ') from rowbell.search_prefix('the', 'x')"), "1");
    ck_assert_str_eq(sql_text(conn, "select key from rowbell.search_prefix('lo', 'x')"), "");
    expect_text(sql_text(conn, "select headline from rowbell.search_prefix('lo')"), "<mark>Lord</mark>");
}
END_TEST

void index_set_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "index_set", 60);
    add_long_test(tcase, an_index_gets_other_columns_tables_and_scopes_online);
    tcase_add_test(tcase, a_change_that_an_index_cannot_take_is_refused);
    add_sampled_loop_test(tcase, the_last_word_of_a_prefix_search_may_be_incomplete, 0, 2);
}
