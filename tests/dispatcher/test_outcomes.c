// What each answer of an endpoint leads to: delivered, retried, poisoned or disabled (G4).
#include "tests/dispatcher/world.h"
#include <stdio.h>
#include <string.h>

#define REJECTS_400 ", \"statuses\": {\"400\": \"reject\"}"

START_TEST(jobs_are_delivered_and_recorded) { // G4
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, "");
    queue(conn, subscription, 50);
    sql_run(conn, "select rowbell.record('thing.happened', 'a/1', '{\"x\": [1, \"ü\"]}')");
    queue(conn, subscription, 1);
    struct daemon *daemon = start(plain);
    receiver_wait(receiver, 52, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(distinct_ids(receiver), 52);
    ck_assert_int_eq(attempts(conn, "delivered"), 52);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where status = 200 and attempt = 1 and "
                                   "peer like '127.0.0.1:%' and total_ms > 0 and first_byte_ms > 0 and started_at > "
                                   "now() - interval '1 minute'"),
                     52);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 0);
    ck_assert_str_eq(sql_text(conn, "select last_success_at is not null and failing_since is null from "
                                    "rowbell.subscription_state"),
                     "t");
    bool row_change = false, domain_event = false;
    for (int i = 0; i < 52; i++) {
        struct received got = receiver_get(receiver, i);
        row_change = row_change || strstr(got.body, "\"data\":{\"table\":\"posts\",\"key\":\"7\",\"op\":\"create\"}");
        domain_event = domain_event || (strstr(got.body, "\"type\":\"thing.happened\"") &&
                                        strstr(got.body, "\"subject\":\"a/1\"") && strstr(got.body, "\"ü\""));
    }
    ck_assert(row_change);
    ck_assert(domain_event);
    stop(daemon);
}
END_TEST

START_TEST(a_failure_is_tried_again_with_the_same_id) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 500, nullptr, 0);
    queue(conn, webhook(conn, "w", receiver, ", \"retry\": [300, 3600000, 300]"), 1);
    start(plain);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where attempts = 2");
    // The first wait is over, and the second is an hour, give or take a fifth.
    ck_assert_str_eq(
        sql_text(conn, "select min(started_at) + interval '0.2 s' < max(started_at) from rowbell.attempts"), "t");
    ck_assert_str_eq(sql_text(conn, "select run_at - max(started_at) between interval '47 min' and interval '73 min' "
                                    "from rowbell.jobs_waiting, rowbell.attempts group by run_at"),
                     "t");
    receiver_answer(receiver, 200, nullptr, 0);
    sql_run(conn, "select rowbell.retry_job('w', event_seq) from rowbell.jobs_waiting");
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'delivered'");
    ck_assert_int_eq(distinct_ids(receiver), 1);
    ck_assert_str_eq(sql_text(conn, "select string_agg(class || attempt, ' ' order by attempt) from rowbell.attempts"),
                     "http_5xx1 http_5xx2 delivered3");
    ck_assert_int_eq(sql_int(conn, "select (select count(*) from rowbell.jobs) + count(*) from rowbell.jobs_waiting"),
                     0);
    ck_assert_str_eq(sql_text(conn, "select failing_since is null and last_failure_at is not null from "
                                    "rowbell.subscription_state"),
                     "t");
}
END_TEST

static const int passing_statuses[] = {404, 302, 400, 401, 413};

START_TEST(a_3xx_or_4xx_is_tried_again) { // G4: a proxy answers so while its service is down
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, passing_statuses[_i], nullptr, 0);
    queue(conn, webhook(conn, "w", receiver, ", \"retry\": [20, 3600000]"), 1);
    start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'waiting' and attempts = 2");
    receiver_answer(receiver, 200, nullptr, 0);
    sql_run(conn, "select rowbell.retry_job('w', event_seq) from rowbell.jobs_waiting");
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'delivered'");
}
END_TEST

