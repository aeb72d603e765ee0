// NOTIFY rowbell_jobs, which anybody may send: followed at a pace, and none is lost (G7).
#include "dispatcher/store/job_hints.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <stdio.h>
#include <string.h>

static uv_loop_t loop;
static struct job_hints hints;
static int narrow, wide, wide_sse;  // how often what was followed
static int64_t lowest[SHARD_COUNT]; // that was said of webhook shards

// The clock that job_hints reads (--wrap in meson.build).
static uint64_t now_ms = 1000000;
uint64_t __wrap_clock_ms(void);
uint64_t __wrap_clock_ms(void) {
    return now_ms;
}

static void follow(void *arg, const char *lane, uint64_t shards, int64_t seq) {
    bool sse = strcmp(lane, "sse") == 0;
    if (shards == UINT64_MAX) {
        *(sse ? &wide_sse : &wide) += 1;
        ck_assert_int_eq(seq, 0);
        return;
    }
    narrow++;
    for (int shard = 0; shard < SHARD_COUNT && !sse; shard++) {
        if (shards & shard_bit(shard)) {
            lowest[shard] = seq;
        }
    }
}

static int64_t named_lowest[200]; // by subscription
static void follow_named(void *arg, int subscription_id, int64_t seq) {
    named_lowest[subscription_id] = seq;
}

static int requeues[JOB_HINTS_REQUEUED_MOST + 1];
static void requeue(void *arg, int subscription_id) {
    requeues[subscription_id]++;
}

static void start(void) {
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    job_hints_init(&hints, &loop, "webhook", follow, follow_named, requeue, nullptr);
}

static void on_closed(void *arg) {
    *(bool *)arg = true;
}

static void stop(void) {
    bool closed = false;
    struct closing *closing = closing_begin(nullptr, nullptr, on_closed, &closed);
    job_hints_close(&hints, closing);
    closing_done(closing);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert(closed);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}

// The clock goes on; what is due then is followed.
static void pass(uint64_t ms) {
    now_ms += ms;
    uv_run(&loop, UV_RUN_ONCE);
}

static int storm(const char *payload, int count) {
    int before = narrow + wide;
    for (int i = 0; i < count; i++) {
        job_hints_take(&hints, payload);
    }
    return narrow + wide - before;
}

START_TEST(hints_have_a_pace_and_the_lowest_of_them_counts) {
    start();
    ck_assert_int_eq(storm("webhook 1 10", 1), 1);
    ck_assert_int_eq(lowest[1], 10);
    ck_assert_int_eq(storm("webhook 1 10", 1000), 100);
    job_hints_take(&hints, "webhook 3 50 webhook 4 5");
    job_hints_take(&hints, "webhook 3 20 sse 3 1");
    job_hints_take(&hints, "webhook 3 70");
    ck_assert_int_eq(lowest[3], 0); // not yet
    pass(5);
    ck_assert_int_eq(lowest[3], 20);
    ck_assert_int_eq(lowest[4], 5);
    job_hints_take(&hints, "webhook 3 80"); // what was followed is not said again
    pass(10);
    ck_assert_int_eq(lowest[3], 80);
    ck_assert_int_eq(wide + wide_sse, 0);
    stop();
}
END_TEST

START_TEST(the_hints_of_a_relay_never_wait) {
    start();
    for (int seq = 1; seq < 1000; seq++, now_ms += 5) {
        char payload[32];
        snprintf(payload, sizeof payload, "webhook 1 %d", seq);
        job_hints_take(&hints, "sse 1 1"); // each kind has its own
        job_hints_take(&hints, payload);
        ck_assert_int_eq(lowest[1], seq);
    }
    stop();
}
END_TEST

