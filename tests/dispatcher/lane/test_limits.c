// Limits on requests to an endpoint: rate, concurrency, pauses and probes.
#include "common/base/clock.h"
#include "tests/dispatcher/world.h"
#include <signal.h>

// How a rate is spread, to the millisecond, is in test_rate_limit.c. Here: a new owner continues from the last request.
START_TEST(a_rate_is_kept_while_owners_change) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start(), *other = receiver_start();
    int subscription = webhook(conn, "w", receiver, ", \"rate\": 0.001"), unlimited = webhook(conn, "other", other, "");
    queue(conn, subscription, 30);
    for (int owners = 1; owners <= 3; owners++) {
        struct daemon *owner = start(webhook_only);
        receiver_wait(receiver, 1, WAIT_MS);
        queue(conn, unlimited, 20);
        receiver_wait(other, 20 * owners, WAIT_MS);
        sql_wait(conn, WAIT_MS, "select count(*) = 29 from rowbell.jobs");
        if (owners == 1) {
            stop(owner);
        } else if (owners == 2) {
            daemon_signal(owner, SIGKILL);
        }
    }
    ck_assert_int_eq(receiver_count(receiver), 1);
    sql_run(conn, "select rowbell.set_webhook('w', '{\"rate\": 100000}')");
    receiver_wait(receiver, 30, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
}
END_TEST

START_TEST(retry_after_pauses_the_endpoint_through_a_takeover) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start(), *other = receiver_start();
    receiver_answer(receiver, 429, "Retry-After: 600\r\n", 0);
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 1");
    queue(conn, subscription, 10);
    struct daemon *first = start(webhook_only);
    receiver_wait(receiver, 1, WAIT_MS);
    receiver_answer(receiver, 200, nullptr, 0);
    sql_wait(conn, WAIT_MS, "select not_before is not null from rowbell.subscription_state");
    ck_assert_str_eq(sql_text(conn, "select not_before - started_at >= interval '599 s' and not_before <= "
                                    "clock_timestamp() + interval '600 s' from rowbell.subscription_state, "
                                    "rowbell.attempts"),
                     "t");
    stop(first);
    struct daemon *second = start(webhook_only);
    queue(conn, webhook(conn, "other", other, ""), 5);
    receiver_wait(other, 5, WAIT_MS); // nobody else waits
    ck_assert_int_eq(receiver_count(receiver), 1);
    stop(second);
    sql_run(conn, "update rowbell.subscription_state set not_before = clock_timestamp();"
                  "update rowbell.jobs_waiting set run_at = clock_timestamp()");
    start(webhook_only);
    receiver_wait(receiver, 11, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
}
END_TEST

START_TEST(a_failing_endpoint_gets_one_probe_at_a_time_and_comes_back) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start(), *other = receiver_start();
    receiver_answer(receiver, 503, nullptr, 20);
    int subscription = webhook(conn, "w", receiver, ", \"retry\": [3600000, 3600000]");
    queue(conn, subscription, 200);
    start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) >= 19 from rowbell.attempts");
    // 16 at once, then probes after 0.5, 1, 2 s: however long this takes, the backlog is not burnt.
    ck_assert_int_le(sql_int(conn, "select count(*) from (select started_at - lag(started_at + total_ms * interval "
                                   "'1 ms') over (order by started_at) as rest from rowbell.attempts) a where rest is "
                                   "null or rest < interval '0.3 s'"),
                     18);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where state = 'poisoned'"), 0);
    receiver_answer(receiver, 200, nullptr, 0);
    receiver_hold(receiver, "");
    int before = receiver_count(receiver);
    receiver_wait(receiver, before + 2, WAIT_MS); // the probe before it may have been on its way
    queue(conn, webhook(conn, "other", other, ""), 20);
    receiver_wait(other, 20, WAIT_MS);
    ck_assert_int_eq(receiver_count(receiver), before + 2); // it is alone
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS,
             "select failing_since is null from rowbell.subscription_state where last_failure_at is not null");
    sql_run(conn, "update rowbell.jobs_waiting set run_at = clock_timestamp()");
    sql_wait(conn, WAIT_MS, "select count(*) = 220 from rowbell.attempts where class = 'delivered'");
}
END_TEST

