// Ordered subscriptions: the events of one subject are delivered in order.
#include "tests/dispatcher/world.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The subject of the n-th request.
static const char *subject_of(struct receiver *receiver, int n) {
    static char subject[64];
    struct received got = receiver_get(receiver, n);
    const char *at = strstr(got.body, "\"subject\":\"");
    ck_assert_ptr_nonnull(at);
    sscanf(at + 11, "%63[^\"]", subject);
    return subject;
}

static void record(PGconn *conn, int subscription, const char *subjects[], int count) {
    char sql[600];
    for (int i = 0; i < count; i++) {
        snprintf(sql, sizeof sql, "select rowbell.record('thing.happened', '%s', '{\"n\": %d}')", subjects[i % 2], i);
        sql_run(conn, sql);
    }
    snprintf(sql, sizeof sql,
             "with e as (update rowbell.events set fanned_out_at = now(), fanout = '{%d}' where op is null and "
             "fanned_out_at is "
             "null returning seq, subject) insert into rowbell.jobs (subscription_id, event_seq) select %d, seq from e "
             "where "
             "subject not like 'subscription/%%'",
             subscription, subscription);
    sql_run(conn, sql);
}

// Of one subject, the first request for n never comes before the last for n - 1.
static void in_order(struct receiver *receiver, const char *subject) {
    int count = receiver_count(receiver), last = -1;
    for (int i = 0; i < count; i++) {
        if (strcmp(subject_of(receiver, i), subject) != 0) {
            continue;
        }
        int n = atoi(strstr(receiver_get(receiver, i).body, "\"n\": ") + 5);
        ck_assert_msg(n >= last, "%s: %d after %d", subject, n, last);
        last = n;
    }
}

START_TEST(ordered_keeps_the_order_of_each_subject) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 500, nullptr, 5);
    int subscription =
        webhook(conn, "w", receiver, ", \"ordered\": true, \"retry\": [100, 100, 100, 100, 100, 100, 100, 100]");
    static const char *subjects[] = {"a/1", "a/2"};
    record(conn, subscription, subjects, 60);
    struct daemon *first = start(webhook_only);
    receiver_wait(receiver, 4, WAIT_MS);
    ck_assert_int_le(receiver_max_in_flight(receiver), 2);
    // The others are held behind the first of their subject, visibly.
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where blocked and state = 'held'"), 58);
    receiver_answer(receiver, 200, nullptr, 5);
    receiver_wait(receiver, 20, WAIT_MS);
    daemon_signal(first, SIGKILL);
    start(webhook_only);
    sql_wait(conn, HANG_MS, "select count(*) = 60 from rowbell.attempts where class = 'delivered'");
    in_order(receiver, "a/1");
    in_order(receiver, "a/2");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
}
END_TEST

START_TEST(ordered_waits_for_what_is_not_fanned_out_yet) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true");
    static const char *subjects[] = {"a/1", "a/1"};
    // Set aside by a relay, it blocks its own subject only.
    sql_run(conn, "insert into posts values (1); update rowbell.events set retry_at = now() + interval '1 h';"
                  "insert into rowbell.events_set_aside select seq, subject, retry_at from rowbell.events");
    start(webhook_only);
    record(conn, subscription, subjects, 1);
    receiver_wait(receiver, 1, WAIT_MS);
    // While it is unclaimed, its outcome is unknown, so it blocks all later events.
    sql_run(conn,
            "update rowbell.events set retry_at = null where op = 'create'; delete from rowbell.events_set_aside");
    record(conn, subscription, subjects, 1);
    sql_run(conn, "update rowbell.events set fanned_out_at = null where op = 'create'");
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs");
    record(conn, subscription, subjects, 1);
    sql_wait(conn, WAIT_MS,
             "select clock_timestamp() > occurred_at + interval '1 s' from rowbell.events order by seq desc limit 1");
    ck_assert_int_eq(receiver_count(receiver), 1);
    sql_run(conn, "update rowbell.events set fanned_out_at = now() where op = 'create'");
    receiver_wait(receiver, 3, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
}
END_TEST

