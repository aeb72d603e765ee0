// Fetches while a snapshot holds vacuum back (schema/jobs/queue_start.sql).
#include "tests/schema/workers/world.h"

#define ENTRIES "select pg_stat_get_xact_tuples_returned('rowbell.jobs_pkey'::regclass)"

static const char *const options[] = {"{}", "{\"ordered\": true}", "{\"max_in_flight\": 5}"};

// One vacuum may not be enough: an automatic ANALYZE holds a snapshot too.
static bool vacuum_catches_up(void *conn) {
    sql_run(conn, "vacuum rowbell.jobs");
    return sql_int(conn, "select rowbell.vacuum_is_behind()::int") == 0;
}

START_TEST(a_fetch_skips_finished_jobs_and_misses_none_that_come_back) { // G4
    set_up(options[_i]);
    add_events(2, "n");
    fetch(one, 2);
    COMPLETE(one, text("%s[2:]", tokens));
    sql_run(one, text("select rowbell.worker_fail(%s[1], 'later')", tokens));
    PGconn *snapshot = fixture_connect();
    sql_run(snapshot, "begin isolation level repeatable read; select 1");
    sql_run(admin, "insert into rowbell.jobs select 2, generate_series(10, 60000); delete from rowbell.jobs;"
                   "select setval('rowbell.events_seq_seq', 60000)");
    sql_wait(admin, HANG_MS, "select rowbell.vacuum_is_behind()");
    add_events(1, "'new'");
    fixture_raise_starts(admin);

    sql_run(one, "begin");
    int64_t before = sql_int(one, ENTRIES);
    ck_assert_str_eq(fetch(one, 1), "1");
    ck_assert_int_le(sql_int(one, ENTRIES) - before, 100);
    COMPLETE(one, tokens);
    sql_run(one, "commit");

    sql_run(admin, "select rowbell.jobs_make_ready(array(select ctid from rowbell.jobs_waiting))");
    EXPECT(one, "1", "select rowbell.event_seq(id) from rowbell.worker_fetch('w')");
    sql_run(admin, "delete from rowbell.jobs");
    fixture_raise_starts(admin);
    ck_assert_int_gt(sql_int(admin, "select rowbell.queue_start(2)"), 60000);
    sql_run(one, "select rowbell.replay('w', '2000-01-01', again => true)");
    sql_run(admin, "select rowbell.jobs_make_ready(array(select ctid from rowbell.jobs_waiting))");
    EXPECT(one, "3", "select count(*) from rowbell.worker_fetch('w', 5)");

    sql_run(admin, "delete from rowbell.jobs");
    fixture_raise_starts(admin);
    sql_run(snapshot, "commit");
    wait_for(vacuum_catches_up, admin, HANG_MS, "vacuum has caught up");
    fixture_raise_starts(admin);
    EXPECT(admin, "0 0", "select rowbell.queue_start(2) || ' ' || rowbell.events_start()");
}
END_TEST

void vacuum_tests(Suite *suite) {
    add_long_loop_test(suite_case(suite, "vacuum", 120), a_fetch_skips_finished_jobs_and_misses_none_that_come_back, 0,
                       3);
}
