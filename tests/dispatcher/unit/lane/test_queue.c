// Slots and turns (G7): no subscription gets more than it may, each gets some.
#include "dispatcher/lane/queue.h"
#include "dispatcher/lane/shard.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <stdio.h>
#include <string.h>

static int prepared, forgotten;
static const struct scan_cost cheap = {.newest = 1000};

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    prepared++;
    return true;
}
static void forget(void *arg, struct subscription *subscription) {
    forgotten++;
}
static const struct sink sink = {.prepare = prepare, .forget = forget};

static struct subscription_change change(int id, const char *state, const char *settings) {
    return (struct subscription_change){.id = id,
                                        .name = "w",
                                        .kind = "webhook",
                                        .state = state,
                                        .settings = settings,
                                        .secrets = "[\"plain:a\", \"plain:b\"]",
                                        .version = "1",
                                        .failing_ms = -1,
                                        .idle_ms = -1};
}

static void add(struct queue_table *table, int id, const char *state, const char *settings) {
    struct subscription_change one = change(id, state, settings);
    queue_table_apply(table, &one, 1000);
    queue_find(table, id)->use.held_s = 0.001; // it has answered before
}

static int count_awake(const struct queue_table *table) {
    int count = 0;
    QUEUE_FOREACH_AWAKE (table, queue) {
        count++;
    }
    return count;
}

START_TEST(loops_visit_only_queues_with_work) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    for (int id = 1; id <= 1000; id++) {
        add(&table, id, "active", "{}");
        queue_find(&table, id)->may_have_jobs = queue_find(&table, id)->may_have_held = false;
    }
    queue_wake(queue_find(&table, 7), 0);
    queue_pause(queue_find(&table, 7), 30000);
    queue_table_settle(&table, ALL_SHARDS, 1000);
    queue_wake(queue_find(&table, 7), 0);
    ck_assert_int_eq(count_awake(&table), 0);
    queue_table_settle(&table, ALL_SHARDS, 30000 - QUEUE_SETTLE_MS);
    ck_assert_int_eq(count_awake(&table), 1);
    ck_assert_uint_eq(queue_table_next_ms(&table, ALL_SHARDS, 29000), 30000);
    for (int turn = 1; turn <= 10; turn++) {
        queue_table_wake_some(&table, ALL_SHARDS, 100);
        ck_assert_int_eq(count_awake(&table), 100 * turn);
    }
    queue_table_close(&table);
}
END_TEST

START_TEST(slots_are_shared_and_turns_are_taken) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    for (int id = 1; id <= 10; id++) {
        add(&table, id, "active", "{}");
    }
    struct job_claim claims[20];
    int turns[11] = {0};
    // Four slots for ten queues with jobs: in five rounds each has had two.
    for (int round = 0; round < 5; round++) {
        size_t count = queue_table_choose(&table, UINT64_MAX, 1000, 4, 1000, claims, 20);
        ck_assert_uint_eq(count, 4);
        for (size_t i = 0; i < count; i++) {
            ck_assert_int_eq(claims[i].slots, 1);
            turns[claims[i].subscription_id]++;
        }
        queue_table_wake(&table, UINT64_MAX, INT64_MAX);
    }
    for (int id = 1; id <= 10; id++) {
        ck_assert_int_eq(turns[id], 2);
    }
    // With plenty of slots, no queue exceeds max_in_flight.
    size_t count = queue_table_choose(&table, UINT64_MAX, 1000, 1000, 1000, claims, 20);
    ck_assert_uint_eq(count, 10);
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_eq(claims[i].slots, SUBSCRIPTION_MAX_IN_FLIGHT);
    }
    // A chosen queue is not chosen again until it is woken.
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 1000, 1000, 1000, claims, 20), 0);
    ck_assert(!queue_table_has_work(&table, UINT64_MAX, 1000));
    queue_table_wake(&table, shard_bit(3), INT64_MAX);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 1000, 1000, 1000, claims, 20), 1);
    ck_assert_int_eq(claims[0].subscription_id, 3);
    queue_table_close(&table);
}
END_TEST

