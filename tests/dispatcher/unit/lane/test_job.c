// What becomes of a job after an attempt: a table.
#include "dispatcher/lane/job.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <string.h>

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    return true;
}
static void forget(void *arg, struct subscription *subscription) {
}
static const struct sink sink = {.prepare = prepare, .forget = forget};

START_TEST(fates) {
#define throttled .verdict = VERDICT_RETRY, .class = CLASS_HTTP_4XX, .status = 429
    static const struct {
        int attempt, uncounted;
        struct attempt_outcome outcome;
        enum job_fate fate;
        const char *class;
        uint64_t delay_ms, pause_ms;
        bool throttled_long, uncounts;
    } cases[] = {
        {1,
         0,
         {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED},
         JOB_DELIVERED,
         "delivered",
         0,
         0,
         false,
         false},
        {1, 0, {.verdict = VERDICT_REJECTED, .class = CLASS_HTTP_4XX}, JOB_POISONED, "http_4xx", 0, 0, false, false},
        {1, 0, {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX}, JOB_WAITING, "http_5xx", 100, 0, false, false},
        {2, 0, {.verdict = VERDICT_RETRY, .class = CLASS_TIMEOUT}, JOB_WAITING, "timeout", 200, 0, false, false},
        {3, 0, {.verdict = VERDICT_RETRY, .class = CLASS_DNS}, JOB_POISONED, "dns", 0, 0, false, false},
        // Lost and manual attempts use up no step; a manual one is as the first.
        {3, 1, {.verdict = VERDICT_RETRY, .class = CLASS_DNS}, JOB_WAITING, "dns", 200, 0, false, false},
        {5, 5, {.verdict = VERDICT_RETRY, .class = CLASS_DNS}, JOB_WAITING, "dns", 100, 0, false, false},
        {1,
         0,
         {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_4XX, .after_ms = 5000},
         JOB_WAITING,
         "http_4xx",
         5000,
         0,
         false,
         false},
        {1,
         0,
         {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_4XX, .after_ms = 5000, .pause_endpoint = true},
         JOB_WAITING,
         "http_4xx",
         5000,
         5000,
         false,
         false},
        {1,
         0,
         {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_4XX, .disable_subscription = true},
         JOB_HELD,
         "http_4xx",
         0,
         0,
         false,
         false},
        // 429 with Retry-After uses up none, for so long and so often.
        {3, 0, {throttled, .after_ms = 700}, JOB_WAITING, "http_4xx", 700, 0, false, true},
        {3, 0, {throttled}, JOB_POISONED, "http_4xx", 0, 0, false, false},
        {3, 0, {throttled, .after_ms = 700}, JOB_POISONED, "http_4xx", 0, 0, true, false},
        {2, 0, {throttled, .after_ms = 700}, JOB_WAITING, "http_4xx", 700, 0, true, false},
        {10000, 0, {throttled, .after_ms = 700}, JOB_POISONED, "http_4xx", 0, 0, false, false},
    };
#undef throttled
    struct queue_table table;
    queue_table_init(&table, &sink);
    struct subscription_change change = {.id = 1,
                                         .name = "w",
                                         .kind = "webhook",
                                         .state = "active",
                                         .settings = "{\"retry\": [100, 200]}",
                                         .secrets = "[]",
                                         .version = "1",
                                         .failing_ms = -1,
                                         .idle_ms = -1};
    queue_table_apply(&table, &change, 0);
    struct queue *queue = queue_find(&table, 1);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct claimed_job claimed = {.subscription_id = 1,
                                      .event_seq = 9,
                                      .attempt = cases[i].attempt,
                                      .uncounted = cases[i].uncounted,
                                      .throttled_long = cases[i].throttled_long,
                                      .event_id = "id",
                                      .type = "posts.update",
                                      .occurred_at = "t",
                                      .data = "{}"};
        struct job_lists lists = {0};
        struct job *job = job_new(&lists, &claimed, 77);
        job->queue = queue;
        job_move(&lists, job, JOB_CLAIMED, 1000);
        ck_assert_str_eq(job->delivery.type, "posts.update");
        ck_assert_ptr_null(job->delivery.subject);
        ck_assert_int_eq(queue->in_flight, 1);
        struct attempt_outcome outcome = cases[i].outcome;
        outcome.error = "an error";
        job_decide(job, &outcome, 0.5);
        ck_assert_msg(job->end.fate == cases[i].fate, "case %zu: %d", i, job->end.fate);
        ck_assert_str_eq(attempt_class_name(job->end.outcome.class), cases[i].class);
        ck_assert_uint_eq(job->end.delay_ms, cases[i].delay_ms);
        ck_assert_uint_eq(job->end.pause_ms, cases[i].pause_ms);
        ck_assert_int_eq(job->end.uncounted, cases[i].uncounts);
        ck_assert_str_eq(job->end.outcome.error, "an error");
        ck_assert_int_eq(job->end.ref.token, 77);
        job_strip(job);
        ck_assert_ptr_null(job->end.outcome.error);
        job_move(&lists, job, JOB_FREED, 1000);
        ck_assert_int_eq(queue->in_flight, 0);
    }
    queue_table_close(&table);
}
END_TEST

void add_job_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "job", 10);
    tcase_add_test(tcase, fates);
}
