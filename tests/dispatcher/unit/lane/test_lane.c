// The lane, step by step, on the test's own clock: what it sends, keeps, gives back and sends again (G4).
#include "common/base/metrics.h"
#include "dispatcher/lane/lane.h"
#include "dispatcher/lane/queue.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int MOST = 64;
constexpr int LEASE_MS = 6000;
constexpr int DRAIN_MS = 15000;

static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
};

struct sent {
    int64_t seq;
    sink_done *done;
    void *arg;
};

static uint64_t now_ms = 1000000;

// Every random number that the lane draws (--wrap in meson.build).
static double chance = 0.5;
double __wrap_random_next(struct random *random);
double __wrap_random_next(struct random *random) {
    return chance;
}

// Both ports of the lane. The test answers rounds; settle() answers all other requests.
struct world {
    struct lane *lane;
    bool stale; // the answer to a round is handled long after it arrived
    bool asked[STORE_OPERATIONS];
    uint64_t shards; // that the lane wants to take
    bool reload;     // the lane does not know the subscription's version
    // The round in flight, copied.
    int64_t token;    // of its claims
    int claimed_lost; // of the jobs that its answer brings
    int64_t ends[MOST], end_tokens[MOST], returns[MOST], renewals[MOST], renewal_tokens[MOST];
    const char *end_texts[MOST];
    uint64_t end_delays[MOST];
    size_t end_count, return_count, renewal_count;
    int slots;
    struct sent sent[MOST];
    int sent_count;
    unsigned host_wait_ms;
    const char *settings;     // NULL: four slots
    uint64_t released;        // shards
    uint64_t pause_ms;        // in the subscription's row
    struct store_item others; // leases of another process; count 0: none
    int looks, cuts;          // at leases, of leases
    bool looks_time_out;
    bool is_empty, vacuum_is_behind; // what polls learn
    int finds;                       // of held jobs
    unsigned find_ms;                // that each takes
};

static void take_round(struct world *world, const struct job_round *round) {
    world->token = round->token;
    world->end_count = round->end_count;
    world->return_count = round->return_count;
    world->renewal_count = round->renewal_count;
    for (size_t i = 0; i < round->end_count; i++) {
        world->ends[i] = round->ends[i]->ref.event_seq;
        world->end_tokens[i] = round->ends[i]->ref.token;
        world->end_texts[i] = round->ends[i]->outcome.error;
        world->end_delays[i] = round->ends[i]->delay_ms;
    }
    for (size_t i = 0; i < round->return_count; i++) {
        world->returns[i] = round->returns[i].event_seq;
    }
    for (size_t i = 0; i < round->renewal_count; i++) {
        world->renewals[i] = round->renewals[i].event_seq;
        world->renewal_tokens[i] = round->renewals[i].token;
    }
    world->slots = round->claim_count ? round->claims[0].slots : 0;
}

static void take_request(void *arg, const struct store_request *request) {
    struct world *world = arg;
    ck_assert(!world->asked[request->operation]);
    ck_assert_int_ne(request->operation, STORE_HOLD_READY); // nothing is paused
    world->asked[request->operation] = true;
    if (request->operation == STORE_ROUND) {
        take_round(world, &request->round);
    } else if (request->operation == STORE_LOAD) {
        bool is_known = request->item_count > 0 && strcmp(request->items[0].version, "1") == 0;
        world->reload = (request->shards & shard_bit(shard_of(1))) && !is_known;
        bool is_first = world->reload && world->pause_ms == 0;
        ck_assert(!is_first || shard_count(request->shards) <= 8); // a large installation is loaded in steps
    } else if (request->operation == STORE_TAKE_SHARDS) {
        world->shards = request->shards;
    } else if (request->operation == STORE_RELEASE_SHARDS) {
        world->released |= request->shards;
    } else if (request->operation == STORE_CUT_LEASES) {
        ck_assert_uint_eq(request->item_count, 1);
        ck_assert_int_eq(request->items[0].owner, world->others.owner);
        world->cuts++;
    }
}

