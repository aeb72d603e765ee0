// Results that wait for a shared write: how long they wait, how many writes that takes, and what a stop does to them.
#include "common/base/metrics.h"
#include "dispatcher/lane/job.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/sim/fleet.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"

constexpr int CALM_MS = 3000; // the process has its shards by then
constexpr int GAP_MS = 100;   // between two jobs
constexpr int WRITE_MS = 40;  // a round in flight, gathering, and the way to the database

static const struct variant {
    int64_t customer;
    bool ordered;
    enum verdict verdict;
    uint64_t wait_ms;
} variants[] =
    {
        {.verdict = VERDICT_DELIVERED, .wait_ms = DEFER_MS},
        {.verdict = VERDICT_DELIVERED, .customer = 7, .wait_ms = LANE_MAX_DEFER_MS},
        {.verdict = VERDICT_DELIVERED, .customer = 7, .ordered = true},
        {.verdict = VERDICT_REJECTED, .customer = 7},
},
  *variant;

static struct world {
    struct process *process;
    uint64_t ended_ms[SEQS]; // 0: not sent
    uint64_t stop_ms;        // 0: it runs
    uint64_t written_ms;
    int jobs, written;
} world;

static struct model_subscription *const model = database.subscriptions;

static uint64_t wait_ms(void) {
    return world.process->defers ? variant->wait_ms : 0;
}

static void respond(void *arg) {
    struct job *job = arg;
    world.ended_ms[job->claim.event_seq] = sim_now();
    lane_on_outcome(job, &(struct attempt_outcome){.verdict = variant->verdict}, process_now(world.process));
    process_tick(world.process);
}

static void receive(void *process, const struct delivery *delivery, sink_done *done, void *done_arg) {
    sim_require(process == world.process, "the next process has sent a job");
    sim_after(sim_between(1, 20), respond, done_arg);
}

static void stop(void *unused) {
    world.stop_ms = sim_now();
    lane_on_stop(world.process->lane, process_now(world.process));
    process_tick(world.process);
}

static void add_job(void *unused) {
    model->rows[world.jobs].state = ROW_READY;
    model->bad[world.jobs] = variant->verdict == VERDICT_REJECTED;
    fleet_notify(model->id, world.jobs);
    if (++world.jobs < SEQS) {
        sim_after(GAP_MS, add_job, nullptr);
    }
}

static void start(void) {
    world = (struct world){0};
    fleet = (struct fleet){.send = receive, .concurrency = BROKER_CONCURRENCY};
    database = (struct database){.notify = fleet_notify};
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        model[i] = (struct model_subscription){
            .id = i + 1, .customer = variant->customer, .ordered = variant->ordered, .settings = "{}", .version = 1};
    }
    process_start(nullptr);
    world.process = fleet.running[0];
    sim_after(CALM_MS, add_job, nullptr);
    if (variant->wait_ms > 0 && sim_chance(0.5)) {
        sim_after(CALM_MS + (SEQS + 2) * GAP_MS, stop, nullptr);
    }
}

static void check(void) {
    int written = 0;
    for (int seq = 0; seq < SEQS; seq++) {
        if (model->rows[seq].state == ROW_DELIVERED || model->rows[seq].state == ROW_POISONED) {
            written++;
        } else if (world.ended_ms[seq]) {
            sim_require(sim_now() <= world.ended_ms[seq] + (seq > 0 ? wait_ms() : 0) + WRITE_MS, "result %d waits",
                        seq);
            sim_require(!world.stop_ms || sim_now() <= world.stop_ms + WRITE_MS, "a result waits after the stop");
        }
    }
    if (written > world.written) {
        sim_require(world.stop_ms || sim_now() + WRITE_MS >= world.written_ms + wait_ms(), "results are not gathered");
        world.written = written;
        world.written_ms = sim_now();
    }
}

static bool drained(void) {
    return world.written == SEQS;
}

static void finish(void) {
    if (fleet.running[0]) {
        lane_free(fleet.running[0]->lane);
    }
}

static void ignore(uint32_t choice) {
}

START_TEST(results_share_a_write_and_wait_no_longer_than_stated) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
    };
    metrics_init(metrics, METRIC_COUNT);
    static const struct sim_fault no_faults[] = {{"nothing", ignore}, {0}};
    variant = &variants[_i];
    ck_assert(sim_run(&(struct sim_world){.name = "results_share_a_write_and_wait_no_longer_than_stated",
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
    tcase_add_loop_test(suite_case(suite, "deferral", 600), results_share_a_write_and_wait_no_longer_than_stated, 0,
                        sizeof variants / sizeof *variants);
}

int main(void) {
    return suite_main("sim", add_tests);
}