// One that never answered may have its whole concurrency; many of them together leave room.
START_TEST(endpoints_that_never_answered_leave_a_quarter_free) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    queue_find(&table, 1)->use = (struct slot_use){0};
    struct job_claim claims[20];
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 100, 100, 1000, claims, 2), 1);
    ck_assert_int_eq(claims[0].slots, SUBSCRIPTION_MAX_IN_FLIGHT);
    queue_find(&table, 1)->may_have_jobs = true;
    for (int id = 2; id <= 10; id++) {
        add(&table, id, "active", "{}");
        queue_find(&table, id)->use = (struct slot_use){0};
    }
    size_t count = queue_table_choose(&table, UINT64_MAX, 100, 100, 1000, claims, 20);
    ck_assert_uint_eq(count, 10);
    int slots = 0;
    for (size_t i = 0; i < count; i++) {
        ck_assert_int_le(claims[i].slots, 8);
        slots += claims[i].slots;
    }
    ck_assert_int_eq(slots, 75);
    queue_table_close(&table);
}
END_TEST

START_TEST(who_may_not_be_sent_to_gets_no_slot) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "paused", "{}");
    add(&table, 2, "disabled", "{}");
    struct subscription_change quiet = change(3, "active", "{}");
    quiet.pause_ms = 500;
    queue_table_apply(&table, &quiet, 1000);
    add(&table, 4, "active", "{}");
    queue_find(&table, 4)->foreign_leases = SUBSCRIPTION_MAX_IN_FLIGHT;
    add(&table, 5, "active", "{\"max_in_flight\": 2}");
    struct job_claim claims[9];
    ck_assert_uint_eq(queue_table_choose(&table, ~shard_bit(5), 100, 100, 1000, claims, 9), 0);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 100, 0, 1000, claims, 9), 0);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 100, 100, 1000, claims, 9), 1);
    ck_assert_int_eq(claims[0].subscription_id, 5);
    ck_assert_int_eq(claims[0].slots, 2);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 100, 100, 1501, claims, 9), 1);
    ck_assert_int_eq(claims[0].subscription_id, 3);
    queue_table_close(&table);
}
END_TEST

START_TEST(a_change_keeps_the_old_version_for_its_sends) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    prepared = forgotten = 0;
    add(&table, 1, "active", "{}");
    struct queue *queue = queue_find(&table, 1);
    struct subscription_version *old = queue_take_slot(queue, 5, 1000);
    add(&table, 1, "active", "{\"max_in_flight\": 3}");
    ck_assert_int_eq(forgotten, 0);
    ck_assert_str_eq(old->subscription.settings, "{}");
    ck_assert_int_eq(old->subscription.secret_count, 2);
    ck_assert_str_eq(old->subscription.secrets[1], "plain:b");
    ck_assert_int_eq(queue->version->max_in_flight, 3);
    // Removed while a send is in flight: gone for everybody, freed with its last job.
    queue_table_apply(&table, &(struct subscription_change){.id = 1}, 1000);
    ck_assert_ptr_null(queue_find(&table, 1));
    ck_assert_ptr_nonnull(table.by_id);
    queue_return_slot(queue, old, 5, 1000, 1000);
    ck_assert_ptr_null(table.by_id);
    ck_assert_int_eq(prepared, 2);
    ck_assert_int_eq(forgotten, 2);
    queue_table_close(&table);
}
END_TEST

START_TEST(bad_settings_are_a_fault_of_that_subscription) {
    static const char *const bad[] = {"{\"max_in_flight\": 0}", "{\"max_in_flight\": \"9\"}",
                                      "{\"max_in_flight\": 1001}", "{\"retry\": 5}"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct queue_table table;
        queue_table_init(&table, &sink);
        prepared = forgotten = 0;
        add(&table, 1, "active", bad[i]);
        ck_assert(!queue_find(&table, 1)->version->prepared);
        ck_assert_int_eq(queue_find(&table, 1)->version->fault.code, ERROR_USAGE);
        queue_table_close(&table);
        ck_assert_int_eq(prepared, 0);
        ck_assert_int_eq(forgotten, 0);
    }
}
END_TEST

