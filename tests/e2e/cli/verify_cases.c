#include "tests/e2e/cli/verify_cases.h"
#include "tests/e2e/cli/world.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define VERIFY(...) RUN("index", "verify", "i", "--allow-egress", "127.0.0.1" __VA_OPT__(, ) __VA_ARGS__)
// Changes that capture does not see.
#define UNSEEN(sql) "alter table t disable trigger user; " sql "; alter table t enable trigger user"

static struct target {
    const char *name, *url;
} targets[3];
static int target_count;
static struct daemon *relay, *dispatcher;

static void start_relay(void) {
    relay = daemon_start("rowbell-relay", (const char *const[]){NULL});
}

static void start_dispatcher(void) {
    dispatcher = daemon_start("rowbell-dispatcher", WITH("--allow-egress", "127.0.0.1"));
}

static void stop(struct daemon *daemon) {
    daemon_signal(daemon, SIGTERM);
    daemon_wait_exit(daemon, HANG_MS);
}

static void settle(void) {
    sql_wait(conn, HANG_MS,
             "select not exists (select from rowbell.events where fanned_out_at is null) and not exists (select from "
             "rowbell.job_states where state <> 'poisoned')");
}

// Indexes the table t, which `tables` makes and publishes. scope may be NULL.
static void index_table(int target, const char *tables, const char *scope) {
    char index[60];
    snprintf(index, sizeof index, "verify-%d-{table}", (int)getpid());
    const char *arguments[16] = {"subscription", "add", "index",    "i",
                                 "--type",       "t.*", "--target", targets[target].name};
    size_t count = 8;
    if (scope) {
        arguments[count++] = "--scope";
        arguments[count++] = scope;
    }
    if (targets[target].url) {
        const char *more[] = {"--url", targets[target].url, "--index", index, "--allow-http"};
        memcpy(arguments + count, more, sizeof more);
    }
    set_up();
    sql_run(conn, tables);
    expect_status(run(arguments), 0);
    start_relay();
    start_dispatcher();
    settle();
}

START_TEST(differences_are_listed_and_repaired) {
    index_table(
        _i,
        "create table t (id text primary key, tenant text, title text, gone boolean);"
        "insert into t select 'r' || i, case when i <= 1200 then 'a' else 'b' end, 'secret' from generate_series(1, 1300) i;"
        "insert into t values ('..', 'a'), ('', 'a'), ('sha256-1', 'a'), ('é /', 'a'), (repeat('k', 600), 'a');"
        "select rowbell.publish('t', 'tenant', soft_delete => 'gone')",
        "a");
    expect_status(VERIFY(), 0);
    ck_assert_str_eq(out, "t: 1205 rows, 1205 documents, 0 missing, 0 stale, 0 extra, 0 pending\n");

    sql_run(conn, UNSEEN("insert into t values ('new', 'a'), ('foreign', 'b'); update t set title = 'x' where id in "
                         "('é /', 'r999', 'r1300'); delete from t where id = 'r1'; update t set gone = true where id = "
                         "'r600'; update t set tenant = 'b' where id = 'r1200'"));
    int64_t events = sql_int(conn, "select count(*) from rowbell.events");
    expect_status(VERIFY(), 5);
    expect_text(out, "missing  t/new\n");
    expect_text(out, "stale    t/%C3%A9%20%2F\n");
    expect_text(out, "extra    t/r600\n");
    expect_text(out, "t: 1203 rows, 1205 documents, 1 missing, 2 stale, 3 extra, 0 pending\n");
    expect_text(err, "i has 6 differences: add --repair");
    ck_assert_ptr_null(strstr(out, "secret"));
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events"), events);

    expect_status(VERIFY("--repair", "--json"), 5);
    expect_json("j -> 0 @> '{\"table\": \"t\", \"missing\": 1, \"stale\": 2, \"extra\": 3, \"repair\": \"jobs\", "
                "\"error\": null, \"differences\": [{\"key\": \"r999\", \"kind\": \"stale\"}, {\"key\": \"r1\", "
                "\"kind\": \"extra\"}]}' and jsonb_array_length(j -> 0 -> 'differences') = 6");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events"), events + 6);
    settle();
    expect_status(VERIFY(), 0);
    ck_assert_str_eq(out, "t: 1203 rows, 1203 documents, 0 missing, 0 stale, 0 extra, 0 pending\n");

    add_endpoint("hook", "https://hook.example/"); // no row has changed, so there is nothing to replay
    ck_assert_int_eq(
        sql_int(conn, "select queued from rowbell.replay('hook', now() - interval '1 h', dry_run => true)"), 0);
}
END_TEST

