#include "tests/cli/index/verify_cases.h"
#include "tests/cli/world.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define VERIFY(...) RUN("index", "verify", "i", "--allow-egress", "127.0.0.1" __VA_OPT__(, ) __VA_ARGS__)
// Changes that capture does not see.
#define UNSEEN(sql) "alter table t disable trigger user; " sql "; alter table t enable trigger user" SWITCH_UNNOTICED

static struct target {
    const char *name, *url;
} targets[3];
static int target_count;
static struct daemon *relay, *dispatcher;

static void start_relay(void) {
    relay = daemon_start("rowbell-relay", (const char *const[]){nullptr});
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
        nullptr);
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
        nullptr);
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
                nullptr);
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
                nullptr);
    // A dispatcher would catch up by itself if it looked during the change, or if the new shape were not stored.
    stop(dispatcher);
    sql_run(
        conn,
        UNSEEN(
            "delete from t; alter table t alter id type int using id::int;"
            "update rowbell.published set shape = (select rowbell.published_shape(p) from rowbell.published_tables() p)"));
    expect_status(VERIFY("--repair"), 5);
    expect_text(out, "extra    t/x  invalid input syntax for type integer");
    expect_text(out, "1 extra, 0 pending; repair queued: walk");
    start_dispatcher();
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
        nullptr);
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
        nullptr);
    sql_run(conn,
            UNSEEN("update t set body = body || 'x' where id = 22; insert into t values (23, repeat(' ', 1100000))"));
    expect_status(VERIFY(), 5);
    expect_text(out, "stale    t/22\nmissing  t/23  the row has 1100000 bytes, more than a document may have");
    expect_text(out, "23 rows, 22 documents, 1 missing, 1 stale, 0 extra");
}
END_TEST

START_TEST(an_index_that_was_never_written_has_no_documents) {
    index_table(_i, "create table t (id int primary key); select rowbell.publish('t')", nullptr);
    sql_run(conn, UNSEEN("insert into t values (1)"));
    expect_status(VERIFY(), 5);
    ck_assert_str_eq(out, "missing  t/1\nt: 1 rows, 0 documents, 1 missing, 0 stale, 0 extra, 0 pending\n");
}
END_TEST

// Each transaction makes two random changes with a pause between them, so that seqs commit out of order.
static const char joined_writer[] =
    "do $$ declare a int; b int; begin while not exists (select from posts) loop begin"
    "  for i in 1 .. 2 loop a := random() * 11; b := random() * 11;"
    "    execute format((array["
    "      'insert into t values (%1$s, ''x'', ''new'', %2$s)', 'update t set title = random() where id = %1$s',"
    "      'update t set maker = %2$s where id = %1$s', 'delete from t where id = %1$s and %2$s < 4',"
    "      'update t set id = %2$s where id = %1$s', 'update t set tenant = case when %2$s < 3 then ''y'' else ''x'' end where id = %1$s',"
    "      'insert into people values (%1$s, ''new'')', 'update people set name = random(), gone = %2$s < 2 where id = %1$s',"
    "      'delete from people where id = %1$s and %2$s < 4', 'update people set id = %2$s where id = %1$s',"
    "      'insert into parts values (%1$s, %2$s)', 'insert into parts values (%2$s, %1$s)', 'delete from parts where person = %1$s and t < %2$s',"
    "      'insert into notes values (%1$s, ''x'', %2$s, %1$s, ''new'')', 'update notes set t = %2$s where id = %1$s',"
    "      'update notes set author = %2$s, body = random() where id = %1$s', 'delete from notes where id = %1$s and %2$s < 4',"
    "      'update notes set tenant = case when %2$s < 3 then ''y'' else ''x'' end where id = %1$s'])[1 + floor(random() * 18)], a, b);"
    "    perform pg_sleep(random() / 20); end loop;"
    "  exception when integrity_constraint_violation or deadlock_detected then null; end;"
    "  commit; end loop; end $$";

static void wait_for_writes(void) {
    char sql[200];
    snprintf(sql, sizeof sql, "select count(*) > %lld from rowbell.events where data is null",
             (long long)sql_int(conn, "select count(*) + 60 from rowbell.events where data is null"));
    sql_wait(conn, HANG_MS, sql);
}