// ---- What attempts say

static const struct attempt_outcome
    delivered = {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED, .status = 200, .total_ms = 10},
    refused = {.verdict = VERDICT_RETRY, .class = CLASS_CONNECT, .total_ms = 1},
    overloaded = {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX, .status = 503, .total_ms = 50},
    broken = {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX, .status = 500};

static int slots(struct queue_table *table, uint64_t now_ms) {
    struct job_claim claims[4];
    queue_table_wake(table, UINT64_MAX, INT64_MAX);
    size_t count = queue_table_choose(table, UINT64_MAX, 1000, 1000, now_ms, claims, 4);
    return count ? claims[0].slots : 0;
}

// Starts several attempts together and ends them with this outcome, all at the current time.
static void ends(struct queue_table *table, int count, const struct attempt_outcome *outcome, uint64_t now_ms) {
    struct queue *queue = queue_find(table, 1);
    struct subscription_version *version[128];
    for (int i = 0; i < count; i++) {
        version[i] = queue_take_slot(queue, 5, now_ms);
    }
    for (int i = 0; i < count; i++) {
        queue_learn(queue, outcome, now_ms, 0.5);
        queue_return_slot(queue, version[i], 5, now_ms, now_ms);
    }
}

START_TEST(a_failing_endpoint_is_probed_and_returns_slowly) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    uint64_t now = 1000;
    ends(&table, HEALTH_FAULTS - 1, &broken, now);
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_MAX_IN_FLIGHT); // a 500 may be about the job
    ends(&table, 12, &broken, now); // those that were in flight with the fifth are no probes
    // One probe at a time: 500 ms, 1 s, 2 s ... 30 s apart.
    uint64_t wait_ms = HEALTH_PROBE_FIRST_MS;
    for (int i = 0; i < 10; i++) {
        ck_assert_int_eq(slots(&table, now + wait_ms - 1), 0);
        ck_assert_uint_eq(queue_table_next_ms(&table, UINT64_MAX, now), now + wait_ms);
        now += wait_ms;
        ck_assert_int_eq(slots(&table, now), 1);
        struct subscription_version *probe = queue_take_slot(queue_find(&table, 1), 5, now);
        queue_claim_found(queue_find(&table, 1), 1);
        queue_claim_answered(queue_find(&table, 1), &cheap, now, now);
        ck_assert_int_eq(slots(&table, now), 0); // while it runs there is no other
        queue_learn(queue_find(&table, 1), &refused, now, 0.5);
        queue_return_slot(queue_find(&table, 1), probe, 5, now, now);
        wait_ms = wait_ms * 2 < HEALTH_PROBE_MOST_MS ? wait_ms * 2 : HEALTH_PROBE_MOST_MS;
    }
    // A person's requeue probes at once.
    health_probe_now(&queue_find(&table, 1)->health, now);
    ck_assert_int_eq(slots(&table, now), 1);
    ends(&table, 1, &delivered, now);
    ck_assert_int_eq(slots(&table, now), 1);
    // What piled up is spread: about ten in the first second, twice as many in the next.
    int sent[3] = {0};
    for (uint64_t ms = 0; ms < 3000; ms += 5) {
        int count = slots(&table, now + ms);
        struct queue *queue = queue_find(&table, 1);
        queue->found = queue->accepted = count;
        queue_claim_answered(queue, &cheap, now + ms, now + ms);
        ends(&table, count, &delivered, now + ms);
        sent[ms / 1000] += count;
    }
    ck_assert_int_le(sent[0], 12);
    ck_assert_int_ge(sent[0], 8);
    ck_assert_int_ge(sent[1], 18);
    ck_assert_int_le(sent[1], 22);
    ck_assert_int_ge(sent[2], 38);
    // A process that takes it over while it fails begins with a probe.
    struct subscription_change failing = change(1, "active", "{}");
    failing.failing_ms = 60000;
    queue_table_apply(&table, &failing, now);
    ck_assert_int_eq(slots(&table, now), 1);
    queue_table_close(&table);
}
END_TEST