START_TEST(what_only_a_customer_can_mend_is_a_detail_in_the_log) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 400, nullptr, 0);
    int rejecting = webhook(conn, "rejecting", receiver, ", \"signature\": \"body\"" REJECTS_400);
    int own = webhook(conn, "own", receiver, REJECTS_400), unusable = webhook(conn, "unusable", receiver, "");
    // The host must mend the settings. The customer has chosen the blank in its secret.
    sql_run(conn, "update rowbell.subscriptions set customer = 'acme', secrets = '{\"plain:blank \"}' "
                  "where name in ('rejecting', 'unusable');"
                  "update rowbell.subscriptions set settings = settings || '{\"url\": \"none\", \"retry\": [1]}' "
                  "where name = 'unusable'");
    const struct {
        int id;
        const char *level;
    } lines[] = {{rejecting, "debug"}, {own, "error"}, {unusable, "error"}};
    struct daemon *daemon =
        start(WITH("--allow-egress", "127.0.0.1", "--allow-customer-egress", "127.0.0.1", "--log-level", "debug"));
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        char line[200];
        snprintf(line, sizeof line,
                 "level=%s event=job_poisoned process=rowbell-dispatcher lane=webhook subscription_id=%d ",
                 lines[i].level, lines[i].id);
        queue(conn, lines[i].id, 1);
        daemon_wait_log(daemon, line, WAIT_MS);
    }
    daemon_wait_log(daemon, "level=debug event=secret_has_blanks", WAIT_MS);
}
END_TEST

START_TEST(the_last_failure_poisons) { // G4: never silently
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 503, nullptr, 0);
    int subscription = webhook(conn, "w", receiver, ", \"retry\": [20, 20]");
    queue(conn, subscription, 3);
    struct daemon *daemon = start(plain);
    sql_wait(conn, WAIT_MS, "select count(*) = 3 from rowbell.jobs_waiting where state = 'poisoned'");
    daemon_wait_log(daemon, "job_poisoned", WAIT_MS);
    ck_assert_int_eq(attempts(conn, "http_5xx"), 9);
    ck_assert_int_eq(receiver_count(receiver), 9);
    ck_assert_str_eq(sql_text(conn, "select string_agg(distinct last_class || attempts, '') from rowbell.jobs_waiting"),
                     "http_5xx3");
    // A requeue restarts the schedule, and its notification is enough.
    receiver_answer(receiver, 200, nullptr, 0);
    sql_run(conn, "select rowbell.requeue_jobs()");
    sql_wait(conn, WAIT_MS, "select count(*) = 3 from rowbell.attempts where class = 'delivered'");
    sql_wait(conn, WAIT_MS, "select count(*) = 0 from rowbell.jobs_waiting");
}
END_TEST

START_TEST(a_status_rule_poisons_at_once_and_410_disables) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 400, nullptr, 0);
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 1" REJECTS_400);
    queue(conn, subscription, 1);
    start(plain);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned'");
    receiver_answer(receiver, 410, nullptr, 0);
    queue(conn, subscription, 5);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.subscriptions where name = 'w' and state = 'disabled'");
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_ge(sql_int(conn, "select count(*) from rowbell.jobs_waiting where state = 'held'"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 6);
}
END_TEST

START_TEST(a_resend_never_reuses_a_number_nor_uses_up_a_retry) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 500, nullptr, 0);
    queue(conn, webhook(conn, "w", receiver, ", \"retry\": [20, 20]"), 1);
    start(webhook_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned' and attempts = 3");
    sql_run(conn, "select rowbell.requeue_jobs()");
    // The manual one, then the whole schedule again.
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned' and attempts = 7");
    ck_assert_str_eq(sql_text(conn, "select string_agg(attempt || case when manual then 'm' else '' end, ' ' order by "
                                    "attempt) from rowbell.attempts"),
                     "1 2 3 4m 5 6 7");
    ck_assert_int_eq(distinct_ids(receiver), 1);
}
END_TEST