START_TEST(joined_documents_mirror_their_tables_under_writers_and_kills) {
    index_table(
        _i,
        "create table people (id int primary key, name text, gone boolean);"
        "create table t (id int primary key, tenant text, title text, maker int references people on update cascade on delete set null);"
        "create table parts (t int references t on update cascade on delete cascade,"
        "  person int references people on update cascade on delete cascade, primary key (t, person));"
        "create table notes (id int primary key, tenant text, t int references t on update cascade on delete cascade,"
        "  author int references people on update cascade on delete set null, body text);"
        "insert into people select generate_series(0, 9), 'p'; insert into t select i, 'x', 't', i from generate_series(0, 9) i;"
        "insert into parts select t.id, p.id from t, people p where (t.id + p.id) % 3 = 0; insert into notes select id, 'x', id, id, 'n' from t;"
        "select rowbell.publish('t', 'tenant'), rowbell.publish('people', soft_delete => 'gone'), rowbell.publish('parts'),"
        "  rowbell.publish_table('notes', '{\"scope\": \"tenant\", \"include\": [\"t\"]}')",
        "x");
    PGconn *writers[4];
    for (size_t i = 0; i < sizeof writers / sizeof *writers; i++) {
        writers[i] = fixture_connect();
        ck_assert(PQsendQuery(writers[i], joined_writer));
    }
    expect_status(RUN("subscription", "set", "i", "--join",
                      "made_by=people(maker).name,people[parts].name,notes.body,notes.people.name"),
                  0);
    for (int kill = 0; kill < 3; kill++) {
        wait_for_writes();
        struct daemon *victim = kill == 1 ? relay : dispatcher;
        daemon_signal(victim, SIGKILL);
        daemon_wait_exit(victim, HANG_MS);
        (kill == 1 ? start_relay : start_dispatcher)();
    }
    sql_wait(conn, HANG_MS,
             "select bool_and(phase = 'done') from rowbell.index_walks"); // a late walk would hide every fault
    wait_for_writes();
    sql_run(conn, "insert into posts values ('stop')");
    for (size_t i = 0; i < sizeof writers / sizeof *writers; i++) {
        PGresult *result = PQgetResult(writers[i]);
        ck_assert_msg(PQresultStatus(result) == PGRES_COMMAND_OK, "%s", PQresultErrorMessage(result));
        PQclear(result);
    }
    settle();
    expect_status(VERIFY(), 0);
    expect_text(out, " 0 missing, 0 stale, 0 extra, 0 pending");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.job_states"), 0);
    ck_assert_int_gt(sql_int(conn, "select count(*) from rowbell.events where data ? 'causes' and key is not null"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where data ? 'causes' and key is null"), 0);
}
END_TEST

void verify_cases_add(Suite *suite, const char *target, const char *url) {
    int i = target_count++;
    targets[i] = (struct target){target, url};
    static char names[sizeof targets / sizeof *targets][60]; // Check keeps the pointer
    snprintf(names[i], sizeof names[i], "verify_%s", target);
    TCase *tcase = suite_case(suite, names[i], 120);
    tcase_add_loop_test(tcase, differences_are_listed_and_repaired, i, i + 1);
    add_long_loop_test(tcase, pending_work_is_no_difference_but_poisoned_work_is, i, i + 1);
    add_long_loop_test(tcase, a_writer_causes_no_false_difference, i, i + 1);
    add_long_loop_test(tcase, joined_documents_mirror_their_tables_under_writers_and_kills, i, i + 1);
    add_long_loop_test(tcase, a_walk_repairs_many_differences, i, i + 1);
    add_long_loop_test(tcase, a_document_whose_key_no_longer_fits_its_type_is_removed, i, i + 1);
    add_long_loop_test(tcase, values_of_every_kind_equal_their_documents, i, i + 1);
    add_long_loop_test(tcase, large_rows_are_compared_in_smaller_steps, i, i + 1);
    add_long_loop_test(tcase, an_index_that_was_never_written_has_no_documents, i, i + 1);
}