static void reply(struct world *world, struct store_answer answer) {
    world->asked[answer.operation] = false;
    answer.received_ms = world->stale ? now_ms - 8000 : now_ms;
    lane_on_answer(world->lane, &answer, now_ms);
}

// Runs the lane until it needs time or the answer to a round. Returns when it wants its next tick.
static uint64_t settle(struct world *world) {
    const struct subscription_change one = {.id = 1,
                                            .pause_ms = world->pause_ms,
                                            .name = "w",
                                            .kind = "webhook",
                                            .state = "active",
                                            .settings = world->settings ? world->settings : "{\"max_in_flight\": 4}",
                                            .secrets = "[]",
                                            .version = "1",
                                            .failing_ms = -1,
                                            .idle_ms = -1};
    for (;;) {
        uint64_t next_ms = lane_on_tick(world->lane, now_ms);
        enum store_operation operation = STORE_LOAD;
        while (operation < STORE_ROUND && !world->asked[operation]) {
            operation++;
        }
        if (operation == STORE_ROUND) {
            return next_ms;
        }
        world->looks += operation == STORE_COUNT_LEASES;
        world->finds += operation == STORE_FIND_HELD;
        now_ms += operation == STORE_FIND_HELD ? world->find_ms : 0;
        static const struct store_item ready = {.subscription_id = 1};
        bool counts = operation == STORE_COUNT_LEASES, has_others = counts && world->others.count > 0;
        bool finds = !world->is_empty && (counts || (operation == STORE_FIND_READY && !world->vacuum_is_behind));
        static const struct error timeout = {.code = ERROR_SQL, .sqlstate = "57014"};
        reply(world, (struct store_answer){.operation = operation,
                                           .error = counts && world->looks_time_out ? &timeout : nullptr,
                                           .shards = operation == STORE_TAKE_SHARDS ? world->shards : 0,
                                           .changes = &one,
                                           .change_count = operation == STORE_LOAD && world->reload,
                                           .items = has_others ? &world->others : &ready,
                                           .unsearched = world->vacuum_is_behind,
                                           .item_count = finds || has_others,
                                           .next_due_ms = -1});
    }
}

static void on_outcome(void *job, const struct attempt_outcome *outcome) {
    lane_on_outcome(job, outcome, now_ms);
}

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    return true;
}
static void forget(void *arg, struct subscription *subscription) {
}
static unsigned host_wait_ms(void *arg, const struct subscription *subscription) {
    return ((struct world *)arg)->host_wait_ms;
}
static void take_send(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg) {
    struct world *world = arg;
    ck_assert_int_lt(world->sent_count, MOST);
    world->sent[world->sent_count++] = (struct sent){delivery->event_seq, done, done_arg};
}

static unsigned gather_ms; // of the next world

static struct world *open_world_of(int concurrency) {
    static struct world world;
    static struct sink sink;
    metrics_init(metrics, METRIC_COUNT);
    memset(&world, 0, sizeof world);
    sink = (struct sink){.deadline_ms = 1000,
                         .shares_subscriptions = true,
                         .arg = &world,
                         .prepare = prepare,
                         .forget = forget,
                         .wait_ms = host_wait_ms,
                         .send = take_send};
    world.lane = lane_new(&(struct lane_options){.name = "webhook",
                                                 .store = {.arg = &world, .request = take_request},
                                                 .sink = &sink,
                                                 .on_outcome = on_outcome,
                                                 .concurrency = concurrency,
                                                 .gather_ms = gather_ms,
                                                 .drain_ms = DRAIN_MS,
                                                 .lease_ms = LEASE_MS},
                          now_ms);
    gather_ms = 0;
    lane_on_up(world.lane);
    return &world;
}
static struct world *open_world(void) {
    return open_world_of(256);
}

// Lets time pass until a round is in flight.
static void wait_round(struct world *world) {
    uint64_t deadline_ms = now_ms + 10000;
    for (uint64_t next_ms = settle(world); !world->asked[STORE_ROUND]; next_ms = settle(world)) {
        now_ms = next_ms;
        ck_assert_msg(now_ms < deadline_ms, "no round came");
    }
}