START_TEST(a_late_answer_from_a_cold_start_hides_no_queue) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    struct attempt_outcome cold = delivered, queued = delivered;
    cold.total_ms = 5000;
    queued.total_ms = 3 * delivered.total_ms;
    uint64_t now = 1000;
    for (int i = 0; i < 100; i++) {
        now += 100;
        ends(&table, slots(&table, now), &delivered, now);
        ends(&table, i == 3, &cold, now);
    }
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_CONCURRENCY_MOST);
    for (int i = 0; i < 100 && slots(&table, now) > SUBSCRIPTION_MAX_IN_FLIGHT; i++) {
        ends(&table, 10, &queued, now += 100);
    }
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_MAX_IN_FLIGHT);
    queue_table_close(&table);
}
END_TEST

START_TEST(the_window_follows_the_receiver) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    uint64_t now = 1000;
    // Overload halves it, once for all that were in flight together.
    ends(&table, 3, &overloaded, now);
    ck_assert_int_eq(slots(&table, now), 8);
    ends(&table, 1, &delivered, now += 100);
    ends(&table, 1, &overloaded, now);
    ck_assert_int_eq(slots(&table, now), 4);
    // It grows by one each time that so many were delivered, up to 64 while answers are quick, and no further.
    for (int i = 0; i < 40; i++) {
        now += 100;
        ends(&table, slots(&table, now), &delivered, now);
    }
    int grown = slots(&table, now);
    ck_assert_int_gt(grown, 16);
    for (int i = 0; i < 400; i++) {
        now += 100;
        ends(&table, slots(&table, now), &delivered, now);
    }
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_CONCURRENCY_MOST);
    // Answers that became slow take back what was above 16. It is regained if fewer requests are no quicker.
    struct attempt_outcome slow = delivered;
    slow.total_ms = 100;
    int fewest = SUBSCRIPTION_CONCURRENCY_MOST;
    for (int i = 0; i < 200; i++) {
        now += 100;
        int count = slots(&table, now);
        fewest = count < fewest ? count : fewest;
        ends(&table, count, &slow, now);
    }
    ck_assert_int_eq(fewest, SUBSCRIPTION_MAX_IN_FLIGHT);
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_CONCURRENCY_MOST);
    // Overload halves all of it, and a receiver that is down keeps none.
    ends(&table, 1, &overloaded, now);
    ck_assert_int_eq(slots(&table, now), SUBSCRIPTION_CONCURRENCY_MOST / 2);
    ends(&table, HEALTH_FAULTS, &broken, now);
    ends(&table, 1, &delivered, now += HEALTH_PROBE_MOST_MS);
    ck_assert_int_eq(slots(&table, now + 60000), 1);
    // max_in_flight is where it begins and what it never passes.
    add(&table, 1, "active", "{\"max_in_flight\": 100}");
    ck_assert_int_eq(slots(&table, now), 100);
    for (int i = 0; i < 20; i++) {
        now += 100;
        ends(&table, slots(&table, now), &delivered, now);
    }
    ck_assert_int_eq(slots(&table, now), 100);
    queue_table_close(&table);
}
END_TEST