START_TEST(pending_work_is_no_difference_but_poisoned_work_is) {
    static const char three_pending[] = "t: 2 rows, 2 documents, 0 missing, 0 stale, 0 extra, 3 pending\n";
    index_table(
        _i, "create table t (id int primary key, n int); insert into t values (1), (2); select rowbell.publish('t')",
        NULL);
    stop(relay);
    stop(dispatcher);
    sql_run(conn, "insert into t values (3); update t set n = 1 where id = 2; delete from t where id = 1");
    expect_status(VERIFY("--repair"), 0);
    ck_assert_str_eq(out, three_pending);
    expect_text(err, "not judged, because work is pending: 3");

    start_relay();
    sql_wait(conn, HANG_MS, "select not exists (select from rowbell.events where fanned_out_at is null)");
    expect_status(VERIFY(), 0);
    ck_assert_str_eq(out, three_pending);
    expect_status(RUN("subscription", "pause", "i"), 0);
    sql_wait(conn, HANG_MS, "select count(*) = 3 from rowbell.jobs_waiting where state = 'held'");
    expect_status(VERIFY(), 0);
    ck_assert_str_eq(out, three_pending);

    sql_run(conn, "update rowbell.jobs_waiting set state = 'poisoned'");
    expect_status(VERIFY(), 5);
    expect_text(out, "1 missing, 1 stale, 1 extra, 0 pending");
    expect_status(RUN("index", "rebuild", "i", "--no-wait"), 0);
    expect_status(VERIFY(), 0);
    ck_assert_str_eq(out, three_pending);
}
END_TEST

// Few rows that return to their earlier values, so that a document often changes in the middle of a round.
START_TEST(a_writer_causes_no_false_difference) {
    index_table(
        _i,
        "create table t (id int primary key, n int); insert into t select generate_series(1, 8), 0; select rowbell.publish('t')",
        NULL);
    PGconn *writer = fixture_connect();
    ck_assert(PQsendQuery(
        writer,
        "do $$ declare k int; begin while not exists (select from posts) loop k := random() * 8;"
        "  if exists (select from rowbell.jobs offset 2) or exists (select from rowbell.events where fanned_out_at is null offset 2) then"
        "    perform pg_sleep(0.001);" // behind a backlog, every row would be pending
        "  elsif k % 2 = 0 then update t set n = 1 - n where id = k;"
        "  else delete from t where id = k; if not found then insert into t values (k, 0); end if; end if;"
        "  commit; end loop; end $$"));
    for (int busy_runs = 0; busy_runs < 15; busy_runs += !strstr(out, " 0 pending")) {
        expect_status(VERIFY(), 0);
    }
    sql_run(conn, "insert into posts values ('stop')");
    PGresult *result = PQgetResult(writer);
    ck_assert_int_eq(PQresultStatus(result), PGRES_COMMAND_OK);
    PQclear(result);
    settle();
    expect_status(VERIFY(), 0);
    expect_text(out, " 0 pending");
}
END_TEST

START_TEST(a_walk_repairs_many_differences) {
    index_table(_i,
                "create table t (id text primary key); insert into t values ('1'), ('x'); select rowbell.publish('t')",
                NULL);
    sql_run(conn, UNSEEN("insert into t select generate_series(2, 1002)"));
    expect_status(VERIFY("--repair", "--json"), 5);
    expect_json(
        "j -> 0 @> '{\"missing\": 1001, \"repair\": \"walk\"}' and jsonb_array_length(j -> 0 -> 'differences') = 1000");
    settle();
    expect_status(VERIFY(), 0);
}
END_TEST