START_TEST(a_paused_subscription_is_held_and_returns) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, "");
    sql_run(conn, "select rowbell.set_subscription_state('w', 'paused')");
    queue(conn, subscription, 7); // a relay that read the subscription before it was paused
    start(plain);
    sql_wait(conn, WAIT_MS, "select count(*) = 7 from rowbell.jobs_waiting where state = 'held'");
    ck_assert_int_eq(receiver_count(receiver), 0);
    sql_run(conn, "select rowbell.set_subscription_state('w', 'active')");
    receiver_wait(receiver, 7, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 7);
}
END_TEST

START_TEST(a_paused_backlog_returns_at_the_rate_that_was_asked_for) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, "");
    sql_run(conn, "select rowbell.set_subscription_state('w', 'paused')");
    queue(conn, subscription, 40);
    start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 40 from rowbell.jobs_waiting where state = 'held'");
    uint64_t resumed_ms = clock_ms();
    sql_run(conn, "select rowbell.set_webhook('w', '{\"resume_rate\": 1}'); select "
                  "rowbell.set_subscription_state('w', 'active')");
    receiver_wait(receiver, 2, WAIT_MS);
    int64_t released = sql_int(conn, "select 40 - count(*) from rowbell.jobs_waiting where state = 'held'");
    ck_assert_int_le(released, 3 + (int64_t)(clock_ms() - resumed_ms) / 1000);
    sql_run(conn, "select rowbell.set_webhook('w', '{\"resume_rate\": 100000}')");
    receiver_wait(receiver, 40, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
}
END_TEST

START_TEST(sends_are_not_sequential) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_hold(receiver, "");
    int subscription = webhook(conn, "w", receiver, "");
    sql_run(conn,
            "update rowbell.subscriptions set settings = settings || '{\"max_in_flight\": 100}' where name = 'w'");
    start(webhook_only);
    queue(conn, subscription, 100);
    receiver_wait(receiver, 100, WAIT_MS);
    ck_assert_int_eq(receiver_max_in_flight(receiver), 100);
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS, "select count(*) = 100 from rowbell.attempts where class = 'delivered'");
}
END_TEST

// Failure seen in other systems: the concurrency limit overshoots.
START_TEST(field_3_max_in_flight_holds_while_three_dispatchers_come_and_go) {
    constexpr int LIMIT = 4;
    constexpr int JOBS = 250;
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 40);
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 4");
    queue(conn, subscription, JOBS);
    receiver_hold(receiver, ""); // until the limit is reached once
    struct daemon *daemons[3];
    for (int i = 0; i < 3; i++) {
        daemons[i] = start(webhook_only);
        receiver_wait(receiver, LIMIT, WAIT_MS);
        receiver_release(receiver);
        receiver_wait(receiver, 20 * (i + 1), WAIT_MS);
    }
    for (int i = 0; i < 3; i++) { // one of them owns the shard
        daemon_signal(daemons[i], SIGTERM);
        ck_assert_int_eq(daemon_wait_exit(daemons[i], HANG_MS), 0);
        daemons[i] = start(webhook_only);
        receiver_wait(receiver, 60 + 20 * (i + 1), WAIT_MS);
    }
    for (int i = 0; i < 3; i++) {
        daemon_signal(daemons[i], SIGKILL);
        daemons[i] = start(webhook_only);
        receiver_wait(receiver, 120 + 20 * (i + 1), WAIT_MS);
    }
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_max_in_flight(receiver), LIMIT);
    ck_assert_int_eq(distinct_deliveries(receiver), JOBS);
}
END_TEST

