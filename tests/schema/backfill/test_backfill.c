// What a backfill sends, and at which pace.
#include "tests/schema/backfill/world.h"
#include <string.h>

#define NOW "`backfill`: true"
#define STATUS "`include`: [`status`]"
#define STATES "select string_agg(state, ' ') from rowbell.backfill_status('w')"
#define SENT "select sum(sent) from rowbell.backfill_status('w')"

START_TEST(rows_of_the_scope_arrive_as_reads_and_then_the_end) {
    existing_orders("`include`: [`status`, `total`], `soft_delete`: `note`", 0);
    sql_run(admin,
            "insert into orders values (10, 'a', 'x', 12345678901234567890.10), (9, 'a', null, 1), (3, 'b', 'y', 1),"
            "(5, null, 'y', 1); insert into orders values (4, 'a', 'z', 1, 'deleted')");
    fan_out();
    worker("w", "a", NOW);
    worker("values", "a", NOW ", `include`: [`total`, `status`], `coalesce`: true");
    worker("filtered", "a", NOW ", `condition`: `$.new.total > 1 && $.op == \\`read\\``");
    BACKFILLED("w", "{op: read, key: 9}\n{op: read, key: 10}\n" DONE(2));
    BACKFILLED("values", "{op: read, key: 9, new: {total: 1, status: null}}\n"
                         "{op: read, key: 10, new: {total: 12345678901234567890.10, status: x}}\n" DONE(2));
    BACKFILLED("filtered", "{op: read, key: 10}\n" DONE(1));
    EXPECT(one, "public.orders done 2 5",
           "select concat_ws(' ', table_name, state, sent, rows_read) from rowbell.backfill_status('w')");
    EXPECT(
        admin, "5 0",
        "select (select count(*) from rowbell.events where data ->> 'op' = 'read') || ' ' || count(*) from rowbell.backfills");
    EXPECT(walker, "", "select wait_ms from rowbell.backfill_step()");
    sql_run(one, "select rowbell.backfill('w', 'public.orders')");
    BACKFILLED("w", "{op: read, key: 9}\n{op: read, key: 10}\n" DONE(2));
}

START_TEST(a_walk_waits_for_a_writer_that_has_a_lower_version) {
    existing_orders(STATUS, 2);
    PGconn *slow = fixture_connect();
    sql_run(slow, "begin; update orders set status = 'late' where id = 2");
    worker("w", "a", NOW ", " STATUS);
    step_until_detail("w", "%older transactions%");
    step();
    step();
    EXPECT(admin, "0", JOB_COUNT);
    sql_run(slow, "commit");
    step_until("select count(*) = 1 from rowbell.jobs");
    sql_run(admin, "update orders set status = 'later' where id = 2");
    fan_out();
    EXPECT(
        one, "update late, read late, update later",
        "select string_agg(concat(data ->> 'op', ' ', data #>> '{new,status}'), ', ' order by data ->> 'version' collate \"C\")"
        "  from rowbell.worker_fetch('w', 10)");
}

START_TEST(a_writer_in_another_database_delays_no_walk) {
    PGconn *stranger = open_session(fixture_empty_database());
    sql_run(stranger, "begin; select pg_current_xact_id()");
    existing_orders("", 2);
    worker("w", "a", NOW);
    BACKFILLED("w", "{op: read, key: 2}\n" DONE(1));
}

START_TEST(a_prepared_transaction_delays_only_the_walks_of_its_database) {
    existing_orders("", 0);
    PGconn *writer = _i == 0 ? open_session(fixture_empty_database()) : fixture_connect();
    sql_run(writer, text("begin; select pg_current_xact_id(); prepare transaction '%s'", PQdb(writer)));
    const char *later = sql_text(admin, "select pg_current_xact_id()");
    sql_wait(admin, 10000, text("select rowbell.writers_ended('%s') = %s", later, _i == 0 ? "true" : "false"));
    sql_run(writer, text("rollback prepared '%s'", PQdb(writer)));
}

START_TEST(a_poisoned_row_raises_an_alert) {
    existing_orders("", 2);
    worker("w", "a", NOW);
    step_until("select count(*) = 1 from rowbell.jobs");
    EXPECT(one, "poisoned", "select rowbell.worker_fail(token, 'no', final => true) from rowbell.worker_fetch('w')");
    EXPECT(admin, "1", "select data -> 'jobs' from rowbell.events where subject = 'subscription/w'");
}

