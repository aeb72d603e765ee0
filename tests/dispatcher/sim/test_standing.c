// Dispatchers that stop or cannot work, beside endpoints that take the whole deadline to answer (G7): who has the
// shards, and how often they move.
#include "common/base/metrics.h"
#include "dispatcher/lane/job.h"
#include "dispatcher/lane/standing.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/sim/fleet.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"

constexpr int LOAD_MS = 60000;
constexpr int CALM_MS = 5000;   // the start, before any fault
constexpr int TAKE_MS = 2500;   // two surveys
constexpr int NOTICE_MS = 4000; // replicas notice a shared fault at most so far apart
constexpr int FLAP_MS = STANDING_HAND_OVER_MS + 3000;
constexpr int FLAPS = 10;

static struct world {
    uint64_t changed_ms; // when a fault last began or ended
    uint64_t owned_ms;   // when every shard last had an owner that does not stop
    uint64_t served_ms;  // when no faulty process last had shards beside a sound one
    int calm_moves, most_moves, flaps;
} world;

static void respond(void *arg) {
    struct job *job = arg;
    for (int i = 0; i < PROCESSES; i++) {
        struct process *process = fleet.running[i];
        if (process && process->lane == job->lane) {
            lane_on_outcome(job, &(struct attempt_outcome){.status = 200}, process_now(process));
            process_tick(process);
            return;
        }
    }
}

static void receive(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg) {
    sim_after(DEADLINE_MS, respond, done_arg);
}

static void end_calm(void *unused) {
    world.calm_moves = fleet.moves;
}

static void start(int most_moves) {
    world = (struct world){.most_moves = most_moves};
    fleet = (struct fleet){.send = receive, .concurrency = BROKER_CONCURRENCY};
    database = (struct database){.notify = fleet_notify};
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        struct model_subscription *subscription = &database.subscriptions[i];
        *subscription = (struct model_subscription){
            .id = 64 * i + (int)sim_between(1, 64), .settings = "{\"max_in_flight\": 2}", .version = 1};
        for (int seq = 0; seq < SEQS; seq++) {
            subscription->rows[seq].state = ROW_READY;
        }
    }
    for (int i = 0; i < PROCESSES; i++) {
        process_start(nullptr);
    }
    sim_after(CALM_MS, end_calm, nullptr);
}

static void toggle_fault(void *arg) {
    struct process *process = arg;
    process->fault = process->fault ? nullptr : "broken";
    world.changed_ms = sim_now();
    sim_trace("process %d is %s", process->id, process->fault ? process->fault : "mended");
}

// ---- faults

static void ignore(uint32_t choice) {
}

static void break_for_good(uint32_t choice) {
    struct process *process = fleet.running[choice % PROCESSES];
    if (process && !process->fault) {
        toggle_fault(process);
    }
}

// A rolling deploy stops one at a time.
static void stop_process(uint32_t choice) {
    for (int i = 0; i < PROCESSES; i++) {
        if (!fleet.running[i] || fleet.running[i]->stopping || sim_now() < CALM_MS) {
            return;
        }
    }
    struct process *process = fleet.running[choice % PROCESSES];
    process->stopping = true;
    world.changed_ms = sim_now();
    lane_on_stop(process->lane, process_now(process));
    process_tick(process);
}

static void toggle_everywhere(void *unused) {
    for (int i = 0; i < PROCESSES; i++) {
        sim_after(sim_between(0, NOTICE_MS), toggle_fault, fleet.running[i]);
    }
    if (++world.flaps < 4) {
        sim_after(sim_between(NOTICE_MS + TAKE_MS, 3 * FLAP_MS), toggle_everywhere, nullptr);
    }
}

static void flap(void *process) {
    toggle_fault(process);
    if (++world.flaps < FLAPS) {
        sim_after(FLAP_MS, flap, process);
    }
}

static void start_shared(void) {
    start(0);
    sim_after(CALM_MS, toggle_everywhere, nullptr);
}

// It leaves three times and comes back twice. From then on it waits longer than it is sound, until the end.
static void start_flapping(void) {
    start(6 * shard_share(PROCESSES));
    sim_after(CALM_MS, flap, fleet.running[0]);
}

static void start_random(void) {
    start(INT32_MAX);
}

// ---- invariants

static void check(void) {
    uint64_t owned = 0, of_faulty = 0;
    bool has_sound = false;
    for (int i = 0; i < PROCESSES; i++) {
        const struct process *process = fleet.running[i];
        if (process && !process->stopping) {
            owned |= process_shards(process);
            of_faulty |= process->fault ? process_shards(process) : 0;
            has_sound = has_sound || !process->fault;
        }
    }
    world.owned_ms = owned == ALL_SHARDS ? sim_now() : world.owned_ms;
    world.served_ms = !of_faulty || !has_sound ? sim_now() : world.served_ms;
    uint64_t since_ms = world.changed_ms > world.owned_ms ? world.changed_ms : world.owned_ms;
    sim_require(sim_now() <= since_ms + 2 * TAKE_MS, "a shard has no owner that claims");
    sim_require(sim_now() <= world.served_ms + STANDING_HAND_OVER_MS + 2 * TAKE_MS ||
                    sim_now() <= world.changed_ms + STANDING_HAND_OVER_MS + TAKE_MS,
                "a faulty process keeps shards beside a sound one");
    sim_require(sim_now() <= CALM_MS || fleet.moves - world.calm_moves <= world.most_moves, "too many shards move");
}

// In the end, each sound process has its share again.
static bool drained(void) {
    for (int i = 0; i < PROCESSES; i++) {
        const struct process *process = fleet.running[i];
        if (!process || process->stopping || (!process->fault && !process_shards(process))) {
            return false;
        }
        if (!process->fault != !lane_unready(process->lane, process_now(process))) {
            return false;
        }
    }
    return sim_now() > world.changed_ms + 3 * FLAP_MS;
}

static void finish(void) {
    for (int i = 0; i < PROCESSES; i++) {
        lane_free(fleet.running[i]->lane);
    }
}

START_TEST(shards_go_to_those_that_can_work) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
    };
    metrics_init(metrics, METRIC_COUNT);
    static const struct sim_fault faults[] = {{"a way out breaks", break_for_good}, {"SIGTERM", stop_process}, {0}};
    static const struct sim_fault no_faults[] = {{"nothing", ignore}, {0}};
    void (*const starts[])(void) = {start_random, start_shared, start_flapping};
    const struct sim_world standing = {.name = "shards_go_to_those_that_can_work",
                                       .load_ms = LOAD_MS,
                                       .drain_ms = FLAPS * FLAP_MS + 2 * STANDING_RETURN_MOST_MS,
                                       .faults = _i == 0 ? faults : no_faults,
                                       .start = starts[_i],
                                       .check = check,
                                       .drained = drained,
                                       .finish = finish};
    ck_assert(sim_run(&standing));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_loop_test(suite_case(suite, "standing", 600), shards_go_to_those_that_can_work, 0, 3);
}

int main(void) {
    return suite_main("sim", add_tests);
}