START_TEST(a_bad_subscription_poisons_only_its_own) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int bad = webhook(conn, "bad", receiver, ""), good = webhook(conn, "good", receiver, "");
    sql_run(conn, "update rowbell.subscriptions set settings = '{\"retry\": \"soon\"}' where name = 'bad'");
    queue(conn, bad, 2);
    queue(conn, good, 2);
    start(webhook_only);
    receiver_wait(receiver, 2, WAIT_MS);
    sql_wait(conn, WAIT_MS,
             "select count(*) = 2 from rowbell.jobs_waiting where state = 'poisoned' and last_class = "
             "'rejected'");
    ck_assert_str_eq(sql_text(conn, "select last_error like '%retry%' from rowbell.subscription_state h join "
                                    "rowbell.subscriptions s on s.id = h.subscription_id where s.name = 'bad'"),
                     "t");
}
END_TEST

START_TEST(alerts_are_events_that_never_alert_about_themselves) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start(), *alarm = receiver_start();
    receiver_answer(receiver, 400, nullptr, 0);
    receiver_answer(alarm, 400, nullptr, 0); // the alert's endpoint also refuses
    char sql[500];
    snprintf(
        sql, sizeof sql,
        "select rowbell.add_webhook('alarm', '%s/alarm', '{rowbell.job.poisoned,rowbell.subscription.disabled}', null, "
        "'{\"allow_http\": true" REJECTS_400 "}')",
        receiver_url(alarm));
    sql_run(conn, sql);
    int subscription = webhook(conn, "w", receiver, REJECTS_400);
    queue(conn, subscription, 3);
    start(webhook_only);
    daemon_start("rowbell-relay", (const char *const[]){nullptr});
    sql_wait(conn, WAIT_MS,
             "select count(*) = 3 from rowbell.jobs_waiting w join rowbell.subscriptions s on s.id = "
             "w.subscription_id where s.name = 'w' and w.state = 'poisoned'");
    receiver_wait(alarm, 1, WAIT_MS);
    struct received got = receiver_get(alarm, 0);
    ck_assert_ptr_nonnull(strstr(got.body, "\"type\":\"rowbell.job.poisoned\""));
    ck_assert_ptr_nonnull(strstr(got.body, "\"subscription\": \"w\""));
    receiver_answer(receiver, 410, nullptr, 0);
    queue(conn, subscription, 1);
    sql_wait(conn, WAIT_MS,
             "select count(*) > 0 from rowbell.events e join rowbell.event_types t on t.id = e.type_id where "
             "t.type = 'rowbell.subscription.disabled'");
    // The alarm's own jobs are poisoned, and nothing was said about it.
    sql_wait(conn, WAIT_MS,
             "select count(*) >= 2 from rowbell.jobs_waiting w join rowbell.subscriptions s on s.id = "
             "w.subscription_id where s.name = 'alarm' and w.state = 'poisoned'");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where data ->> 'subscription' = 'alarm'"), 0);
}
END_TEST

void outcomes_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "outcomes", 60);
    tcase_add_test(tcase, jobs_are_delivered_and_recorded);
    tcase_add_test(tcase, a_failure_is_tried_again_with_the_same_id);
    tcase_add_loop_test(tcase, a_3xx_or_4xx_is_tried_again, 0, 1);
    add_long_loop_test(tcase, a_3xx_or_4xx_is_tried_again, 1, sizeof passing_statuses / sizeof *passing_statuses);
    tcase_add_test(tcase, the_last_failure_poisons);
    add_long_test(tcase, what_only_a_customer_can_mend_is_a_detail_in_the_log);
    tcase_add_test(tcase, a_status_rule_poisons_at_once_and_410_disables);
    add_long_test(tcase, a_resend_never_reuses_a_number_nor_uses_up_a_retry);
    tcase_add_test(tcase, a_bad_subscription_poisons_only_its_own);
    tcase_add_test(tcase, alerts_are_events_that_never_alert_about_themselves);
}
