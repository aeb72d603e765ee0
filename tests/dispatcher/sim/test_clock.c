// A lane has no clock of its own: it follows the passes of a relay, however long that relay rests.
#include "common/base/metrics.h"
#include "dispatcher/lane/job.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/sim/fleet.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"

constexpr int CALM_MS = 3000; // the process has its shards by then
constexpr int SHORTEST_REST_MS = 5;
constexpr int LONGEST_REST_MS = 50;
constexpr int HINT_MS = 10; // the longest way of a notification
constexpr int ROUND_MS = 16;

static struct world {
    uint64_t passed_ms[SUBSCRIPTIONS][SEQS];
    int passes, sent;
} world;

static void respond(void *job) {
    struct process *process = fleet.running[0];
    lane_on_outcome(job, &(struct attempt_outcome){.verdict = VERDICT_DELIVERED}, process_now(process));
    process_tick(process);
}

static void receive(void *process, const struct delivery *delivery, sink_done *done, void *done_arg) {
    const struct job *job = done_arg;
    int seq = (int)job->claim.event_seq;
    uint64_t waited_ms = sim_now() - world.passed_ms[database_index(job->claim.subscription_id)][seq];
    // The first job also loads its subscription. Any job may find a round in flight.
    sim_require(waited_ms <= HINT_MS + (seq < 4 ? 4 : 2) * ROUND_MS, "job %d has waited %d ms", seq, (int)waited_ms);
    world.sent++;
    sim_after(sim_between(1, 20), respond, done_arg);
}

static void pass(void *unused) {
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        database.subscriptions[i].rows[world.passes].state = ROW_READY;
        world.passed_ms[i][world.passes] = sim_now();
        fleet_notify(database.subscriptions[i].id, world.passes);
    }
    if (++world.passes < SEQS) {
        sim_after(sim_chance(0.7) ? SHORTEST_REST_MS : sim_between(SHORTEST_REST_MS, LONGEST_REST_MS), pass, nullptr);
    }
}

static void start(void) {
    world = (struct world){0};
    fleet = (struct fleet){.send = receive, .concurrency = 4 * SUBSCRIPTIONS * SEQS};
    database = (struct database){.notify = fleet_notify};
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        database.subscriptions[i] =
            (struct model_subscription){.id = i + 1, .max_in_flight = SEQS, .settings = "{}", .version = 1};
    }
    process_start(nullptr);
    sim_after(CALM_MS, pass, nullptr);
}

static void check(void) {
}

static bool drained(void) {
    return world.sent == SUBSCRIPTIONS * SEQS && lane_in_flight(fleet.running[0]->lane) == 0;
}

static void finish(void) {
    lane_free(fleet.running[0]->lane);
}

static void ignore(uint32_t choice) {
}

START_TEST(jobs_follow_each_pass_at_once) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
    };
    metrics_init(metrics, METRIC_COUNT);
    static const struct sim_fault no_faults[] = {{"nothing", ignore}, {0}};
    ck_assert(sim_run(&(struct sim_world){.name = "jobs_follow_each_pass_at_once",
                                          .load_ms = CALM_MS,
                                          .drain_ms = 10000,
                                          .faults = no_faults,
                                          .start = start,
                                          .check = check,
                                          .drained = drained,
                                          .finish = finish}));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "clock", 600), jobs_follow_each_pass_at_once);
}

int main(void) {
    return suite_main("sim", add_tests);
}
