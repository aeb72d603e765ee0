// No job is lost when a dispatcher stops or dies, and only a crash causes duplicates (G4, G9).
#include "tests/dispatcher/world.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

START_TEST(kill_9_in_flight_is_delivered_again) { // G4, G9
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_hold(receiver, "");
    queue(conn, webhook(conn, "w", receiver, ""), 5);
    sql_run(conn, "create table began as select clock_timestamp() as at");
    struct daemon *daemon = start(plain);
    receiver_wait(receiver, 5, WAIT_MS);
    daemon_signal(daemon, SIGKILL);
    ck_assert_int_eq(daemon_wait_exit(daemon, WAIT_MS), 128 + SIGKILL);
    ck_assert_int_eq(sql_int(conn,
                             "select count(*) from rowbell.jobs, began where lease_until between at + interval '25 s' "
                             "and clock_timestamp() + interval '30 s' and lease_token > 0 and attempts = 1"),
                     5);
    receiver_release(receiver);
    struct daemon *next = start(plain);
    sql_wait(conn, WAIT_MS,
             "select count(*) = 64 from pg_locks where locktype = 'advisory' and classid = 1919907683 "
             "and objid < 64 and database = (select oid from pg_database where datname = "
             "current_database())");
    queue(conn, (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'w'"), 1);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'delivered'");
    sql_run(conn, "update rowbell.jobs set lease_until = now() - interval '1 ms' where lease_until is not null");
    // Each was sent again once, by the claim that booked it as lost.
    receiver_wait(receiver, 11, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 11);
    ck_assert_int_eq(distinct_ids(receiver), 6);
    ck_assert_int_eq(attempts(conn, "lost"), 5);
    ck_assert_int_eq(attempts(conn, "delivered"), 6);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class = 'lost' and attempt = 1"), 5);
    stop(next);
}
END_TEST

START_TEST(a_lost_attempt_uses_up_no_retry) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 500, nullptr, 0);
    queue(conn, webhook(conn, "w", receiver, ", \"retry\": [20]"), 1);
    sql_run(conn, "update rowbell.jobs set attempts = 1, lease_token = 5, lease_until = now() - interval '1 s'");
    start(plain);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned'");
    ck_assert_str_eq(sql_text(conn, "select string_agg(class || attempt, ' ' order by attempt) from rowbell.attempts"),
                     "lost1 http_5xx2 http_5xx3");
}
END_TEST

START_TEST(sigterm_makes_no_duplicate) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 300);
    int subscription = webhook(conn, "w", receiver, "");
    queue(conn, subscription, 80);
    for (int round = 1; round <= 3; round++) {
        struct daemon *daemon = start(plain);
        receiver_wait(receiver, round * 16, WAIT_MS);
        stop(daemon);
        ck_assert_int_eq(
            sql_int(conn, "select count(*) from rowbell.jobs where lease_until is not null or attempts <> 0"), 0);
        ck_assert_int_eq(sql_int(conn, "select 80 - count(*) from rowbell.jobs"), receiver_count(receiver));
    }
    receiver_answer(receiver, 200, nullptr, 0);
    struct daemon *daemon = start(plain);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 80);
    ck_assert_int_eq(distinct_ids(receiver), 80);
    ck_assert_int_eq(attempts(conn, "delivered"), 80);
    stop(daemon);
}
END_TEST