// Its owner dies with all its slots in use. The new owner sends nothing until those requests are surely over: the
// claim that sends again is the one that books the four as lost.
START_TEST(field_3_max_in_flight_holds_across_a_takeover) {
    constexpr int LIMIT = 4;
    constexpr int JOBS = 24;
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 60000);
    queue(conn, webhook(conn, "w", receiver, ", \"max_in_flight\": 4"), JOBS);
    struct daemon *owner = start(webhook_only);
    receiver_wait(receiver, LIMIT, WAIT_MS);
    daemon_signal(owner, SIGKILL);
    ck_assert_int_eq(daemon_wait_exit(owner, WAIT_MS), 128 + SIGKILL);
    receiver_answer(receiver, 200, nullptr, 0);
    start(webhook_only);
    receiver_wait(receiver, LIMIT + 1, 60000);
    ck_assert_int_eq(attempts(conn, "lost"), LIMIT);
    sql_wait(conn, 60000, NO_JOBS);
    ck_assert_int_eq(distinct_deliveries(receiver), JOBS);
    ck_assert_int_eq(receiver_count(receiver), JOBS + LIMIT);
}
END_TEST

START_TEST(field_3_concurrency_holds_for_the_process) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 30);
    webhooks(conn, "w", 5, receiver_url(receiver), ", \"max_in_flight\": 4");
    queue_matching(conn, "w%", 20);
    start(WITH("--allow-egress", "127.0.0.1", "--lanes", "webhook", "--concurrency", "webhook=6"));
    receiver_wait(receiver, 100, WAIT_MS);
    // On a slow machine, six requests overlap only if the answers take longer.
    for (unsigned delay_ms = 60; receiver_max_in_flight(receiver) < 6 && delay_ms < 10000; delay_ms *= 2) {
        receiver_answer(receiver, 200, nullptr, delay_ms);
        queue_matching(conn, "w%", 4);
        sql_wait(conn, WAIT_MS, NO_JOBS);
    }
    ck_assert_int_eq(receiver_max_in_flight(receiver), 6);
}
END_TEST

// Failure seen in other systems: ports ran out, since kept connections were not used.
START_TEST(field_7_of_20000_requests_to_one_host_under_one_in_twenty_opens_a_connection) {
    constexpr int ENDPOINTS = 40;
    constexpr int EACH = 500;
    constexpr int REQUESTS = ENDPOINTS * EACH;
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    webhooks(conn, "w", ENDPOINTS, receiver_url(receiver), "");
    queue_matching(conn, "w%", EACH);
    start(webhook_only);
    sql_wait(conn, 4 * HANG_MS, NO_JOBS); // also under the sanitizers
    int requests = (int)receiver_count(receiver);
    ck_assert_msg(requests == REQUESTS, "%d requests; attempts: %s", requests,
                  sql_text(conn,
                           "select array_agg(c) from (select class, count(*), max(total_ms) from rowbell.attempts "
                           "group by 1) c"));
    int opened = receiver_connections(receiver);
    ck_assert_msg(opened < REQUESTS / 20, "%d connections", opened);
    ck_assert_int_ge(opened, receiver_max_in_flight(receiver)); // HTTP/1.1: one request at a time on each
}
END_TEST

void limits_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "limits", 60);
    add_long_test(tcase, a_rate_is_kept_while_owners_change);
    add_long_test(tcase, retry_after_pauses_the_endpoint_through_a_takeover);
    add_long_test(tcase, a_failing_endpoint_gets_one_probe_at_a_time_and_comes_back);
    tcase_add_test(tcase, a_paused_subscription_is_held_and_returns);
    add_long_test(tcase, a_paused_backlog_returns_at_the_rate_that_was_asked_for);
    add_long_test(tcase, sends_are_not_sequential);
    add_long_test(tcase, field_3_max_in_flight_holds_while_three_dispatchers_come_and_go);
    add_long_test(tcase, field_3_max_in_flight_holds_across_a_takeover);
    tcase_add_test(tcase, field_3_concurrency_holds_for_the_process);
    add_long_test(tcase, field_7_of_20000_requests_to_one_host_under_one_in_twenty_opens_a_connection);
}