START_TEST(live_events_wait_for_few_rows) {
    existing_orders("", 6000);
    worker("w", "a", NOW);
    step_until_detail("w", "%receiver%");
    step();
    EXPECT(admin, "20", JOB_COUNT);
    // A step grows with a fast receiver, also if live events keep coming, and shrinks with a slow one.
    sql_run(
        admin,
        "delete from rowbell.jobs; update rowbell.backfills set waits_for = null, step_rows = 20; update orders set total = 0 where id <= 20");
    fan_out();
    step();
    EXPECT(one, "40", SENT);
    EXPECT(admin, "40", "select step_rows from rowbell.backfills");
    sql_run(admin, "update rowbell.backfills set stepped_at = now() - interval '1 minute'");
    for (int i = 0; i < 4; i++) {
        step();
    }
    sql_run(admin, "delete from rowbell.jobs");
    step_until_detail("w", "%receiver%");
    EXPECT(admin, "5", JOB_COUNT);
}

// The receiver is always 1,000 live jobs behind, so the steps have shrunk. Or those jobs follow one of their subject.
START_TEST(live_events_do_not_starve_it) {
    existing_orders("", 2000);
    worker("w", "a", NOW ", `ordered`: true");
    step_until_detail("w", "%receiver%");
    for (int round = 1; round <= 2; round++) {
        sql_run(admin,
                "delete from rowbell.jobs; update rowbell.backfills set step_rows = 5;"
                "do $$ begin for n in 1 .. 1000 loop update orders set total = -n where id = 2; end loop; end $$");
        fan_out();
        if (_i == 1) {
            sql_run(admin, "select rowbell.jobs_set_aside(array_agg(ctid), 'held', behind => true) from rowbell.jobs");
        }
        step_until("select waits_for <> 'a lock' from rowbell.backfills");
        ck_assert_int_eq(sql_int(one, SENT), 20 + round * (_i == 0 ? 100 : 5));
    }
}

START_TEST(a_failing_receiver_stops_the_walk) {
    existing_orders("", 20000);
    worker("w", "a", NOW);
    step_until(
        "select count(rowbell.worker_fail(token, 'no', interval '1 hour')) = 0 and (select bool_or(detail like '%1000 jobs%')"
        "  from rowbell.backfill_status('w')) from rowbell.worker_fetch('w', 1000)");
    ck_assert_int_lt(sql_int(admin, JOB_COUNT), 2000);
}

START_TEST(the_end_waits_for_every_row_and_counts_those_that_were_not_sent) {
    existing_orders(STATUS, 6);
    sql_run(admin,
            "alter table orders disable trigger user; update orders set status = repeat('x', 70000) where id = 4;"
            "alter table orders enable trigger user" SWITCH_UNNOTICED);
    worker("w", "a", NOW ", `condition`: `$.new.status == \\`paid\\``");
    step_until_detail("w", "%1 poisoned%");
    JOBS("w", "{op: read, key: 2}\n{op: read, key: 6}");
    step();
    EXPECT(one, "running", STATES);
    sql_run(admin,
            "select rowbell.cancel_job('w', event_seq) from rowbell.jobs_waiting where last_class = 'condition'");
    BACKFILLED("w", "{rows: 2, skipped: 1, tables_left: 0}");
}

START_TEST(it_keeps_its_rate_and_can_be_paused_and_cancelled) {
    existing_orders("", 100);
    worker("w", "a", "");
    sql_run(one, "select rowbell.backfill('w', rate => 0.01)");
    step_until("select count(*) = 1 from rowbell.jobs");
    EXPECT(admin, "00:01:40", "select due_at - stepped_at from rowbell.backfills");
    EXPECT(walker, "0 true", "select queued || ' ' || (wait_ms > 10000) from rowbell.backfill_step()");
    EXPECT(one, "t", "select rowbell.set_backfill_state('w', 'paused')");
    step();
    EXPECT(one, "paused", STATES);
    sql_run(one, "select rowbell.set_backfill_state('w', 'active'), rowbell.set_subscription_state('w', 'paused')");
    step_until_detail("w", "%subscription, which is paused");
    EXPECT(one, "1", SENT);
    sql_run(one, "select rowbell.set_subscription_state('w', 'active'), rowbell.backfill('w')");
    step();
    EXPECT(one, "2", SENT);
    EXPECT(one, "1", "select rowbell.cancel_backfill('w')");
    BACKFILLED("w", "{op: read, key: 2}\n{op: read, key: 4}");
    EXPECT(one, "cancelled", STATES);
    EXPECT(one, "f", "select rowbell.set_backfill_state('w', 'active')");
    sql_run(one, "select rowbell.backfill('w'), rowbell.remove_subscription('w')");
    EXPECT(admin, "0", "select count(*) from rowbell.backfills");
}

