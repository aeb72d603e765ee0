// A worker is an untrusted login with long transactions. It must not reach or delay anybody else (G7, G8).
#include "tests/schema/workers/world.h"

START_TEST(another_role_cannot_use_the_subscription_or_its_tokens) {
    set_up("{}");
    add_events(2, "n");
    fetch(one, 1);
    PGconn *other = open_session(fixture_login("rowbell_app"));
    EXPECT_ERROR(other, "42704", "select rowbell.worker_fetch('w')");
    EXPECT_ERROR(other, "42501",
                 "select rowbell.worker_fetch('w', ticket => left(rowbell.caller_ticket(), 64) || '%s')", PQuser(one));
    EXPECT_ERROR(other, "42501", "select rowbell.worker_fetch('w', ticket => '%s')",
                 sql_text(one, "select rowbell.caller_ticket()"));
    EXPECT_ERROR(other, "42501", "select rowbell.worker_fetch('w', ticket => null)");
    EXPECT_ERROR(other, "55000", "select rowbell.worker_complete(%s)", tokens);
    sql_run(other, "select rowbell.add_worker('own', '{*}', 't')");
    EXPECT(other, "0", "select count(*) from rowbell.worker_next('own', %s)", tokens);
    sql_run(other, "begin");
    EXPECT(
        other, "(t,t,,f)",
        "select (rowbell.worker_extend(t) = t, rowbell.worker_release(t) = t, rowbell.worker_fail(t[1], ''), rowbell.set_worker('w', '{}')) from (select %s as t) s",
        tokens);
    COMPLETE(one, tokens);
    PQfinish(other);
}
END_TEST

START_TEST(the_jobs_of_a_dispatcher_cannot_be_fetched_or_ended) {
    set_up("{}");
    add_events(1, "n");
    fetch(one, 1);
    sql_run(admin, "update rowbell.subscriptions set kind = 'webhook' where name = 'w'");
    EXPECT_ERROR(one, "42704", "select rowbell.worker_fetch('w')");
    EXPECT_ERROR(one, "55000", "select rowbell.worker_complete(%s)", tokens);
}
END_TEST

START_TEST(a_private_type_needs_its_owner_or_an_operator) {
    set_up("{}");
    PGconn *other = open_session(fixture_login("rowbell_app"));
    EXPECT_ERROR(other, "42501", "select rowbell.add_worker('x', '{mail}', 't')");
    sql_run(other, "select rowbell.add_worker('x', '{*}', 't')");
    sql_run(admin, text("select rowbell.set_subscription_owner('w', '%s')", PQuser(other)));
    sql_run(other, "select rowbell.set_worker('w', '{\"retry\": []}')");
    EXPECT_ERROR(other, "42501", "select rowbell.set_worker('w', '{\"scope\": \"u\"}')");
    add_events(1, "n");
    sql_run(other, "select rowbell.replay('x', '-infinity')");
    EXPECT(other, "0", "select count(*) from rowbell.worker_fetch('x')");
    ck_assert_str_eq(fetch(other, 1), "1");
    sql_run(admin, "update rowbell.subscriptions set chosen_by = 'A dropped role'; select rowbell.declare_type('new')");
    PQfinish(other);
}
END_TEST

START_TEST(the_session_keeps_its_lastval_settings_and_seed) {
    static const char settings[] = "select md5(string_agg(setting, ' ' order by name)) from pg_settings";
    set_up("{}");
    add_events(4, "n");
    if (_i) { // the fetch raises the first alert
        fetch(one, 1);
        sql_run(admin, "update rowbell.jobs set lost = 5, lease_until = now() where lease_until is not null");
    }
    sql_run(one, "create temp sequence own start 77; select nextval('own'); begin");
    const char *before = sql_text(one, settings), *random = sql_text(one, "select setseed(0.5); select random()");
    sql_run(one, "select setseed(0.5)");
    fetch(one, 4);
    EXPECT(
        one, "(poisoned,waiting,{})",
        "select (rowbell.worker_fail(t[1], '', final => true), rowbell.worker_fail(t[2], ''), rowbell.worker_complete(t[3:])) from (select %s as t) s",
        tokens);
    EXPECT(one, "77", "select lastval()");
    EXPECT(one, random, "select random()");
    EXPECT(one, before, "%s", settings);
}
END_TEST

START_TEST(an_open_transaction_of_a_worker_delays_nobody) {
    set_up("{\"max_in_flight\": 9}");
    add_events(8, "n");
    // A due retry of a job that is also ready: moving it must not wait for the ready one.
    sql_run(
        admin,
        "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at) select subscription_id, event_seq, 'waiting', now() from rowbell.jobs where event_seq = 4");
    sql_run(one, "begin");
    fetch(one, 4);
    sql_run(
        one,
        text(
            "select rowbell.worker_fail(t[1], '', final => true), rowbell.worker_fail(t[2], ''), rowbell.worker_complete(t[3:3]) from (select %s as t) s",
            tokens));

    ck_assert_str_eq(fetch(two, 3), "5 6 7");
    sql_run(
        two,
        text(
            "select rowbell.worker_fail(t[1], '', final => true), rowbell.worker_fail(t[2], '', '0'), rowbell.worker_complete(t[3:]) from (select %s as t) s",
            tokens));
    daemon_start("rowbell-dispatcher", nullptr);
    sql_wait(admin, HANG_MS, "select count(*) from rowbell.jobs where event_seq = 6");
    add_events(1, "n");
    sql_run(
        admin,
        "select rowbell.prune_events(0), rowbell.prune_orphans(), rowbell.unblock_subjects(), rowbell.disable_failing(0);"
        "select rowbell.declare_type('new'), rowbell.requeue_jobs();"
        "select rowbell.set_subscription_state('w', 'paused'), rowbell.set_subscription_state('w', 'active')");
    sql_run(one, "commit");
}
END_TEST