START_TEST(retry_after_silences_the_whole_endpoint) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    struct attempt_outcome later = overloaded;
    later.pause_endpoint = true;
    later.after_ms = 7000;
    ends(&table, 1, &later, 1000);
    ck_assert_int_eq(slots(&table, 7999), 0);
    ck_assert_uint_eq(queue_table_next_ms(&table, UINT64_MAX, 1000), 8000);
    ck_assert(!queue_table_has_work(&table, UINT64_MAX, 1000));
    // A shorter one does not end it, and an owner that takes over keeps it.
    later.after_ms = 10;
    ends(&table, 1, &later, 1100);
    ck_assert_int_eq(slots(&table, 7999), 0);
    ck_assert_int_gt(slots(&table, 8000), 0);
    struct subscription_change taken = change(1, "active", "{}");
    taken.pause_ms = 500;
    queue_table_apply(&table, &taken, 8000);
    ck_assert_int_eq(slots(&table, 8499), 0);
    queue_table_close(&table);
}
END_TEST

START_TEST(held_jobs_return_at_their_rate) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{\"resume_rate\": 5}");
    struct queue *queue = queue_find(&table, 1);
    ck_assert(queue->may_have_held);
    int went = 0;
    for (uint64_t now = 1000; now < 11000; now += 200) {
        int may = queue_may_release(queue, now, 500);
        went += may;
        queue_released(queue, may, may);
    }
    ck_assert_int_ge(went, 47);
    ck_assert_int_le(went, 50);
    // A long wait is not made up for.
    ck_assert_int_le(queue_may_release(queue, 100000, 500), 5);
    queue_released(queue, 5, 4);
    ck_assert(!queue->may_have_held);
    queue_table_close(&table);
}
END_TEST

START_TEST(held_are_found_by_shard) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    add(&table, 2, "paused", "{}");
    uint64_t first = shard_bit(shard_of(1)), second = shard_bit(shard_of(2));
    ck_assert(queue_table_has_held(&table, first | second));
    ck_assert(!queue_table_has_held(&table, second)); // while it is paused
    queue_released(queue_find(&table, 1), 5, 4);
    ck_assert(!queue_table_has_held(&table, first | second));
    queue_find(&table, 1)->may_have_held = true;
    ck_assert(!queue_table_has_held(&table, second));
    ck_assert(queue_table_has_held(&table, first)); // the other shard's question forgot nothing
    add(&table, 2, "active", "{}");
    ck_assert(queue_table_has_held(&table, second));
    queue_table_close(&table);
}
END_TEST

static unsigned wait_ms;

static unsigned wait_for_name(void *arg, const struct subscription *subscription) {
    return subscription->id == 1 ? wait_ms : 0;
}

// A silent name server: the look-up holds no slot, and others get theirs.
START_TEST(who_waits_for_a_name_holds_no_slot) {
    const struct sink waiting = {.prepare = prepare, .forget = forget, .wait_ms = wait_for_name};
    struct queue_table table;
    queue_table_init(&table, &waiting);
    add(&table, 1, "active", "{}");
    add(&table, 2, "active", "{}");
    struct job_claim claims[20];
    wait_ms = 50;
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 8, 8, 1000, claims, 20), 1);
    ck_assert_int_eq(claims[0].subscription_id, 2);
    ck_assert_uint_eq(queue_table_next_ms(&table, UINT64_MAX, 1000), 1050);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 8, 8, 1049, claims, 20), 0);
    wait_ms = 0; // known by now
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 8, 8, 1050, claims, 20), 1);
    ck_assert_int_eq(claims[0].subscription_id, 1);
    queue_table_close(&table);
}
END_TEST

START_TEST(an_ordered_claim_sees_the_jobs_in_flight) {
    for (int ordered = 0; ordered < 2; ordered++) {
        struct queue_table table;
        queue_table_init(&table, &sink);
        struct subscription_change row = change(1, "active", "{}");
        row.ordered = ordered;
        queue_table_apply(&table, &row, 1000);
        struct queue *queue = queue_find(&table, 1);
        ck_assert_int_gt(slots(&table, 1000), 0);
        queue_claim_found(queue, 10);
        queue_claim_answered(queue, &cheap, 1000, 1000);
        ck_assert_int_gt(slots(&table, 1001), 0);
        ck_assert_int_eq(queue->claim.lowest, ordered ? 1 : 11);
        queue_table_close(&table);
    }
}
END_TEST