// Answers the round in flight: every end confirmed, every lease renewed but those of `lost`, `count` jobs from seq
// `first`.
static void answer(struct world *world, int64_t first, int count, int64_t lost) {
    struct job_ref ended[MOST], renewed[MOST];
    struct claimed_job claimed[MOST];
    size_t renewed_count = 0;
    for (size_t i = 0; i < world->end_count; i++) {
        ended[i] = (struct job_ref){1, world->ends[i], 0};
    }
    for (size_t i = 0; i < world->renewal_count; i++) {
        if (world->renewals[i] != lost) {
            renewed[renewed_count++] = (struct job_ref){1, world->renewals[i], world->renewal_tokens[i]};
        }
    }
    for (int i = 0; i < count; i++) {
        claimed[i] = (struct claimed_job){.subscription_id = 1,
                                          .event_seq = first + i,
                                          .attempt = 1 + world->claimed_lost,
                                          .lost = world->claimed_lost,
                                          .uncounted = world->claimed_lost,
                                          .event_id = "id",
                                          .type = "t",
                                          .occurred_at = "o",
                                          .data = "{}"};
    }
    struct job_round_result result = {.ended = ended,
                                      .ended_count = world->end_count,
                                      .renewed = renewed,
                                      .renewed_count = renewed_count,
                                      .claimed = claimed,
                                      .claimed_count = (size_t)count};
    reply(world, (struct store_answer){.operation = STORE_ROUND, .round = result});
}

static void fail_round(struct world *world, enum error_code code, const char *sqlstate) {
    struct error error = {.code = code};
    snprintf(error.sqlstate, sizeof error.sqlstate, "%s", sqlstate);
    snprintf(error.text, sizeof error.text, "made by the test");
    reply(world, (struct store_answer){.operation = STORE_ROUND, .error = &error});
}

static void deliver(struct world *world, int index, const char *text) {
    struct attempt_outcome outcome = {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED, .error = text};
    world->sent[index].done(world->sent[index].arg, &outcome);
}

static void answer_500(struct world *world, int index) {
    struct attempt_outcome outcome = {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX, .status = 500};
    world->sent[index].done(world->sent[index].arg, &outcome);
}

static void close_world(struct world *world) {
    lane_free(world->lane);
}

START_TEST(slots_are_never_exceeded) {
    struct world *world = open_world();
    wait_round(world);
    ck_assert_int_eq(world->slots, 4);
    answer(world, 100, 4, 0);
    ck_assert_int_eq(world->sent_count, 4);
    ck_assert_int_eq(lane_in_flight(world->lane), 4);
    deliver(world, 0, nullptr);
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 1);
    ck_assert_int_eq(world->slots, 1); // the end and the next claim share a round
    answer(world, 104, 1, 0);
    for (int i = 1; i < 5; i++) {
        deliver(world, i, nullptr);
    }
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 4); // what ended in one turn goes in one round
    answer(world, 0, 0, 0);
    ck_assert_int_eq(lane_in_flight(world->lane), 0);
    close_world(world);
}
END_TEST

START_TEST(ends_wait_briefly_for_each_other_but_the_last_does_not) {
    gather_ms = 10;
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 3, 0);
    uint64_t began_ms = now_ms;
    deliver(world, 0, nullptr);
    ck_assert_uint_eq(settle(world), began_ms + 10);
    now_ms += 4;
    deliver(world, 1, nullptr);
    wait_round(world);
    ck_assert_uint_eq(now_ms, began_ms + 10);
    ck_assert_uint_eq(world->end_count, 2);
    answer(world, 0, 0, 0);
    deliver(world, 2, nullptr);
    wait_round(world);
    ck_assert_uint_eq(now_ms, began_ms + 10);
    answer(world, 0, 0, 0);
    close_world(world);
}
END_TEST

START_TEST(a_round_claims_half_of_the_process) { // the other half is being sent meanwhile
    struct world *world = open_world_of(6);
    wait_round(world);
    ck_assert_int_eq(world->slots, 3);
    answer(world, 100, 3, 0);
    wait_round(world);
    ck_assert_int_eq(world->slots, 1); // what is left of the endpoint's four
    answer(world, 0, 0, 0);
    for (int i = 0; i < 3; i++) {
        deliver(world, i, nullptr);
    }
    close_world(world);
}
END_TEST

