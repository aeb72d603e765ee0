// Dispatchers divide the shards among themselves and take over from each other (G9).
#include "tests/dispatcher/world.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

START_TEST(shards_are_spread_and_taken_over) { // G9
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscriptions[8];
    for (int i = 0; i < 8; i++) {
        char name[10];
        snprintf(name, sizeof name, "w%d", i);
        subscriptions[i] = webhook(conn, name, receiver, "");
    }
    struct daemon *first = start(webhook_only);
    wait_shards(conn, "64", WAIT_MS);
    struct daemon *second = start(webhook_only);
    wait_shards(conn, "32 32", WAIT_MS);
    struct daemon *third = start(webhook_only);
    wait_shards(conn, "20 22 22", WAIT_MS);
    for (int i = 0; i < 8; i++) {
        queue(conn, subscriptions[i], 20);
    }
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 160);
    daemon_signal(second, SIGKILL);
    wait_shards(conn, "32 32", HANG_MS);
    for (int i = 0; i < 8; i++) {
        queue(conn, subscriptions[i], 5);
    }
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 200);
    ck_assert_int_eq(distinct_ids(receiver), 200);
    stop(third);
    wait_shards(conn, "64", HANG_MS);
    stop(first);
}
END_TEST

// Any login of the database may take the lock by which dispatchers count each other.
START_TEST(a_stranger_cannot_pose_as_a_dispatcher) {
    PGconn *conn = fresh();
    webhook(conn, "w", receiver_start(), "");
    PGconn *stranger = PQconnectdb(fixture_login("pg_signal_backend"));
    sql_run(stranger, "select pg_advisory_lock_shared(1919907683, 64)");
    start(webhook_only);
    wait_shards(conn, "64", WAIT_MS);
    start(webhook_only);
    wait_shards(conn, "32 32", WAIT_MS);
    PQfinish(stranger);
}
END_TEST

START_TEST(a_stopped_owner_is_replaced_and_claims_no_more) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, "");
    struct daemon *first = start(webhook_only);
    wait_shards(conn, "64", WAIT_MS);
    daemon_signal(first, SIGSTOP);
    struct daemon *second = start(webhook_only);
    queue(conn, subscription, 10);
    receiver_wait(receiver, 10, HANG_MS); // idle_session_timeout is 10 s
    wait_shards(conn, "64", WAIT_MS);
    daemon_signal(first, SIGCONT);
    queue(conn, subscription, 10);
    daemon_wait_log(first, "database_lost", WAIT_MS);
    wait_shards(conn, "32 32", WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 20);
    ck_assert_int_eq(distinct_ids(receiver), 20);
    stop(first);
    stop(second);
}
END_TEST

START_TEST(a_dispatcher_without_the_sealing_key_stands_aside) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    const char *out, *err;
    setenv("ROWBELL_SECRET_KEY", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", 1);
    const char *const *add =
        WITH("subscription", "add", "webhook", "w", receiver_url(receiver), "--type", "posts.*", "--allow-http");
    ck_assert_msg(program_run("rowbell", add, &out, &err) == 0, "%s", err);
    struct daemon *complete = start(webhook_only);
    wait_shards(conn, "64", WAIT_MS);
    unsetenv("ROWBELL_SECRET_KEY");
    struct daemon *lacking = start(webhook_only);
    daemon_wait_log(lacking, "shards_owned", WAIT_MS);
    sql_run(conn, "select rowbell.set_webhook('w', '{\"max_in_flight\": 3}')"); // now it reads the row, in any shard
    daemon_wait_log(lacking, "lane_stands_aside", WAIT_MS);
    wait_shards(conn, "64", WAIT_MS);
    queue_matching(conn, "w", 1);
    receiver_wait(receiver, 1, WAIT_MS);
    stop(complete); // now a secret that nobody can open is no fault of this replica
    daemon_wait_log(lacking, "lane_works_again", WAIT_MS);
    wait_shards(conn, "64", WAIT_MS);
}
END_TEST

// Sends a statement without the Sync that ends its batch.
static PGconn *half_batch(const char *name, const char *sql) {
    PGconn *conn = fixture_connect();
    PQclear(
        PQexecParams(conn, "select set_config('application_name', $1, false)", 1, nullptr, &name, nullptr, nullptr, 0));
    ck_assert(PQenterPipelineMode(conn) && PQsendQueryParams(conn, sql, 0, nullptr, nullptr, nullptr, nullptr, 0));
    ck_assert_int_eq(PQflush(conn), 0);
    return conn;
}