START_TEST(a_job_that_kills_its_dispatcher_is_found_alone) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, ""), other = webhook(conn, "other", receiver, "");
    queue(conn, subscription, 1);
    queue(conn, other, 1);
    // Three lost in a row: sent alone, and with success all is well.
    sql_run(conn,
            "update rowbell.jobs set attempts = 3, uncounted = 2, lost = 2, lease_token = 4, lease_until = now() - "
            "interval '1 s'");
    struct daemon *daemon = start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 2 from rowbell.attempts where class = 'delivered'");
    daemon_wait_log(daemon, "job_quarantined", WAIT_MS);
    ck_assert_int_eq(receiver_max_in_flight(receiver), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class = 'lost' and alone"), 0);
    // Lost three times while alone (an odd token): it is the job.
    stop(daemon); // it must not claim the job before the update
    queue(conn, subscription, 1);
    sql_run(
        conn,
        "update rowbell.jobs set attempts = 6, uncounted = 5, lost = 5, lost_alone = 2, lease_token = 5, lease_until "
        "= now() - interval '1 s'");
    daemon = start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned'");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class = 'lost' and alone"), 1);
    ck_assert_int_eq(receiver_count(receiver), 2);
    stop(daemon);
}
END_TEST

START_TEST(a_killed_owner_holds_a_busy_endpoint_for_seconds_only) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_hold(receiver, "");
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 4");
    queue(conn, subscription, 8);
    struct daemon *first = start(webhook_only);
    receiver_wait(receiver, 4, WAIT_MS);
    daemon_signal(first, SIGKILL);
    daemon_wait_exit(first, WAIT_MS);
    sql_run(conn, "update rowbell.jobs set lease_until = lease_until + interval '1 h' where lease_until is not null");
    receiver_release(receiver);
    start(webhook_only); // it does not wait for the end of the leases
    receiver_wait(receiver, 12, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(attempts(conn, "lost"), 4);
    ck_assert_int_eq(distinct_ids(receiver), 8);
}
END_TEST

// Failure seen in other systems: rows stuck as locked after a crash, never sent.
// A dozen kills; `dev/reconcile --faults` goes on for as long as one likes. A request of at most 1 s has a lease of 6
// s.
START_TEST(field_1_killed_again_and_again_nothing_is_locked_for_longer_than_its_lease) {
    constexpr int KILLS = 12;
    constexpr int ENDPOINTS = 20;
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    webhooks(conn, "w", ENDPOINTS, receiver_url(receiver),
             ", \"deadline_ms\": 1000, \"retry\": [100, 100, 100, 100, 100, 100, 100, 100]");
    sql_run(conn, "create table locked (subscription_id int, event_seq bigint, attempt int, until interval)");
    unsigned seed = 7;
    for (int kills = 0; kills < KILLS; kills++) {
        struct daemon *daemon = start(webhook_only);
        char some_written[120], held[16];
        snprintf(some_written, sizeof some_written,
                 "select count(*) >= %lld from rowbell.attempts where class = 'delivered'",
                 (long long)attempts(conn, "delivered") + ENDPOINTS - 2 - rand_r(&seed) % 4);
        // Those of one endpoint are in flight when it is killed, or of two ("/w2" is in "/w20").
        snprintf(held, sizeof held, "/w%d", 2 + kills % 8);
        receiver_hold(receiver, held);
        queue_matching(conn, "w%", 1);
        sql_wait(conn, WAIT_MS, some_written);
        daemon_signal(daemon, SIGKILL);
        ck_assert_int_eq(daemon_wait_exit(daemon, WAIT_MS), 128 + SIGKILL);
        sql_wait(conn, WAIT_MS, NO_SESSIONS); // its last statement may still be running
        sql_run(conn, "insert into locked select subscription_id, event_seq, attempts, lease_until - "
                      "clock_timestamp() from rowbell.jobs where lease_until is not null");
    }
    ck_assert_int_ge(sql_int(conn, "select count(*) from locked"), KILLS);
    ck_assert_str_eq(sql_text(conn, "select max(until) <= interval '6 s' from locked"), "t");
    receiver_release(receiver);
    start(webhook_only);
    // On a slow machine some requests time out and wait for a retry.
    sql_wait(conn, WAIT_MS, "select (select count(*) from rowbell.jobs) + count(*) = 0 from rowbell.jobs_waiting");
    ck_assert_int_eq(distinct_deliveries(receiver), KILLS * ENDPOINTS);
    ck_assert_int_eq(attempts(conn, "delivered"), KILLS * ENDPOINTS);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 0);
    // What a death left behind was booked as lost, and made again with the next number.
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from locked l where not exists (select from rowbell.attempts a where "
                      "a.subscription_id = l.subscription_id and a.event_seq = l.event_seq and a.attempt = l.attempt "
                      "and a.class = 'lost') or not exists (select from rowbell.attempts a where a.subscription_id = "
                      "l.subscription_id and a.event_seq = l.event_seq and a.attempt = l.attempt + 1)"),
        0);
}
END_TEST