START_TEST(ends_are_kept_and_sent_alone_until_confirmed) {
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 4, 0);
    deliver(world, 0, "a");
    deliver(world, 1, "b");
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 2);
    fail_round(world, ERROR_CONNECT, "");
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 2);
    ck_assert_int_eq(world->slots, 0); // no claim beside them
    // Refused for its data: one by one; the bad one without its texts.
    fail_round(world, ERROR_SQL, "22021");
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 1);
    ck_assert_int_eq(world->ends[0], 100);
    fail_round(world, ERROR_SQL, "22021");
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 1);
    bool stripped = false;
    for (int i = 0; i < 2; i++) {
        stripped = stripped || (world->ends[0] == 100 && !world->end_texts[0]);
        answer(world, 0, 0, 0);
        wait_round(world);
    }
    ck_assert(stripped);
    deliver(world, 2, nullptr);
    deliver(world, 3, nullptr);
    ck_assert_int_gt(world->slots, 0);
    close_world(world);
}
END_TEST

START_TEST(a_lost_session_keeps_the_ends) {
    struct world *world = open_world();
    wait_round(world);

    answer(world, 100, 2, 0);
    deliver(world, 0, nullptr);
    wait_round(world);
    lane_on_down(world->lane);
    fail_round(world, ERROR_CONNECT, "");
    deliver(world, 1, nullptr); // a send in flight goes on
    lane_on_up(world->lane);
    size_t ends = 0;
    while (ends < 2) {
        wait_round(world);
        ends += world->end_count;
        ck_assert(world->slots == 0 || ends == 2);
        answer(world, 0, 0, 0);
    }
    ck_assert_int_eq(lane_in_flight(world->lane), 0);

    close_world(world);
}
END_TEST

START_TEST(what_comes_after_the_stop_is_given_back) { // SIGTERM
    struct world *world = open_world();
    wait_round(world);
    lane_on_stop(world->lane, now_ms);
    answer(world, 100, 3, 0);
    ck_assert_int_eq(world->sent_count, 0);
    wait_round(world);
    ck_assert_uint_eq(world->return_count, 3);
    ck_assert_int_eq(world->returns[2], 102);
    ck_assert_int_eq(world->slots, 0);
    ck_assert(!lane_is_stopped(world->lane));
    answer(world, 0, 0, 0);
    settle(world);
    ck_assert(lane_is_stopped(world->lane));
    close_world(world);
}
END_TEST

START_TEST(a_stop_waits_for_what_is_in_flight) {
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 1, 0);
    lane_on_stop(world->lane, now_ms);
    for (int i = 0; i < 10; i++) {
        now_ms = settle(world);
    }
    ck_assert(!lane_is_stopped(world->lane));
    if (world->asked[STORE_ROUND]) {
        answer(world, 0, 0, 0);
    }
    deliver(world, 0, nullptr);
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 1);
    ck_assert(!lane_is_stopped(world->lane));
    answer(world, 0, 0, 0);
    settle(world);
    ck_assert(lane_is_stopped(world->lane));
    close_world(world);
}
END_TEST

// Lets time pass, and answers each round without jobs.
static void pass(struct world *world, uint64_t ms) {
    for (uint64_t until_ms = now_ms + ms; now_ms < until_ms;) {
        uint64_t next_ms = settle(world);
        if (world->asked[STORE_ROUND]) {
            answer(world, 0, 0, 0);
        } else {
            now_ms = next_ms < until_ms ? next_ms : until_ms;
        }
    }
}

// One request is in flight, and may take much longer than the sink's second.
static struct world *open_slow_world(const char *settings) {
    struct world *world = open_world();
    world->settings = settings;
    wait_round(world);
    answer(world, 100, 1, 0);
    ck_assert_int_eq(world->sent_count, 1);
    return world;
}