START_TEST(a_job_that_was_left_gets_a_general_claim) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    struct queue *queue = queue_find(&table, 1);
    ck_assert(!queue_claim(queue, 1, 5, 5).simple);
    struct job_claim claim;
    queue_wake(queue, 0);
    ck_assert_uint_eq(queue_table_choose(&table, UINT64_MAX, 1000, 2, 1000, &claim, 1), 1);
    ck_assert(claim.simple);
    queue_claim_left(queue, 5);
    queue_claim_found(queue, 6);
    queue_claim_answered(queue, &cheap, 1000, 1000);
    ck_assert(queue->may_have_jobs);
    ck_assert_int_eq(queue->scan.from, 5);
    for (int i = 0; i < 20; i++) {
        ck_assert(!queue_claim(queue, 2, 5, INT64_MAX).simple);
        queue_claim_answered(queue, &cheap, 1000, 1000);
    }
    ck_assert(queue_claim(queue, 2, 5, INT64_MAX).simple);
    queue_table_close(&table);
}
END_TEST

static struct job_claim claim_and_answer(struct queue_table *table, int64_t entries, uint64_t now_ms) {
    struct job_claim claim;
    ck_assert_uint_eq(queue_table_choose(table, UINT64_MAX, 1000, 1000, now_ms, &claim, 1), 1);
    queue_claim_answered(table->by_id, &(struct scan_cost){entries, 1000, 0}, now_ms, now_ms);
    return claim;
}

START_TEST(jobs_below_the_base_are_claimed_in_steps_without_a_pause) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    add(&table, 1, "active", "{}");
    ck_assert_int_eq(claim_and_answer(&table, SCAN_ENTRIES + 1, 1000).lowest, 0);
    queue_wake(table.by_id, 0);
    for (int64_t next = 0; next <= 1000;) {
        struct job_claim step = claim_and_answer(&table, SCAN_ENTRIES, 1000);
        ck_assert_int_eq(step.lowest, next);
        next = step.highest + 1;
        ck_assert_int_eq(claim_and_answer(&table, 0, 1000).lowest, 1001);
    }
    ck_assert(!queue_table_has_work(&table, UINT64_MAX, 1000));
    queue_table_close(&table);
}
END_TEST

START_TEST(an_ordered_claim_takes_no_steps) {
    struct queue_table table;
    queue_table_init(&table, &sink);
    struct subscription_change row = change(1, "active", "{}");
    row.ordered = true;
    queue_table_apply(&table, &row, 1000);
    ck_assert_int_eq(claim_and_answer(&table, 1000000, 1000).lowest, 0);
    queue_wake(table.by_id, 0);
    struct job_claim claim = claim_and_answer(&table, 0, 100000);
    ck_assert(claim.lowest == 1 && claim.highest == INT64_MAX);
    ck_assert(!queue_table_has_work(&table, UINT64_MAX, 100000));
    queue_wake(table.by_id, 0);
    ck_assert_int_eq(claim_and_answer(&table, 0, 700000).lowest, 0);
    queue_table_close(&table);
}
END_TEST

START_TEST(a_slow_ordered_claim_pauses_and_is_then_claimed_alone) { // G7
    struct queue_table table;
    queue_table_init(&table, &sink);
    for (int id = 1; id <= 2; id++) {
        struct subscription_change row = change(id, "active", "{}");
        row.ordered = true;
        queue_table_apply(&table, &row, 1000);
    }
    struct job_claim claims[2];
    int served[3] = {0};
    // Each statement with subscription 1 takes a second.
    for (uint64_t now_ms = 1000; now_ms < 101000; now_ms += 100) {
        queue_table_wake(&table, UINT64_MAX, INT64_MAX);
        ck_assert(queue_table_has_work(&table, shard_bit(1), now_ms)); // so --once waits
        size_t count = queue_table_choose(&table, UINT64_MAX, 1000, 1000, now_ms, claims, 2);
        bool slow = count == 2 || (count == 1 && claims[0].subscription_id == 1);
        uint64_t began_ms = now_ms;
        now_ms += slow ? 1000 : 0;
        for (size_t i = 0; i < count; i++) {
            struct queue *queue = queue_find(&table, claims[i].subscription_id);
            served[queue->id]++;
            if (slow && _i == 1) {
                queue_claim_timed_out(queue, began_ms, now_ms);
            } else {
                queue_claim_answered(queue, &(struct scan_cost){slow ? 1000000 : 0, 1000000, 0}, began_ms, now_ms);
            }
        }
    }
    ck_assert_int_ge(served[1], 15);
    ck_assert_int_le(served[1], 22);
    ck_assert_int_ge(served[2], 500);
    queue_table_close(&table);
}
END_TEST