START_TEST(housekeeping_skips_the_locked_jobs_of_a_removed_subscription) {
    set_up("{}");
    add_events(1, "n");
    sql_run(one, "select rowbell.set_subscription_state('w', 'paused'), rowbell.set_subscription_state('w', 'active')");
    add_events(1, "n");
    sql_run(one, "begin");
    ck_assert_str_eq(fetch(one, 9), "1 1");
    sql_run(admin, "select rowbell.remove_subscription('w'); select rowbell.prune_orphans()");
    sql_run(one, "commit");
    sql_run(admin, "select rowbell.prune_orphans()");
    EXPECT(admin, "t", NO_JOBS);
}
END_TEST

// Doctor cannot see when another role's transaction began, so it reads the age from later events.
START_TEST(doctor_names_a_long_transaction_of_a_worker) {
    static const char finding[] =
        "select string_agg(subject, ' ') from rowbell.doctor() where problem = 'long worker transaction'";
    set_up("{}");
    add_events(1, "n");
    sql_run(one, "begin; select rowbell.worker_fetch('w')");
    sql_run(two, "begin; select pg_current_xact_id()");
    add_events(20, "n");
    sql_run(admin, "update rowbell.events set occurred_at = occurred_at - interval '5 minutes'");
    EXPECT(admin, text("pid %d", PQbackendPID(one)), "%s", finding);
}
END_TEST

static void complete_one_event(void) {
    set_up("{}");
    add_events(1, "n");
    fetch(one, 1);
    COMPLETE(one, tokens);
}

// One statement promotes the retries of all subscriptions, and it computes the time until the next one.
START_TEST(a_repeat_cannot_be_due_at_infinity) {
    complete_one_event();
    EXPECT_ERROR(one, "22023",
                 "select rowbell.replay('w', '-infinity', again => true, rate => 1, start_at => 'infinity')");
    EXPECT(admin, "t", NO_JOBS);
}
END_TEST

// A dispatcher that moves the first job would wait for the transaction that inserted the second (G3, G8).
START_TEST(a_repeat_in_an_old_snapshot_makes_no_second_job) {
    static const char *const repeats[] = {"select rowbell.retry_job('w', 1)",
                                          "select rowbell.replay('w', '-infinity', again => true, rate => 1)"};
    complete_one_event();
    sql_run(one, "begin isolation level repeatable read; select 1");
    sql_run(two, repeats[_i]);
    EXPECT_ERROR(one, "40001", "select rowbell.replay('w', '-infinity', again => true)");
}
END_TEST

// The number is a smallint, and one statement claims the jobs of many webhooks.
START_TEST(a_repeat_cannot_overflow_the_attempt_number) {
    set_up("{\"retry\": [0, 0]}");
    sql_run(one, "select rowbell.declare_type('mail', webhook => true);"
                 "select rowbell.add_webhook('hook', 'https://127.0.0.1:1/', '{mail}', scope => 't')");
    add_events(1, "n");
    sql_run(admin, "update rowbell.jobs set attempts = 32767, uncounted = 32767");
    daemon_start("rowbell-dispatcher", nullptr);
    sql_wait(admin, HANG_MS, "select count(*) from rowbell.attempts");
    for (int failures = 1; failures <= 3; failures++) {
        sql_wait(one, HANG_MS, "select count(rowbell.worker_fail(token, 'no')) from rowbell.worker_fetch('w')");
    }
    EXPECT(one, "1", "select rowbell.requeue_jobs('w')");
    EXPECT(admin, "32000", "select string_agg(distinct attempt::text, ' ') from rowbell.attempts");
}
END_TEST

void isolation_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "isolation", 600);
    tcase_add_test(tcase, another_role_cannot_use_the_subscription_or_its_tokens);
    add_long_test(tcase, the_jobs_of_a_dispatcher_cannot_be_fetched_or_ended);
    add_long_test(tcase, a_private_type_needs_its_owner_or_an_operator);
    add_long_loop_test(tcase, the_session_keeps_its_lastval_settings_and_seed, 0, 2);
    add_long_test(tcase, an_open_transaction_of_a_worker_delays_nobody);
    add_long_test(tcase, housekeeping_skips_the_locked_jobs_of_a_removed_subscription);
    add_long_test(tcase, doctor_names_a_long_transaction_of_a_worker);
    add_long_test(tcase, a_repeat_cannot_be_due_at_infinity);
    add_long_loop_test(tcase, a_repeat_in_an_old_snapshot_makes_no_second_job, 0, 2);
    add_long_test(tcase, a_repeat_cannot_overflow_the_attempt_number);
}