START_TEST(a_long_request_keeps_neither_its_shard_nor_the_process) { // G7
    struct world *world = open_slow_world("{\"deadline_ms\": 120000, \"rate\": 0.001}");
    lane_on_stop(world->lane, now_ms);
    pass(world, 500);
    ck_assert(!(world->released & shard_bit(shard_of(1)))); // its rate pins the shard
    pass(world, 1500);
    ck_assert(world->released & shard_bit(shard_of(1)));
    pass(world, DRAIN_MS - 5000 - 2500);
    ck_assert(!lane_is_stopped(world->lane));
    pass(world, 2000);
    ck_assert(lane_is_stopped(world->lane));
    close_world(world);
}
END_TEST

// Lets time pass until a round claims. Returns its slots.
static int wait_claim(struct world *world) {
    for (wait_round(world); world->slots == 0; wait_round(world)) {
        answer(world, 0, 0, 0);
    }
    return world->slots;
}

START_TEST(long_requests_do_not_prolong_a_quarantine) { // G7
    struct world *world = open_slow_world("{\"deadline_ms\": 120000, \"max_in_flight\": 4}");
    uint64_t began_ms = now_ms;
    wait_claim(world);
    world->claimed_lost = JOB_MOST_LOST;
    answer(world, 101, 1, 0);
    ck_assert_int_eq(wait_claim(world), 1); // the suspect
    ck_assert_uint_ge(now_ms, began_ms + 1000);
    answer(world, 101, 1, 0);
    ck_assert_int_eq(world->sent_count, 2);
    deliver(world, 0, nullptr); // this does not end the quarantine
    ck_assert_int_eq(wait_claim(world), 3);
    ck_assert_uint_ge(now_ms, began_ms + 2000);
    ck_assert_uint_lt(now_ms, began_ms + 4000);
    close_world(world);
}
END_TEST

START_TEST(a_claim_on_a_silent_session_is_given_back) { // the check before each send
    struct world *world = open_world();
    wait_round(world);
    world->stale = true;
    answer(world, 100, 2, 0);
    ck_assert_int_eq(world->sent_count, 0);
    wait_round(world);
    ck_assert_uint_eq(world->return_count, 2);
    world->stale = false;
    answer(world, 100, 1, 0);
    ck_assert_int_eq(world->sent_count, 1);
    deliver(world, 0, nullptr);
    close_world(world);
}
END_TEST

START_TEST(a_claim_that_is_answered_late_is_given_back) { // its lease would end before its request may
    constexpr int LATEST_MS = LEASE_MS - 1000 - 1000;     // the request's deadline, and a margin
    struct world *world = open_world();
    wait_round(world);
    now_ms += LATEST_MS;
    answer(world, 100, 1, 0);
    ck_assert_int_eq(world->sent_count, 1);
    wait_round(world);
    now_ms += LATEST_MS + 1;
    answer(world, 101, 2, 0);
    ck_assert_int_eq(world->sent_count, 1);
    wait_round(world);
    ck_assert_uint_eq(world->return_count, 2);
    answer(world, 0, 0, 0);
    deliver(world, 0, nullptr);
    close_world(world);
}
END_TEST

START_TEST(retries_are_spread) { // what failed together is not tried again together
    static const double units[] = {0, 0.25, 1};
    uint64_t delays[3];
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 3, 0);
    for (int i = 0; i < 3; i++) {
        chance = units[i];
        answer_500(world, i);
    }
    wait_round(world);
    ck_assert_uint_eq(world->end_count, 3);
    for (int i = 0; i < 3; i++) { // in the order of their seqs
        ck_assert_int_eq(world->ends[i], 100 + i);
        delays[i] = world->end_delays[i];
    }
    ck_assert_uint_eq(delays[1], delays[0] * 9 / 8); // 0.8, 0.9, 1.2 of the schedule's
    ck_assert_uint_eq(delays[2], delays[0] * 3 / 2);
    answer(world, 0, 0, 0);
    close_world(world);
}
END_TEST

// Ends one job for each round. Returns the slots that the last round asks for.
static int end_jobs(struct world *world, int count, const struct attempt_outcome *outcome) {
    for (int i = 0; i < count; i++) {
        world->sent_count = 0;
        answer(world, 100 + i, 1, 0);
        world->sent[0].done(world->sent[0].arg, outcome);
        if (world->asked[STORE_ROUND]) {
            answer(world, 0, 0, 0);
        }
        lane_on_jobs_of(world->lane, 1, 0, now_ms);
        wait_round(world);
    }
    return world->slots;
}