// Failure seen in other systems: the lease was shorter than the request, so that sends overlapped.
START_TEST(field_2_a_lease_shorter_than_the_request_is_refused) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-dispatcher", WITH("--lease", "24999ms"), &out, &err), 2);
    ck_assert_ptr_nonnull(strstr(err, "--lease: at least 25000ms"));
    // Each claim's lease covers its own request.
    int subscription = webhook(conn, "w", receiver, ", \"deadline_ms\": 3000, \"retry\": [3600000]");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_webhook('w', '{\"deadline_ms\": 120001}')"), "22023");
    receiver_hold(receiver, "");
    queue(conn, subscription, 1);
    sql_run(conn,
            "create table leases (lasts interval); create function note() returns trigger language plpgsql as $$ "
            "begin insert into public.leases values (new.lease_until - now()); return null; end $$;"
            "create trigger note after update of lease_until on rowbell.jobs for each row execute function note()");
    start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'timeout'");
    ck_assert_str_eq(sql_text(conn, "select string_agg(distinct lasts::text, ' ') from leases"), "00:00:08");
    ck_assert_int_eq(receiver_count(receiver), 1);
}
END_TEST

// Holds the first request of a webhook with a deadline of two minutes. Returns the dispatcher.
static struct daemon *start_long_request(PGconn *conn, struct receiver *receiver) {
    receiver_hold(receiver, "");
    queue(conn, webhook(conn, "w", receiver, ", \"deadline_ms\": 120000, \"retry\": []"), 1);
    struct daemon *daemon = start(webhook_only);
    receiver_wait(receiver, 1, WAIT_MS);
    return daemon;
}

START_TEST(a_slow_answer_within_a_long_deadline_is_a_delivery) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    start_long_request(conn, receiver);
    sql_wait(conn, 60000, "select lease_until between now() + '60 s' and now() + '93 s' from rowbell.jobs");
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'delivered' and total_ms > 30000");
    ck_assert_int_eq(receiver_count(receiver), 1);
}
END_TEST

START_TEST(a_long_request_holds_up_no_drain) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    struct daemon *daemon = start_long_request(conn, receiver);
    start(webhook_only);
    daemon_signal(daemon, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(daemon, 60000), 0); // it is 1 after --drain
    receiver_wait(receiver, 2, WAIT_MS);
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_str_eq(sql_text(conn, "select string_agg(class, ' ' order by attempt) from rowbell.attempts"),
                     "lost delivered");
}
END_TEST

void crashes_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "crashes", 60);
    tcase_add_test(tcase, kill_9_in_flight_is_delivered_again);
    add_long_test(tcase, a_lost_attempt_uses_up_no_retry);
    add_long_test(tcase, sigterm_makes_no_duplicate);
    add_long_test(tcase, a_job_that_kills_its_dispatcher_is_found_alone);
    add_long_test(tcase, a_killed_owner_holds_a_busy_endpoint_for_seconds_only);
    add_long_test(tcase, field_1_killed_again_and_again_nothing_is_locked_for_longer_than_its_lease);
    add_long_test(tcase, field_2_a_lease_shorter_than_the_request_is_refused);
    TCase *long_requests = suite_long_case(suite, "long requests", 120);
    tcase_add_test(long_requests, a_slow_answer_within_a_long_deadline_is_a_delivery);
    tcase_add_test(long_requests, a_long_request_holds_up_no_drain);
}
