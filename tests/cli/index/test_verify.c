// `index verify` with the target postgres; its rights; and how it reaches an engine.
#include "tests/cli/index/verify_cases.h"
#include "tests/cli/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Tables a and b with one row each, and an index of both that has no documents and no work.
static void add_empty_index(const char *options) {
    char sql[600];
    snprintf(sql, sizeof sql,
             "create table a (id int primary key, title text); create table b (like a including all);"
             "insert into a values (1); insert into b values (2); select rowbell.publish('a'), rowbell.publish('b');"
             "select rowbell.add_index('i', '{a.*,b.*}', null, '%s'); delete from rowbell.jobs",
             options);
    set_up();
    sql_run(conn, sql);
}

static void add_engine(const struct receiver *receiver, const char *target) {
    char options[300];
    snprintf(options, sizeof options,
             "{\"target\": \"%s\", \"url\": \"%s/\", \"allow_http\": true, \"authorization\": \"Bearer k3y\"}", target,
             receiver_url(receiver));
    add_empty_index(options);
}

// Returns the URL of a login that is only an operator, and connects as it.
static const char *operator_login(PGconn **ret_conn) {
    if (!fixture_has_roles()) {
        fixture_skip("needs Rowbell's roles");
    }
    const char *url = fixture_login("rowbell_operator");
    *ret_conn = PQconnectdb(url);
    return url;
}

static void grant_select(const char *table, PGconn *to) {
    char sql[200];
    snprintf(sql, sizeof sql, "grant select on %s to %s", table, PQuser(to));
    sql_run(conn, sql);
}

START_TEST(an_operator_verifies_only_the_tables_that_it_may_read) {
    static const char digests[] =
        "select f.* from rowbell.subscriptions s, "
        "rowbell.verify_digests_of(rowbell.caller_ticket(), s.id, 'a', '{1}') f where s.name = 'i'";
    add_empty_index("{\"target\": \"postgres\"}");
    PGconn *login;
    const char *url = operator_login(&login);
    grant_select("b", login);
    expect_status(RUN("index", "verify", "i", "--repair", "--database-url", url), 1);
    expect_text(out, "a: not verified: role ");
    expect_text(out,
                "missing  b/2\nb: 1 rows, 0 documents, 1 missing, 0 stale, 0 extra, 0 pending; repair queued: jobs");
    expect_text(err, "may not read all indexed columns and rows of table public.a");
    ck_assert_str_eq(sql_error(login, digests), "42501");

    grant_select("a", login);
    sql_run(login, digests);
    ck_assert_str_eq(
        sql_error(
            login,
            "select rowbell.verify_digests_of(repeat('0', 64) || current_user, id, 'a', '{1}') from rowbell.subscriptions"),
        "42501");
    // DDL in other sessions can discard the plans in the middle of a step, when views are forbidden already.
    sql_run(conn,
            "create or replace function rowbell.verify_digests_of(ticket text, subscription int, table_name text, "
            "keys text[]) returns table (key text, digest bytea) language plpgsql as 'begin discard plans; end'");
    expect_status(RUN("index", "verify", "i", "--database-url", url), 5);
    expect_text(out, "missing  a/1\n");

    sql_run(conn, "alter table a enable row level security"); // it would hide the row, and so the difference
    expect_status(RUN("index", "verify", "i", "--database-url", url), 1);
    expect_text(err, "may not read all indexed columns and rows of table public.a");
    PQfinish(login);
}
END_TEST

START_TEST(the_code_of_a_table_s_owner_runs_only_if_this_login_trusts_it) {
    add_empty_index("{\"target\": \"postgres\"}");
    if (!fixture_is_superuser()) {
        fixture_skip("runs only as the superuser");
    }
    PGconn *owner = PQconnectdb(fixture_login("rowbell_trusted"));
    char sql[600];
    // Planning a read of the table evaluates the predicate.
    snprintf(
        sql, sizeof sql,
        "create function noisy() returns int immutable language plpgsql as $$ begin raise warning 'it ran'; return 0; end $$;"
        "grant execute on function noisy to public; alter table a owner to %s; set client_min_messages = error;"
        "create index on a (id) where id > noisy()",
        PQuser(owner));
    sql_run(conn, sql);
    expect_status(RUN("index", "verify", "i"), 1);
    expect_text(err, "could run code with the rights of");
    expect_text(err, "add --trust ");
    ck_assert_ptr_null(strstr(err, "it ran"));
    expect_status(RUN("index", "verify", "i", "--trust", PQuser(owner)), 5);
    expect_text(err, "it ran");
    PQfinish(owner);
}
END_TEST

START_TEST(it_stops_where_the_owner_of_the_index_may_not_read) {
    add_empty_index("{\"target\": \"postgres\"}");
    sql_run(conn, "update rowbell.subscriptions set owner = 'pg_monitor' where name = 'i'");
    expect_status(RUN("index", "verify", "i", "--json"), 1);
    expect_json(
        "j -> 1 ->> 'error' like 'role pg_monitor, who owns the subscription, may not read%' and j -> 1 -> 'differences' = '[]'");
}
END_TEST