START_TEST(only_an_endpoint_that_turns_all_requests_away_is_slowed) {
    const int status = (int[]){404, 401, 302}[_i];
    const struct attempt_outcome declined = {.verdict = VERDICT_RETRY,
                                             .class = status == 302 ? CLASS_REJECTED : CLASS_HTTP_4XX,
                                             .status = status,
                                             .is_declined = true};
    const struct attempt_outcome accepted = {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED};
    struct world *world = open_world();
    wait_round(world);
    uint64_t began_ms = now_ms;
    ck_assert_int_eq(end_jobs(world, HEALTH_TURNED_AWAY - 1, &declined), 4);
    ck_assert_int_eq(end_jobs(world, 400, &declined), status == 404 ? 4 : 1);
    ck_assert_int_eq(end_jobs(world, 1, &accepted), 4);
    ck_assert_uint_eq(now_ms, began_ms); // no job has waited for a probe
    close_world(world);
}
END_TEST

static struct world *open_failing_world(void) {
    struct world *world = open_world();
    chance = 0;
    wait_round(world);
    for (int i = 0; i < HEALTH_FAULTS; i++) {
        answer(world, 100 + i, 1, 0);
        answer_500(world, i);
        wait_round(world);
        ck_assert_int_eq(world->ends[0], 100 + i);
    }
    ck_assert_int_eq(world->slots, 0); // it is failing
    answer(world, 0, 0, 0);
    return world;
}

START_TEST(a_requeue_probes_only_its_own_endpoint) {
    struct world *world = open_failing_world();
    lane_on_requeue(world->lane, 1 + SHARD_COUNT, now_ms);
    settle(world);
    ck_assert(!world->asked[STORE_ROUND]);
    lane_on_requeue(world->lane, 1, now_ms);
    settle(world);
    ck_assert(world->asked[STORE_ROUND] && world->slots == 1);
    answer(world, 0, 0, 0);
    close_world(world);
}
END_TEST

START_TEST(endpoints_are_probed_apart) { // nor are those that failed together
    struct world *world = open_failing_world();
    now_ms += HEALTH_PROBE_FIRST_MS * 8 / 10;
    lane_on_jobs(world->lane, 1 << 1, 0, now_ms);
    settle(world);
    ck_assert(world->asked[STORE_ROUND]);
    ck_assert_int_eq(world->slots, 1);
    answer(world, 0, 0, 0);
    close_world(world);
}
END_TEST

// A second passes, and the lane counts leases again.
static void look_at_leases(struct world *world) {
    int looks = world->looks;
    now_ms += 1000;
    settle(world);
    ck_assert_int_eq(world->looks, looks + 1);
    ck_assert(!world->asked[STORE_ROUND]); // the other process holds all slots
}

// Its leases are somebody else's to end while it may come back; after five seconds it is gone.
START_TEST(a_process_without_a_session_is_gone_after_a_while) {
    struct world *world = open_world();
    world->others = (struct store_item){.subscription_id = 1, .count = 4, .owner = 7};
    now_ms += 1000;
    settle(world); // it takes the shards
    for (int i = 0; i < 3; i++) {
        look_at_leases(world);
    }
    ck_assert_int_eq(world->cuts, 0);
    // It was back in between.
    world->others.present = true;
    look_at_leases(world);
    world->others.present = false;
    for (int i = 0; i < 5; i++) {
        look_at_leases(world);
        ck_assert_int_eq(world->cuts, 0);
    }
    look_at_leases(world);
    ck_assert_int_eq(world->cuts, 1);
    close_world(world);
}
END_TEST