START_TEST(it_starts_again_with_another_key_and_ends_with_the_publication) {
    existing_orders("", 4);
    worker("w", "a", "");
    sql_run(one, "select rowbell.backfill('w', rate => 1)");
    step_until("select count(*) = 1 from rowbell.jobs");
    sql_run(admin, "alter table orders alter tenant set not null; create unique index on orders (tenant, id);"
                   "select rowbell.set_published('orders', '{\"key\": [\"tenant\", \"id\"]}')");
    BACKFILLED("w", "{op: read, key: 2}\n{op: read, key: a/2}\n{op: read, key: a/4}\n" DONE(2));
    EXPECT(one, "t", "select starts_with(detail, 'it started over after 1 rows') from rowbell.backfill_status('w')");
    sql_run(admin, "select rowbell.backfill('w'), rowbell.unpublish('orders')");
    BACKFILLED("w", "");
    EXPECT(one, "cancelled", STATES);
}

START_TEST(odd_keys_partitions_and_tenant_schemas) {
    existing_orders("", 0);
    sql_run(
        admin,
        text(
            "create schema t1; create schema t2;"
            "create table t1.files (name text, day date, primary key (name, day)) partition by hash (name);"
            "create table t1.rest partition of t1.files for values with (modulus 1, remainder 0);"
            "create table t2.files (name text, day date, primary key (name, day));"
            "insert into t1.files values ('a/b', '2026-01-02'), ('a/b', '2026-01-03'), ('..', '2026-01-01');"
            "insert into t2.files values ('c', '2026-01-01');"
            "grant usage on schema t1, t2 to %1$s, %2$s; grant select on t1.files, t2.files to %1$s, %2$s;"
            "select rowbell.publish_table(t, '{\"name\": \"files\", \"schema_scope\": true}') from unnest('{t1.files,t2.files}'::regclass[]) t",
            PQuser(one), PQuser(walker)));
    sql_run(walker, "set datestyle = 'German'");
    sql_run(one, "select rowbell.add_worker('w', '{*}', 't1'), rowbell.backfill('w', 'files', 1)");
    BACKFILLED(
        "w",
        "{op: read, key: a%2Fb/2026-01-02}\n{op: read, key: a%2Fb/2026-01-03}\n{rows: 2, skipped: 1, tables_left: 0}");
    sql_run(admin, "select rowbell.add_worker('all', '{files.*}'), rowbell.backfill('all', 't2.files')");
    step_until("select count(*) = 1 from rowbell.jobs");
    EXPECT(admin, "rowbell.backfill.read t2.files/c/2026-01-01 t2",
           "select concat_ws(' ', type, subject, scope) from rowbell.worker_fetch('all')");
}

START_TEST(a_table_that_cannot_be_read_is_reported_and_delays_nobody) {
    existing_orders("", 2);
    worker("w", "a", NOW);
    PGconn *ddl = fixture_connect();
    step_until("select phase = 'waiting' and mark > 0 from rowbell.index_walks");
    sql_run(ddl, "begin; lock table orders");
    step_until_detail("w", "%a lock");
    sql_run(
        ddl,
        "alter table orders add customer text generated always as (chr(97 + id % 2)) stored; alter table orders drop tenant; commit");
    step_until_detail("w", "column % does not exist");
    EXPECT(one, "failing", STATES);
    EXPECT(admin, "subscription w", "select subject from rowbell.doctor() where problem = 'backfill is stuck'");
    sql_run(admin, "alter table orders rename customer to tenant");
    BACKFILLED("w", "{op: read, key: 2}\n" DONE(1));
}

START_TEST(webhooks_get_reads_in_each_format) {
    static const char *const cases[][3] = {
        {"", "{data}", "{op: read, key: 2, table: orders}"},
        {", " STATUS, "{data,new}", "{status: paid}"},
        {", " STATUS ", `format`: `supabase`", "{type}", "READ"},
        {", " STATUS ", `format`: `hasura`", "{event,op}", "MANUAL"},
    };
    existing_orders(STATUS, 2);
    struct receiver *receiver = receiver_start();
    webhook("h", receiver, text(NOW "%s", cases[_i][0]));
    step_until("select count(*) = 1 from rowbell.jobs");
    deliver();
    step();
    deliver();
    ck_assert_int_eq(receiver_count(receiver), 2);
    ck_assert_str_eq(body_at(receiver, 0, cases[_i][1]), cases[_i][2]);
    ck_assert_str_eq(body_at(receiver, 1, "{type}"), "rowbell.backfill.done");
}