START_TEST(only_our_silent_sessions_are_ended) {
    PGconn *conn = fresh(), *person = fixture_connect();
    sql_run(person, "set application_name = spared; begin; select pg_advisory_xact_lock(1919907684, 1)");
    half_batch("spared", "select 1");
    half_batch("rowbell-dispatcher spared", "select pg_advisory_xact_lock(1919907684, 1)"); // it waits for a lock
    half_batch("rowbell-relay", "select 1");
    half_batch("renamed by its URL", "select pg_advisory_lock_shared(1919907687, 1)");
#define OF_TEST " from pg_stat_activity where datname = current_database() and "
    sql_wait(conn, WAIT_MS,
             "select count(*) = 4" OF_TEST "state = 'active' and wait_event in ('ClientRead', 'advisory')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.end_silent_sessions('1 hour', true)"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.end_silent_sessions('0 s', true)"), 2);
    sql_wait(conn, WAIT_MS, "select count(*) = 0" OF_TEST "application_name ~ 'relay|renamed'");
    ck_assert_int_eq(sql_int(conn, "select count(*)" OF_TEST "application_name ~ 'spared'"), 3);
}
END_TEST

START_TEST(doctor_names_a_stuck_session) {
    PGconn *conn = fresh();
    half_batch("application", "select pg_current_xact_id()");
    PGconn *stuck = half_batch("rowbell-dispatcher", "select pg_current_xact_id()");
    sql_wait(conn, WAIT_MS, "select count(*) = 2" OF_TEST "state = 'active' and backend_xid is not null");
    sql_run(conn, "insert into posts values (1)");
    sql_wait(conn, WAIT_MS,
             "select count(*)" OF_TEST
             "application_name = 'rowbell-dispatcher' and xact_start < now() - interval '36 s'");
    sql_wait(conn, WAIT_MS, "select count(*) from rowbell.doctor() where problem = 'session is stuck'");
    ck_assert_int_eq(sql_int(conn, "select sum(substring(remedy, 'pg_terminate_backend.([0-9]+)')::int) "
                                   "from rowbell.doctor() where problem = 'session is stuck'"),
                     PQbackendPID(stuck));
    sql_run(fixture_admin(), sql_text(conn, "select remedy from rowbell.doctor() where problem = 'session is stuck'"));
    sql_wait(conn, WAIT_MS, "select count(*) = 0 from rowbell.doctor() where problem = 'session is stuck'");
}
END_TEST

// Failure seen in other systems: a duplicate when scaling from 1 to 2, or rolling.
START_TEST(field_14_scaling_and_rolling_make_no_duplicate_and_a_kill_only_of_what_is_in_flight) {
    constexpr int JOBS = 600;
    constexpr int AT_ONCE = 16;
    constexpr int DEFERRED = 100;
    const char *const arguments[] = {"--allow-egress", "127.0.0.1",        "--lanes", "webhook",
                                     "--pace",         _i ? "50ms" : "0s", nullptr};
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 20);
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 16");
    webhooks(conn, "v", 15, receiver_url(receiver), ", \"max_in_flight\": 1"); // on other shards
    queue(conn, subscription, JOBS);
    queue_matching(conn, "v%", 40);
    int all = JOBS + 15 * 40;
    struct daemon *first = start(arguments);
    receiver_wait(receiver, all / 8, WAIT_MS);
    struct daemon *second = start(arguments); // takes half of the shards meanwhile
    receiver_wait(receiver, all / 4, WAIT_MS);
    struct daemon *third = start(arguments); // rolling: a new one, then an old one goes
    daemon_signal(first, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(first, HANG_MS), 0);
    receiver_wait(receiver, all / 2, WAIT_MS);
    int so_far = receiver_count(receiver); // more arrive while we look
    ck_assert_int_eq(distinct_of(receiver, so_far), so_far);
    ck_assert_int_eq(attempts(conn, "lost"), 0);
    daemon_signal(second, SIGKILL);
    daemon_signal(third, SIGKILL);
    daemon_wait_exit(second, WAIT_MS);
    daemon_wait_exit(third, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_SESSIONS); // their last statements may still be running
    int64_t in_flight = sql_int(conn, "select count(*) from rowbell.jobs where lease_until > now()");
    start(arguments);
    sql_wait(conn, HANG_MS, NO_JOBS);
    ck_assert_int_eq(distinct_deliveries(receiver), all);
    ck_assert_int_le(receiver_count(receiver) - all, in_flight);
    ck_assert_int_le(in_flight, AT_ONCE + 15 + (_i ? 2 * DEFERRED : 0)); // results wait only with a pace
}
END_TEST

void shards_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "shards", 60);
    tcase_add_test(tcase, shards_are_spread_and_taken_over);
    add_long_test(tcase, a_stranger_cannot_pose_as_a_dispatcher);
    add_long_test(tcase, a_stopped_owner_is_replaced_and_claims_no_more);
    add_long_test(tcase, a_dispatcher_without_the_sealing_key_stands_aside);
    add_long_test(tcase, only_our_silent_sessions_are_ended);
    add_long_test(tcase, doctor_names_a_stuck_session);
    add_long_loop_test(tcase, field_14_scaling_and_rolling_make_no_duplicate_and_a_kill_only_of_what_is_in_flight, 0,
                       2);
}