// A process that stops gives its shards away while requests are in flight, and one is answered with Retry-After.
START_TEST(a_pause_that_the_former_owner_was_asked_for_holds) {
    struct world *world = open_world();
    world->others = (struct store_item){.subscription_id = 1, .count = 4, .owner = 7, .present = true};
    now_ms += 1000;
    settle(world);
    look_at_leases(world);
    world->others.count = 0;
    world->pause_ms = 5000;
    now_ms += 1000;
    uint64_t ended_ms = now_ms;
    wait_round(world);
    ck_assert_uint_ge(now_ms, ended_ms + world->pause_ms);
    answer(world, 0, 0, 0);
    close_world(world);
}
END_TEST

// Else endpoints whose names all failed at once, and are asked for again at once, take all slots for as long as that.
START_TEST(no_slot_is_held_while_a_name_is_looked_up_again) {
    struct world *world = open_world();
    wait_round(world);
    world->host_wait_ms = 1;
    answer(world, 100, 2, 0);
    ck_assert_int_eq(lane_in_flight(world->lane), 0);
    ck_assert_int_eq(world->sent_count, 0);
    wait_round(world);
    ck_assert_uint_eq(world->return_count, 2);
    world->host_wait_ms = 0;
    answer(world, 0, 0, 0);
    wait_round(world);
    ck_assert_int_eq(world->slots, 4); // the same jobs, soon
    answer(world, 100, 2, 0);
    ck_assert_int_eq(world->sent_count, 2);
    deliver(world, 0, nullptr);
    deliver(world, 1, nullptr);
    close_world(world);
}
END_TEST

START_TEST(leases_are_renewed_and_a_lost_one_is_noticed) {
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 2, 0);
    uint64_t began = now_ms;
    do {
        if (world->asked[STORE_ROUND]) {
            answer(world, 0, 0, 0);
        }
        wait_round(world);
    } while (world->renewal_count == 0);
    // The lease is the request's own (1 s + 5 s); what is renewed in its last third has the whole one.
    ck_assert(now_ms - began >= LEASE_MS * 2 / 3 - 250 && now_ms - began < LEASE_MS - 1000);
    ck_assert_uint_eq(world->renewal_count, 2);
    answer(world, 0, 0, 101);
    ck_assert(metric_value(METRIC_LEASES_LOST, nullptr, nullptr) == 1);
    began = now_ms;
    do {
        if (world->asked[STORE_ROUND]) {
            answer(world, 0, 0, 0);
        }
        wait_round(world);
    } while (world->renewal_count == 0);
    ck_assert_uint_eq(world->renewal_count, 1);
    ck_assert_int_eq(world->renewals[0], 100);
    deliver(world, 0, nullptr);
    deliver(world, 1, nullptr);
    close_world(world);
}
END_TEST

// While this process had no session its leases were cut; it has the shard again and claims what it is sending itself.
START_TEST(a_job_whose_request_is_on_its_way_is_not_sent_again) {
    struct world *world = open_world();
    wait_round(world);
    answer(world, 100, 2, 0);
    ck_assert_int_eq(world->sent_count, 2);
    wait_round(world);
    lane_on_down(world->lane);
    fail_round(world, ERROR_CONNECT, "");
    lane_on_up(world->lane);
    wait_round(world);
    ck_assert_int_eq(world->slots, 2);
    int64_t token = world->token;
    deliver(world, 1, nullptr); // ends before the claim is answered
    world->claimed_lost = 1;
    answer(world, 100, 2, 0);
    world->claimed_lost = 0;
    ck_assert_int_eq(world->sent_count, 2);
    wait_round(world);
    ck_assert_uint_eq(world->return_count, 0);
    ck_assert_uint_eq(world->end_count, 1);
    ck_assert_int_eq(world->ends[0], 101);
    ck_assert_int_eq(world->end_tokens[0], token); // or it would be refused, and then sent again
    answer(world, 0, 0, 0);
    deliver(world, 0, nullptr);
    do {
        wait_round(world);
    } while (world->end_count == 0 && (answer(world, 0, 0, 0), true));
    ck_assert_int_eq(world->ends[0], 100);
    ck_assert_int_eq(world->end_tokens[0], token);
    answer(world, 0, 0, 0);
    ck_assert_int_eq(lane_in_flight(world->lane), 0);
    // What is somebody else's is sent.
    wait_round(world);
    world->claimed_lost = 1;
    answer(world, 100, 1, 0);
    ck_assert_int_eq(world->sent_count, 3);
    deliver(world, 2, nullptr);
    close_world(world);
}
END_TEST