START_TEST(the_event_of_a_long_writer_keeps_its_place) {
    PGconn *conn = fresh(), *writer = fixture_connect();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true");
    static const char *others[] = {"b/1", "b/1"}, *subjects[] = {"a/1", "a/1"};
    sql_run(writer, "begin; select rowbell.record('thing.happened', 'a/1', '{\"n\": -1}')");
    sql_run(conn, "insert into rowbell.events (type_id, fanned_out_at) select 0, now() from generate_series(1, 2000)");
    start(webhook_only);
    sql_wait(conn, HANG_MS, "select max(order_top) >= 2000 from rowbell.subscription_state");
    record(conn, subscription, others, 1);
    receiver_wait(receiver, 1, WAIT_MS);

    // The housekeeper must not see the writer end: the claim has to notice it.
    PGconn *holder = fixture_connect();
    sql_run(holder, "begin; select from rowbell.subscription_state for no key update");
    sql_run(writer, "commit");
    record(conn, subscription, subjects, 1);
    receiver_wait(receiver, 3, WAIT_MS);
    in_order(receiver, "a/1");
}
END_TEST

START_TEST(a_poisoned_job_parks_its_subject_alone) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 400, nullptr, 0);
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true, \"statuses\": {\"400\": \"reject\"}");
    static const char *bad[] = {"bad", "bad"}, *both[] = {"bad", "good"};
    record(conn, subscription, bad, 1);
    start(webhook_only);
    sql_wait(conn, WAIT_MS,
             "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned' and subject = 'bad'");
    receiver_answer(receiver, 200, nullptr, 0);
    record(conn, subscription, both, 10);
    receiver_wait(receiver, 6, WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) = 5 from rowbell.jobs_waiting where blocked and subject = 'bad'");
    ck_assert_int_eq(receiver_count(receiver), 6);
    // Given up by a person, the rest goes on.
    sql_run(conn, "select rowbell.cancel_job('w', min(event_seq)) from rowbell.jobs_waiting where state = 'poisoned'");
    receiver_wait(receiver, 11, WAIT_MS);
    in_order(receiver, "bad");
    sql_wait(conn, WAIT_MS, NO_JOBS);
}
END_TEST

START_TEST(a_poisoned_event_parks_its_subject_until_it_is_skipped) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true");
    sql_run(conn,
            "select rowbell.record('thing.happened', 'bad', '{\"n\": 0}'); update rowbell.events set poisoned_at = "
            "now(), retry_at = now() where subject = 'bad'");
    static const char *both[] = {"bad", "good"};
    sql_run(conn,
            "update rowbell.events set fanned_out_at = now() where subject = 'bad'"); // record() takes what is not
    record(conn, subscription, both, 4);
    sql_run(
        conn,
        "update rowbell.events set fanned_out_at = null where poisoned_at is not null;"
        "insert into rowbell.events_set_aside select seq, subject from rowbell.events where poisoned_at is not null");
    start(webhook_only);
    receiver_wait(receiver, 2, WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) = 2 from rowbell.jobs_waiting where blocked and subject = 'bad'");
    ck_assert_int_eq(receiver_count(receiver), 2);
    ck_assert_int_eq(sql_int(conn, "select released from rowbell.unblock_subjects()"), 0);
    ck_assert_str_eq(
        sql_text(conn, "select rowbell.cancel_event(seq) from rowbell.events where poisoned_at is not null"), "t");
    receiver_wait(receiver, 4, WAIT_MS);
    in_order(receiver, "bad");
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 4);
}
END_TEST

START_TEST(an_event_that_was_deleted_by_hand_blocks_nobody) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true");
    static const char *subjects[] = {"posts/1", "posts/1"};
    sql_run(conn, "insert into posts values (1); update rowbell.events set retry_at = now() + interval '1 h';"
                  "insert into rowbell.events_set_aside select seq, subject, retry_at from rowbell.events");
    record(conn, subscription, subjects, 2);
    struct daemon *daemon = start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 2 from rowbell.jobs_waiting where blocked");
    stop(daemon);
    sql_run(conn, "delete from rowbell.events where op = 'create'");
    start(webhook_only); // housekeeping begins with all of its chores
    receiver_wait(receiver, 2, WAIT_MS);
    in_order(receiver, "posts/1");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events_set_aside"), 0);
}
END_TEST