START_TEST(it_needs_an_index_with_tables) {
    set_up();
    add_endpoint("hook", "https://hook.example/");
    expect_status(RUN("index", "verify", "hook"), 1);
    expect_text(err, "there is no index named 'hook': See rowbell subscription list");
    expect_status(RUN("subscription", "add", "index", "i", "--target", "postgres", "--type", "*"), 0);
    expect_status(RUN("index", "verify", "i"), 1);
    expect_text(err, "i covers no published table with a key");
    sql_run(conn, "select rowbell.publish('posts')");
    ck_assert_str_eq(sql_error(conn, "select rowbell.repair_index('hook', 'posts', '{1}')"), "42704");
}
END_TEST

// The cases that a run of the command cannot time.
START_TEST(a_row_is_pending_after_a_new_event_or_behind_a_long_backlog) {
    static const char pending[] =
        "select rowbell.verify_pending(id, 'a', '{1,2}', (select max(seq) from rowbell.events) - %d)"
        " from rowbell.subscriptions where name = 'i'";
    char sql[300];
    add_empty_index("{\"target\": \"postgres\"}");
    sql_run(conn, "update a set title = 'delivered'; update rowbell.events set fanned_out_at = now()");
    snprintf(sql, sizeof sql, pending, 1);
    ck_assert_str_eq(sql_text(conn, sql), "{1}");
    snprintf(sql, sizeof sql, pending, 0);
    ck_assert_str_eq(sql_text(conn, sql), "{}");
    sql_run(conn, "insert into rowbell.events_set_aside values (-1, 'a/1', null), (-2, 'a/2', now())");
    ck_assert_str_eq(sql_text(conn, sql), "{2}");
    sql_run(conn, "insert into b select generate_series(10, 10010)");
    ck_assert_str_eq(sql_text(conn, sql), "{1,2}");
}
END_TEST

static const char *const engines[] = {"opensearch", "meilisearch"};

START_TEST(an_engine_is_reached_under_the_egress_rule_and_must_answer_as_one) {
    struct receiver *receiver = receiver_start();
    add_engine(receiver, engines[_i]);
    unsetenv("ROWBELL_ALLOW_EGRESS");
    expect_status(RUN("index", "verify", "i"), 1);
    expect_text(err, "give --allow-egress");
    ck_assert_int_eq(receiver_connections(receiver), 0);

    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    static const struct {
        int status;
        const char *text;
    } answers[] = {{404, "the engine answered 404"},
                   {200, "not a JSON object: is the URL right?"},
                   {403, "the index's authorization must allow reading"}};
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        receiver_answer(receiver, answers[i].status, nullptr, 0);
        expect_status(RUN("index", "verify", "i", "--repair"), 1);
        expect_text(err, answers[i].text);
        ck_assert_ptr_null(strstr(out, "missing"));
    }
    ck_assert_str_eq(receiver_get(receiver, 0).path, _i == 0 ? "/a/_mget" : "/indexes/a/documents/1");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
}
END_TEST

START_TEST(an_operator_needs_the_key_of_a_sealed_authorization) {
    struct receiver *receiver = receiver_start();
    add_engine(receiver, "opensearch");
    PGconn *login;
    const char *url = operator_login(&login);
    grant_select("a", login);
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    expect_status(RUN("index", "verify", "i", "--database-url", url), 1);
    expect_text(err, "it is stored unsealed, and this login may not read it");
    setenv("ROWBELL_SECRET_KEY", KEY_A, 1);
    expect_status(RUN("secrets", "rekey"), 0);
    setenv("ROWBELL_SECRET_KEY", KEY_B, 1);
    expect_status(RUN("index", "verify", "i", "--database-url", url), 1);
    ck_assert_int_eq(receiver_count(receiver), 0);

    setenv("ROWBELL_SECRET_KEY", KEY_A, 1);
    expect_status(RUN("index", "verify", "i", "--database-url", url), 1); // the receiver is no engine
    struct received request = receiver_get(receiver, 0);
    ck_assert_str_eq(received_header(&request, "authorization"), "Bearer k3y");
    ck_assert(!strstr(out, "k3y") && !strstr(err, "k3y"));
    PQfinish(login);
}
END_TEST

static void add_tests(Suite *suite) {
    verify_cases_add(suite, "postgres", nullptr);
    const char *opensearch = getenv("ROWBELL_TEST_OPENSEARCH"), *meilisearch = getenv("ROWBELL_TEST_MEILISEARCH");
    if (opensearch && meilisearch) { // dev/test --suite engines
        verify_cases_add(suite, "opensearch", opensearch);
        verify_cases_add(suite, "meilisearch", meilisearch);
    }
    TCase *tcase = suite_case(suite, "verify", 60);
    add_long_test(tcase, an_operator_verifies_only_the_tables_that_it_may_read);
    add_long_test(tcase, the_code_of_a_table_s_owner_runs_only_if_this_login_trusts_it);
    add_long_test(tcase, it_stops_where_the_owner_of_the_index_may_not_read);
    add_long_test(tcase, it_needs_an_index_with_tables);
    add_long_test(tcase, a_row_is_pending_after_a_new_event_or_behind_a_long_backlog);
    add_long_loop_test(tcase, an_engine_is_reached_under_the_egress_rule_and_must_answer_as_one, 0, 2);
    add_long_test(tcase, an_operator_needs_the_key_of_a_sealed_authorization);
}

int main(void) {
    return suite_main("verify", add_tests);
}