START_TEST(a_hot_subject_gets_slots_for_half_a_second) {
    static const struct sink broker = {.batch = 1000, .prepare = prepare, .forget = forget};
    struct queue_table table;
    queue_table_init(&table, &broker);
    struct subscription_change ordered = change(1, "active", "{}");
    ordered.ordered = true;
    queue_table_apply(&table, &ordered, 1000);
    struct queue *queue = queue_find(&table, 1);
    queue_subject_grew(queue, 200);
    ck_assert(queue_claim(queue, 1000, 0, INT64_MAX).simple);
    queue_subject_grew(queue, 201);
    ck_assert(!queue_claim(queue, 1000, 0, INT64_MAX).simple);

    static const struct {
        int ahead, waited_ms, depth;
    } waits[] = {{1, 400, 200}, {1, 9000, 4}, {3, 0, 200}, {20, 1000, 10}};
    for (size_t i = 0; i < sizeof waits / sizeof *waits; i++) {
        queue_subject_advanced(queue, waits[i].ahead, (uint64_t)waits[i].waited_ms);
        ck_assert_int_eq(queue_claim(queue, 1000, 0, INT64_MAX).depth, waits[i].depth);
    }
    ck_assert_int_eq(queue_subject_shrank(queue, 6), 1);
    ck_assert(!queue->may_have_jobs);
    ck_assert_int_eq(queue_subject_shrank(queue, 4), 2);
    ck_assert(queue->may_have_jobs);
    queue_table_close(&table);
}
END_TEST

void add_queue_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "queue", 10);
    tcase_add_test(tcase, an_ordered_claim_sees_the_jobs_in_flight);
    tcase_add_test(tcase, a_job_that_was_left_gets_a_general_claim);
    tcase_add_test(tcase, jobs_below_the_base_are_claimed_in_steps_without_a_pause);
    tcase_add_test(tcase, an_ordered_claim_takes_no_steps);
    tcase_add_loop_test(tcase, a_slow_ordered_claim_pauses_and_is_then_claimed_alone, 0, 2);
    tcase_add_test(tcase, slots_are_shared_and_turns_are_taken);
    tcase_add_test(tcase, loops_visit_only_queues_with_work);
    tcase_add_test(tcase, who_waits_for_a_name_holds_no_slot);
    tcase_add_test(tcase, endpoints_that_never_answered_leave_a_quarter_free);
    tcase_add_test(tcase, who_may_not_be_sent_to_gets_no_slot);
    tcase_add_test(tcase, a_change_keeps_the_old_version_for_its_sends);
    tcase_add_test(tcase, bad_settings_are_a_fault_of_that_subscription);
    tcase_add_test(tcase, a_failing_endpoint_is_probed_and_returns_slowly);
    tcase_add_test(tcase, a_late_answer_from_a_cold_start_hides_no_queue);
    tcase_add_test(tcase, the_window_follows_the_receiver);
    tcase_add_test(tcase, retry_after_silences_the_whole_endpoint);
    tcase_add_test(tcase, held_jobs_return_at_their_rate);
    tcase_add_test(tcase, a_hot_subject_gets_slots_for_half_a_second);
    tcase_add_test(tcase, held_are_found_by_shard);
}