static void expect_cli(const char *const *arguments, int status, const char *said) {
    const char *out, *err;
    ck_assert_msg(program_run("rowbell", arguments, &out, &err) == status, "%s", err);
    ck_assert_msg(strstr(status == 0 ? out : err, said), "%s%s", out, err);
}

START_TEST(wrong_requests_are_explained) {
    existing_orders("", 2);
    worker("w", "a", "");
    expect_cli(WITH("backfill", "start", "nobody"), 1, "there is no subscription named");
    expect_cli(WITH("backfill", "start", "stream"), 1, "not a webhook, a broker or a worker");
    expect_cli(WITH("backfill", "start", "w", "--table", "nothing"), 1, "that is named 'nothing'");
    expect_cli(WITH("backfill", "start", "w", "--table", "a", "--table", "b"), 2, "one table");
    expect_cli(WITH("backfill", "start", "w", "--rate", "0"), 2, "--rate");
    expect_cli(WITH("backfill", "cancel", "w"), 1, "no such backfill");
    expect_cli(WITH("subscription", "add", "worker", "d", "--type", "orders.delete", "--backfill"), 1,
               "no published table");
    expect_cli(WITH("subscription", "add", "worker", "d", "--type", "orders.*", "--backfill"), 0, "was added");
    expect_cli(WITH("backfill", "status", "d"), 0, "queued");
    EXPECT_ERROR(one, "22023", "select rowbell.backfill('w', rate => 'NaN')");
    EXPECT_ERROR(one, "22023", "select rowbell.set_backfill_state('w', null)");
    EXPECT_ERROR(one, "22023", "select rowbell.set_worker('w', %s)", json(NOW));
    EXPECT_ERROR(one, "22023", "select rowbell.add_worker('x', '{*}', 'a', %s)", json("`backfill`: `yes`"));
}

START_TEST(progress_is_true_before_an_analyze_and_a_delivery) {
    existing_orders("", 6);
    sql_wait(admin, HANG_MS, "select pg_stat_get_live_tuples('orders'::regclass) = 6");
    worker("w", "a", NOW);
    EXPECT(one, "6", "select rows_expected from rowbell.backfill_status('w')");
    sql_run(admin, "insert into orders values (7, 'b')");
    step_until_detail("w", "it waits for the last rows to be delivered");
    EXPECT(one, "7", "select rows_expected from rowbell.backfill_status('w')");
    expect_cli(WITH("backfill", "status", "w", "--json"), 0, "\"sent\":3");
}

START_TEST(lists_show_its_jobs_and_failures) {
    existing_orders("", 2);
    worker("w", "a", NOW);
    step_until("select count(*) = 1 from rowbell.jobs");
    expect_cli(WITH("job", "list"), 0, "rowbell.backfill.read");
    sql_run(one, "select rowbell.worker_fail(token, 'no such topic') from rowbell.worker_fetch('w')");
    expect_cli(WITH("job", "list"), 0, "no such topic");
    expect_cli(WITH("attempt", "list"), 0, "no such topic");
}

void backfill_tests(Suite *suite) {
    TCase *tests = suite_case(suite, "backfill", 120);
    tcase_add_test(tests, rows_of_the_scope_arrive_as_reads_and_then_the_end);
    tcase_add_test(tests, a_walk_waits_for_a_writer_that_has_a_lower_version);
    add_long_test(tests, a_writer_in_another_database_delays_no_walk);
    add_long_loop_test(tests, a_prepared_transaction_delays_only_the_walks_of_its_database, 0, 2);
    add_long_test(tests, a_poisoned_row_raises_an_alert);
    add_long_test(tests, live_events_wait_for_few_rows);
    add_long_loop_test(tests, live_events_do_not_starve_it, 0, 2);
    add_long_test(tests, a_failing_receiver_stops_the_walk);
    add_long_test(tests, the_end_waits_for_every_row_and_counts_those_that_were_not_sent);
    tcase_add_test(tests, it_keeps_its_rate_and_can_be_paused_and_cancelled);
    add_long_test(tests, it_starts_again_with_another_key_and_ends_with_the_publication);
    add_long_test(tests, odd_keys_partitions_and_tenant_schemas);
    add_long_test(tests, a_table_that_cannot_be_read_is_reported_and_delays_nobody);
    add_long_loop_test(tests, webhooks_get_reads_in_each_format, 0, 4);
    add_long_test(tests, progress_is_true_before_an_analyze_and_a_delivery);
    add_long_test(tests, lists_show_its_jobs_and_failures);
    add_long_test(tests, wrong_requests_are_explained);
}