START_TEST(a_document_whose_key_no_longer_fits_its_type_is_removed) {
    index_table(_i, "create table t (id text primary key); insert into t values ('x'); select rowbell.publish('t')",
                NULL);
    // The new shape is stored at once, or the dispatcher would catch up by itself.
    sql_run(
        conn,
        UNSEEN(
            "delete from t; alter table t alter id type int using id::int;"
            "update rowbell.published set shape = (select rowbell.published_shape(p) from rowbell.published_tables() p)"));
    expect_status(VERIFY("--repair"), 5);
    expect_text(out, "extra    t/x  invalid input syntax for type integer");
    expect_text(out, "1 extra, 0 pending; repair queued: walk");
    settle();
    expect_status(VERIFY(), 0);
    expect_text(out, "0 rows, 0 documents");
}
END_TEST

START_TEST(values_of_every_kind_equal_their_documents) {
    index_table(
        _i,
        "create type mood as enum ('glad');"
        "create table t (a int, b text, big int8, exact numeric, huge numeric, f float8, at timestamptz, raw bytea, m mood[], "
        "  j jsonb, words text, primary key (a, b));"
        "insert into t select i, 'k', 9007199254740993, 0.12345678901234567890123 * i, 1e30 + 0.5, pi() ^ (i / 10.0), now(), '\\x00ff', "
        "  '{glad}', '{\"a\": [1.50, 2.5e-7], \"b\": {\"c\": null}, \"e\": {}}', e'\\\\u0000 \\x01 \"é😀' from generate_series(1, 200) i;"
        "select rowbell.publish('t')",
        NULL);
    expect_status(VERIFY(), 0);
    expect_text(out, "200 rows, 200 documents");
    sql_run(conn,
            UNSEEN("update t set big = big + 1 where a = 1; update t set exact = exact + 1e-9 where a = 2;"
                   "update t set j = j - 'e' where a = 3; update t set j = jsonb_insert(j, '{a,2}', '1') where a = 4;"
                   "update t set words = null where a = 5"));
    expect_status(VERIFY(), 5);
    expect_text(out, "stale    t/1/k\nstale    t/2/k\nstale    t/3/k\nstale    t/4/k\nstale    t/5/k\nt: ");
}
END_TEST

START_TEST(large_rows_are_compared_in_smaller_steps) {
    index_table(
        _i,
        "create table t (id int primary key, body text); insert into t select i, repeat(' ', 900000) from generate_series(1, 22) i;"
        "select rowbell.publish('t')",
        NULL);
    sql_run(conn,
            UNSEEN("update t set body = body || 'x' where id = 22; insert into t values (23, repeat(' ', 1100000))"));
    expect_status(VERIFY(), 5);
    expect_text(out, "stale    t/22\nmissing  t/23  the row has 1100000 bytes, more than a document may have");
    expect_text(out, "23 rows, 22 documents, 1 missing, 1 stale, 0 extra");
}
END_TEST

START_TEST(an_index_that_was_never_written_has_no_documents) {
    index_table(_i, "create table t (id int primary key); select rowbell.publish('t')", NULL);
    sql_run(conn, UNSEEN("insert into t values (1)"));
    expect_status(VERIFY(), 5);
    ck_assert_str_eq(out, "missing  t/1\nt: 1 rows, 0 documents, 1 missing, 0 stale, 0 extra, 0 pending\n");
}
END_TEST

void verify_cases_add(Suite *suite, const char *target, const char *url) {
    int i = target_count++;
    targets[i] = (struct target){target, url};
    static char names[sizeof targets / sizeof *targets][60]; // Check keeps the pointer
    snprintf(names[i], sizeof names[i], "verify_%s", target);
    TCase *tcase = suite_case(suite, names[i], 120);
    tcase_add_loop_test(tcase, differences_are_listed_and_repaired, i, i + 1);
    tcase_add_loop_test(tcase, pending_work_is_no_difference_but_poisoned_work_is, i, i + 1);
    tcase_add_loop_test(tcase, a_writer_causes_no_false_difference, i, i + 1);
    tcase_add_loop_test(tcase, a_walk_repairs_many_differences, i, i + 1);
    tcase_add_loop_test(tcase, a_document_whose_key_no_longer_fits_its_type_is_removed, i, i + 1);
    tcase_add_loop_test(tcase, values_of_every_kind_equal_their_documents, i, i + 1);
    tcase_add_loop_test(tcase, large_rows_are_compared_in_smaller_steps, i, i + 1);
    tcase_add_loop_test(tcase, an_index_that_was_never_written_has_no_documents, i, i + 1);
}