START_TEST(leases_that_cannot_be_counted_are_waited_out) {
    struct world *world = open_world();
    world->looks_time_out = true;
    uint64_t began_ms = now_ms;
    wait_round(world);
    ck_assert_uint_ge(now_ms, began_ms + 1000); // the sink's deadline
    ck_assert_int_eq(world->slots, 4);
    close_world(world);
}
END_TEST

START_TEST(a_slow_safety_net_runs_less_often) {
    struct world *world = open_world();
    world->find_ms = 1000;
    for (uint64_t end_ms = now_ms + 39000; now_ms < end_ms;) {
        wait_round(world);
        answer(world, 0, 0, 0);
    }
    ck_assert_int_eq(world->finds, 2);
    close_world(world);
}
END_TEST

static int rounds_within(struct world *world, uint64_t ms) {
    int rounds = 0;
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        uint64_t next_ms = settle(world);
        if (world->asked[STORE_ROUND]) {
            answer(world, 0, 0, 0);
            rounds++;
        } else {
            now_ms = next_ms;
        }
    }
    return rounds;
}

START_TEST(an_empty_queue_gets_no_claim_and_a_lost_hint_costs_a_second) {
    struct world *world = open_world();
    world->is_empty = true;
    ck_assert_int_eq(rounds_within(world, 60000), 0); // not even when its shard is taken
    lane_on_jobs_of(world->lane, 1 + SHARD_COUNT, 0, now_ms);
    ck_assert_int_eq(rounds_within(world, 1000), 0);
    lane_on_jobs_of(world->lane, 1, 0, now_ms);
    ck_assert_int_eq(rounds_within(world, 1), 1);
    ck_assert_int_eq(rounds_within(world, 5000), 0);
    world->is_empty = false;
    world->vacuum_is_behind = _i;
    ck_assert_int_gt(rounds_within(world, 1001), 0);
    close_world(world);
}
END_TEST

void add_lane_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "lane", 30);
    tcase_add_test(tcase, slots_are_never_exceeded);
    tcase_add_loop_test(tcase, an_empty_queue_gets_no_claim_and_a_lost_hint_costs_a_second, 0, 2);
    tcase_add_test(tcase, ends_wait_briefly_for_each_other_but_the_last_does_not);
    tcase_add_test(tcase, a_round_claims_half_of_the_process);
    tcase_add_test(tcase, ends_are_kept_and_sent_alone_until_confirmed);
    tcase_add_test(tcase, a_lost_session_keeps_the_ends);
    tcase_add_test(tcase, a_job_whose_request_is_on_its_way_is_not_sent_again);
    tcase_add_test(tcase, what_comes_after_the_stop_is_given_back);
    tcase_add_test(tcase, a_stop_waits_for_what_is_in_flight);
    tcase_add_test(tcase, a_long_request_keeps_neither_its_shard_nor_the_process);
    tcase_add_test(tcase, long_requests_do_not_prolong_a_quarantine);
    tcase_add_test(tcase, a_claim_on_a_silent_session_is_given_back);
    tcase_add_test(tcase, a_claim_that_is_answered_late_is_given_back);
    tcase_add_test(tcase, retries_are_spread);
    tcase_add_test(tcase, leases_that_cannot_be_counted_are_waited_out);
    tcase_add_test(tcase, a_slow_safety_net_runs_less_often);
    tcase_add_test(tcase, a_requeue_probes_only_its_own_endpoint);
    tcase_add_test(tcase, endpoints_are_probed_apart);
    tcase_add_loop_test(tcase, only_an_endpoint_that_turns_all_requests_away_is_slowed, 0, 3);
    tcase_add_test(tcase, a_process_without_a_session_is_gone_after_a_while);
    tcase_add_test(tcase, a_pause_that_the_former_owner_was_asked_for_holds);
    tcase_add_test(tcase, no_slot_is_held_while_a_name_is_looked_up_again);
    tcase_add_test(tcase, leases_are_renewed_and_a_lost_one_is_noticed);
}