START_TEST(a_subject_behind_many_blocked_ones_is_released) { // G4
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    queue(conn, webhook(conn, "w", receiver, ", \"ordered\": true"), 1);
    sql_run(conn, "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, blocked, subject) "
                  "select subscription_id, i, (array['poisoned', 'held'])[1 + i % 2], i % 2 = 1, 'a/' || i / 2 "
                  "from rowbell.jobs, generate_series(2, 1201) i;"
                  "with j as (delete from rowbell.jobs returning *) "
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, blocked, subject) "
                  "select subscription_id, seq, 'held', true, subject from j join rowbell.events on seq = event_seq");
    start(webhook_only);
    receiver_wait(receiver, 1, WAIT_MS);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where blocked"), 600);
}
END_TEST

// When a receiver aborts an event, the job is cancelled without a failure, and its subject continues.
START_TEST(abort_message_cancels_and_is_no_poison) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start(), *alarm = receiver_start();
    char sql[300];
    snprintf(sql, sizeof sql,
             "select rowbell.add_webhook('alarm', '%s/', '{rowbell.job.poisoned}', null, '{\"allow_http\": true}')",
             receiver_url(alarm));
    sql_run(conn, sql);
    // As a retry, and as a refusal: the header is above the status.
    receiver_answer(receiver, _i == 0 ? 503 : 422, "webhook-delivery: abort-message\r\nRetry-After: 60\r\n", 0);
    int subscription = webhook(conn, "w", receiver, ", \"ordered\": true");
    static const char *subjects[] = {"a/1", "a/1"};
    record(conn, subscription, subjects, 1);
    struct daemon *daemon = start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'cancelled'");
    ck_assert_str_eq(
        sql_text(conn, "select concat_ws(' ', state, attempts, last_class, run_at) from rowbell.jobs_waiting"),
        "cancelled 1 aborted");
    ck_assert_str_eq(sql_text(conn, "select concat_ws(' ', class, status, attempt) from rowbell.attempts"),
                     _i == 0 ? "aborted 503 1" : "aborted 422 1");
    receiver_answer(receiver, 200, nullptr, 0);
    record(conn, subscription, subjects, 1); // neither its subject nor its endpoint waits
    receiver_wait(receiver, 2, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 2);
    char url[64];
    const char *metrics, *out, *err;
    snprintf(url, sizeof url, "http://127.0.0.1:%d/metrics", daemon_log_port(daemon, "admin"));
    ck_assert_int_eq(http_get(url, &metrics), 200);
    ck_assert_ptr_nonnull(strstr(metrics, "rowbell_attempts_total{lane=\"webhook\",class=\"aborted\"} 1\n"));
    // Every series is there from the start.
    ck_assert_ptr_nonnull(strstr(metrics, "rowbell_attempts_total{lane=\"webhook\",class=\"http_5xx\"} 0\n"));
    for (const char *at = metrics; (at = strstr(at + 1, "\nrowbell_jobs_poisoned_total{"));) {
        ck_assert_int_eq(strncmp(strchr(at, '}'), "} 0\n", 4), 0);
    }
    ck_assert_ptr_null(strstr(daemon->log, "job_poisoned"));
    ck_assert_int_eq(sql_int(conn,
                             "select count(*) from rowbell.events e join rowbell.event_types t on t.id = e.type_id "
                             "where t.type = 'rowbell.job.poisoned'"),
                     0);
    ck_assert_int_eq(
        program_run("rowbell", (const char *const[]){"job", "list", "--state", "cancelled", nullptr}, &out, &err), 0);
    ck_assert_ptr_nonnull(strstr(out, "aborted"));
    ck_assert_int_eq(
        program_run("rowbell", (const char *const[]){"job", "list", "--state", "poisoned", nullptr}, &out, &err), 0);
    ck_assert_ptr_null(strstr(out, "aborted"));
    ck_assert_int_eq(receiver_count(alarm), 0);
}
END_TEST

void ordering_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "ordering", 60);
    tcase_add_test(tcase, ordered_keeps_the_order_of_each_subject);
    add_long_test(tcase, ordered_waits_for_what_is_not_fanned_out_yet);
    add_long_test(tcase, the_event_of_a_long_writer_keeps_its_place);
    add_long_test(tcase, a_poisoned_job_parks_its_subject_alone);
    add_long_test(tcase, a_poisoned_event_parks_its_subject_until_it_is_skipped);
    add_long_test(tcase, a_subject_behind_many_blocked_ones_is_released);
    add_long_test(tcase, an_event_that_was_deleted_by_hand_blocks_nobody);
    add_long_loop_test(tcase, abort_message_cancels_and_is_no_poison, 0, 2);
}