START_TEST(what_cannot_be_read_wakes_everything_now_and_then) {
    static const char *const unread[] = {"requeue", "webhook 64 1", "webhook -1 1", "webhook x",
                                         "webhook 3 1 webhook 64 1"};
    start();
    for (size_t i = 0; i < sizeof unread / sizeof *unread; i++) {
        int before = wide;
        job_hints_take(&hints, unread[i]);
        ck_assert_msg(wide == before + 1, "%s", unread[i]);
        ck_assert_int_eq(wide_sse, wide); // the stream's lane, too
    }
    ck_assert_int_eq(lowest[3], 1);
    int before = wide;
    ck_assert_int_eq(storm("junk", 1000), 5 + 1); // the rest of ten, and one that has begun
    ck_assert_int_eq(storm("webhook 5 9", 1), 1); // which hides no others
    ck_assert_int_eq(lowest[5], 9);
    pass(1000);
    ck_assert_int_eq(wide, before + 7); // one a second, for all that came
    stop();
}
END_TEST

START_TEST(a_hint_with_subscriptions_wakes_no_shard) {
    start();
    ck_assert_int_eq(storm("webhook 3 50 webhook 4 5 /67,1,68,131", 1), 0);
    ck_assert(named_lowest[67] == 50 && named_lowest[131] == 50 && named_lowest[68] == 5 && named_lowest[1] == 0);
    static const char *const for_shards[] = {"sse 1 7 /1", "webhook 3 7 /", "webhook 3 7 /68", "webhook 3 7 /67,x",
                                             "webhook 3 7 /99999999999999999999"};
    for (size_t i = 0; i < sizeof for_shards / sizeof *for_shards; i++) {
        ck_assert_msg(storm(for_shards[i], 1) == 1, "%s", for_shards[i]);
    }
    storm("webhook 3 9 /67", 2 * JOB_HINTS_NAMED_MOST);
    storm("webhook 5 9 /69", 1); // a storm hides no other hint
    pass(10);
    ck_assert(lowest[5] == 9 && wide == 0);
    stop();
}
END_TEST

START_TEST(a_requeue_names_its_subscription) {
    start();
    storm("requeue 7", 1000);
    storm("requeue 8", 1);
    ck_assert(requeues[7] == 11 && requeues[8] == 0);
    pass(1000);
    ck_assert(requeues[7] == 12 && requeues[8] == 1 && wide == 0);
    for (int id = 0; id <= JOB_HINTS_REQUEUED_MOST; id++) {
        char payload[32];
        snprintf(payload, sizeof payload, "requeue %d", id);
        job_hints_take(&hints, payload);
    }
    pass(1000);
    ck_assert_int_eq(wide, 1);
    stop();
}
END_TEST

START_TEST(nothing_is_followed_after_the_end) {
    start();
    storm("webhook 1 10", 1000);
    int before = narrow;
    now_ms += 1000;
    stop();
    ck_assert_int_eq(narrow, before);
}
END_TEST

static bool serves_webhooks(void *arg, const char *lane, int shard) {
    return strcmp(lane, "webhook") == 0 && shard != 9;
}

START_TEST(a_hint_is_served_only_if_all_its_shards_are) {
    ck_assert(job_hints_are_served("webhook 3 50 webhook 4 5 /67,68", serves_webhooks, nullptr));
    static const char *const others[] = {"",           "requeue 7",     "webhook 3 5 webhook 9 5",
                                         "worker 3 5", "webhook 999 5", "webhook -1 5"};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        ck_assert_msg(!job_hints_are_served(others[i], serves_webhooks, nullptr), "%s", others[i]);
    }
}
END_TEST

void add_job_hints_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "job_hints", 20);
    tcase_add_test(tcase, hints_have_a_pace_and_the_lowest_of_them_counts);
    tcase_add_test(tcase, the_hints_of_a_relay_never_wait);
    tcase_add_test(tcase, what_cannot_be_read_wakes_everything_now_and_then);
    tcase_add_test(tcase, a_hint_with_subscriptions_wakes_no_shard);
    tcase_add_test(tcase, a_requeue_names_its_subscription);
    tcase_add_test(tcase, a_hint_is_served_only_if_all_its_shards_are);
    tcase_add_test(tcase, nothing_is_followed_after_the_end);
}
