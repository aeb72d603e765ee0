// A healthy endpoint with one slow answer, beside slow endpoints with endless work (G7). It runs the lane's queues with
// a dispatcher's 256 slots. Claims take no time, so a job that waits has been refused a slot.
#include "dispatcher/lane/queue.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"

constexpr int TOTAL = 256;
constexpr int ENDPOINTS_MOST = 24;
constexpr int HEALTHY = 1;
constexpr int EVENTS = 24;
constexpr int LOAD_MS = 60000;

// Requests that begin and end together.
struct flight {
    struct queue *queue;
    int count;
    uint64_t started_ms;
};

static struct world {
    struct queue_table table;
    int in_flight;
    int arrived, sent; // jobs of the healthy endpoint
    int lapse;         // the one of them that is answered slowly
    uint64_t slow_ms;  // the time of the other endpoints
    bool sharing;      // a step is scheduled
} world;

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    return true;
}

static void forget(void *arg, struct subscription *subscription) {
}

static void share(void *unused);

// Slots are shared once after all that happens in this millisecond.
static void share_soon(void) {
    if (!world.sharing) {
        world.sharing = true;
        sim_after(0, share, nullptr);
    }
}

// The endpoint answers.
static void land(void *arg) {
    struct flight *flight = arg;
    for (int i = 0; i < flight->count; i++) {
        queue_return_slot(flight->queue, flight->queue->version, 0, flight->started_ms, sim_now());
    }
    world.in_flight -= flight->count;
    share_soon();
}

// Sends requests that are answered after hold_ms.
static void launch(struct queue *queue, int count, uint64_t hold_ms) {
    struct flight *flight = sim_alloc(sizeof *flight);
    *flight = (struct flight){queue, count, sim_now()};
    sim_trace("endpoint %d takes %d slots for %d ms", queue->id, count, (int)hold_ms);
    for (int i = 0; i < count; i++) {
        queue_take_slot(queue, 0, sim_now());
    }
    world.in_flight += count;
    sim_after(hold_ms, land, flight);
}

// One round of the lane.
static void share(void *unused) {
    struct job_claim claims[ENDPOINTS_MOST];
    world.sharing = false;
    QUEUE_FOREACH (&world.table, queue) {
        queue->may_have_jobs = queue->id == HEALTHY ? world.sent < world.arrived : world.arrived < EVENTS;
    }
    size_t count =
        queue_table_choose(&world.table, ALL_SHARDS, TOTAL, TOTAL - world.in_flight, sim_now(), claims, ENDPOINTS_MOST);
    for (size_t i = 0; i < count; i++) {
        struct queue *queue = queue_find(&world.table, claims[i].subscription_id);
        if (queue->id == HEALTHY) {
            launch(queue, 1, world.sent++ == world.lapse ? sim_between(1100, 20000) : sim_between(1, 100));
        } else {
            launch(queue, claims[i].slots, world.slow_ms);
        }
    }
    sim_require(world.sent == world.arrived, "the healthy endpoint waits for slow ones");
}

// An event for the healthy endpoint.
static void arrive(void *unused) {
    if (++world.arrived < EVENTS) {
        sim_after(sim_between(200, LOAD_MS / EVENTS), arrive, nullptr);
    }
    share_soon();
}

// A new subscription, if there is room.
static void add_endpoint(uint32_t choice) {
    struct subscription_change change = {.id = (int)HASH_COUNT(world.table.by_id) + 1,
                                         .name = "hook",
                                         .kind = "webhook",
                                         .state = "active",
                                         .settings = "{}",
                                         .secrets = "[]",
                                         .version = "1",
                                         .failing_ms = -1,
                                         .idle_ms = -1};
    if (change.id <= ENDPOINTS_MOST) {
        queue_table_apply(&world.table, &change, sim_now());
    }
}

static void start(void) {
    static const struct sink sink = {.prepare = prepare, .forget = forget};
    world = (struct world){.lapse = (int)sim_between(1, EVENTS / 2)};
    world.slow_ms = sim_between(8000, 19000);
    queue_table_init(&world.table, &sink);
    for (uint64_t count = sim_between(9, 16); count > 0; count--) {
        add_endpoint(0);
    }
    sim_after(1, arrive, nullptr);
}

static void check(void) {
    sim_require(world.in_flight <= TOTAL - TOTAL / 16, "no slots are left for quick endpoints");
}

static bool drained(void) {
    return world.sent == EVENTS && world.in_flight == 0;
}

static void finish(void) {
    queue_table_close(&world.table);
}

START_TEST(one_slow_answer_delays_no_later_job) {
    static const struct sim_fault faults[] = {{"one more slow endpoint", add_endpoint}, {0}};
    static const struct sim_world neighbours = {.name = "one_slow_answer_delays_no_later_job",
                                                .load_ms = LOAD_MS / 4,
                                                .drain_ms = 2 * LOAD_MS,
                                                .faults = faults,
                                                .start = start,
                                                .check = check,
                                                .drained = drained,
                                                .finish = finish};
    ck_assert(sim_run(&neighbours));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "neighbours", 600), one_slow_answer_delays_no_later_job);
}

int main(void) {
    return suite_main("sim", add_tests);
}
