// The size of batches, and what a webhook with batches may take of its lane (G7).
#include "dispatcher/lane/queue.h"
#include "tests/support/fixture.h"

constexpr int SLOTS = 256;
constexpr int QUEUES = 40;
constexpr int NOW_MS = 1000;

START_TEST(a_batch_is_filled_to_its_last_byte) {
    struct batcher batcher = {0};
    batcher_set(&batcher, 10, 1024);
    batcher_begin_claim(&batcher, 3);
    ck_assert_int_eq(batcher_place(&batcher, 1000), BATCH_OPENS);
    ck_assert_int_eq(batcher_place(&batcher, 21), BATCH_JOINS); // with two brackets and a comma
    ck_assert_int_eq(batcher_place(&batcher, 1000), BATCH_OPENS);
    ck_assert_int_eq(batcher_place(&batcher, 22), BATCH_OPENS);
    ck_assert_int_eq(batcher_place(&batcher, 5000), BATCH_FULL);
    ck_assert_int_eq(batcher_expected_jobs(&batcher), 1);
}
END_TEST

START_TEST(earlier_deliveries_do_not_undo_a_split) {
    struct batcher batcher = {0};
    batcher_set(&batcher, 100, 1024);
    batcher_begin_claim(&batcher, 16);
    batcher_halve(&batcher, 100);
    for (int i = 0; i < 15; i++) {
        batcher_delivered(&batcher, batcher.claim_epoch);
    }
    ck_assert_int_eq(batcher_expected_jobs(&batcher), 50);
    for (int i = 0; i < 4; i++) {
        batcher_begin_claim(&batcher, 1);
        batcher_delivered(&batcher, batcher.claim_epoch);
        ck_assert_int_eq(batcher_expected_jobs(&batcher), i == 0 ? 50 : 100);
    }
}
END_TEST

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    return true;
}

static void forget(void *arg, struct subscription *subscription) {
}

static size_t measure(void *arg, const struct delivery *delivery) {
    return 100;
}

static const struct sink sink = {.prepare = prepare, .forget = forget, .measure = measure};

static struct queue *add(struct queue_table *table, int id, const char *settings) {
    struct subscription_change change = {
        .id = id, .name = "w", .version = "1", .state = "active", .settings = settings, .secrets = "[]"};
    queue_table_apply(table, &change, NOW_MS);
    return queue_find(table, id);
}

// The jobs that the next round asks for, if every queue has a backlog.
static int jobs_asked(struct queue_table *table) {
    QUEUE_FOREACH (table, queue) {
        queue_claim_found(queue, 1);
        queue_wake(queue, 0);
    }
    struct job_claim claims[QUEUES];
    size_t count = queue_table_choose(table, ALL_SHARDS, SLOTS, SLOTS / 2, NOW_MS, claims, QUEUES);
    int jobs = 0;
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_gt(claims[i].slots, 0);
        jobs += claims[i].slots;
    }
    return jobs;
}

START_TEST(many_webhooks_with_batches_make_no_longer_round) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    for (int id = 1; id <= QUEUES; id++) {
        add(&table, id, "{\"batch_size\": 1000, \"max_in_flight\": 64}");
    }
    ck_assert_int_eq(jobs_asked(&table), 1000);
    queue_table_close(&table);
}
END_TEST

START_TEST(jobs_and_bytes_in_flight_are_bounded) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    struct queue *queue = add(&table, 1, "{\"batch_size\": 100, \"max_in_flight\": 64}");
    queue->sharing = 1750;
    ck_assert_int_eq(jobs_asked(&table), 200);
    queue->bytes = 8 << 20;
    ck_assert_int_eq(jobs_asked(&table), 0);
    add(&table, 2, "{}");
    ck_assert_int_eq(jobs_asked(&table), SUBSCRIPTION_MAX_IN_FLIGHT);
    queue_table_close(&table);
}
END_TEST

START_TEST(a_probe_has_one_job) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "{\"batch_size\": 100}")->health.state = HEALTH_FAILING;
    ck_assert_int_eq(jobs_asked(&table), 1);
    queue_table_close(&table);
}
END_TEST

// Returns how many of these answers the receiver gives before it is only probed.
static int faults_until_probing(struct health *health, int status) {
    const struct attempt_outcome fault = {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX, .status = status};
    int faults = 0;
    for (; health->state == HEALTH_WELL && faults < 100; faults++) {
        health_learn(health, &fault, 1, NOW_MS, 0);
        health_split(health);
    }
    return faults;
}

START_TEST(only_a_delivery_after_a_split_excuses_faults) {
    const struct attempt_outcome delivery = {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED, .status = 200};
    struct health health;
    health_init(&health, 16, false, NOW_MS);
    for (int outage = 0; outage < 2; outage++) {
        ck_assert_int_eq(faults_until_probing(&health, 500), HEALTH_FAULTS);
        health_learn(&health, &delivery, 1, NOW_MS, 0); // the probe
        health_learn(&health, &delivery, 1, NOW_MS, 0);
    }
    health_split(&health);
    health_learn(&health, &delivery, 1, NOW_MS, 0);
    struct health same = health;
    ck_assert_int_eq(faults_until_probing(&health, 500), HEALTH_FAULTS + HEALTH_EXCUSES);
    ck_assert_int_eq(faults_until_probing(&same, 503), HEALTH_FAULTS);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "batches", 10);
    tcase_add_test(tcase, a_batch_is_filled_to_its_last_byte);
    tcase_add_test(tcase, earlier_deliveries_do_not_undo_a_split);
    tcase_add_test(tcase, many_webhooks_with_batches_make_no_longer_round);
    tcase_add_test(tcase, jobs_and_bytes_in_flight_are_bounded);
    tcase_add_test(tcase, a_probe_has_one_job);
    tcase_add_test(tcase, only_a_delivery_after_a_split_excuses_faults);
}

int main(void) {
    return suite_main("batches", add_tests);
}
