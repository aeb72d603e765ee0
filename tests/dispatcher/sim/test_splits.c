// Batches whose bad events get a 500, and a receiver that answers 500 to everything (G7). One lane runs without faults
// of its own, so that the requests can be counted. No retry becomes due in a run.
#include "common/base/metrics.h"
#include "dispatcher/lane/job.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/sim/fleet.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"
#include <stdio.h>

constexpr int DOWN = 0; // the index of the receiver that is down
constexpr int LOAD_MS = 10000;
constexpr int PROBES = 4; // in LOAD_MS, at most
constexpr int MOST_BAD = 6;
constexpr int HALVINGS = 4; // from SEQS to 1

struct request {
    struct process *process;
    struct job *job;
};

static struct world {
    int requests[SUBSCRIPTIONS];
    int failures[SUBSCRIPTIONS][SEQS]; // the failed requests that had this event
    bool accepted[SUBSCRIPTIONS][SEQS];
} world;

static size_t measure(void *arg, const struct delivery *delivery) {
    return 100;
}

// True if the subscription is ordered, and an earlier event of this one's subject has not arrived.
static bool is_behind(int index, int64_t seq) {
    const struct model_subscription *subscription = &database.subscriptions[index];
    for (int64_t earlier = 0; subscription->ordered && earlier < seq; earlier++) {
        if (subscription->subjects[earlier] == subscription->subjects[seq] && !world.accepted[index][earlier]) {
            return true;
        }
    }
    return false;
}

static void respond(void *arg) {
    const struct request *request = arg;
    int index = database_index(request->job->claim.subscription_id);
    const bool *bad = database.subscriptions[index].bad;
    bool fails = index == DOWN;
    for (const struct job *job = request->job; job; job = job_next_in_batch(job)) {
        sim_require(!is_behind(index, job->claim.event_seq), "an event has overtaken one of its subject");
        fails = fails || bad[job->claim.event_seq];
    }
    for (const struct job *job = request->job; job; job = job_next_in_batch(job)) {
        int64_t seq = job->claim.event_seq;
        sim_trace("job %d/%d %s", index, (int)seq, fails ? "fails" : "arrives");
        sim_require(!world.accepted[index][seq], "an event has arrived twice");
        world.accepted[index][seq] = !fails;
        world.failures[index][seq] += fails;
        sim_require(!bad[seq] || world.failures[index][seq] <= 2 * (HALVINGS + 1), "a bad event is sent too often");
    }
    struct attempt_outcome outcome = {.verdict = fails ? VERDICT_RETRY : VERDICT_DELIVERED,
                                      .class = fails ? CLASS_HTTP_5XX : CLASS_DELIVERED,
                                      .status = fails ? 500 : 200};
    lane_on_outcome(request->job, &outcome, process_now(request->process));
    process_tick(request->process);
}

static void receive(void *process, const struct delivery *delivery, sink_done *done, void *job) {
    struct request *request = sim_alloc(sizeof *request);
    *request = (struct request){process, job};
    world.requests[database_index(delivery->subscription->id)]++;
    sim_after(sim_between(1, 300), respond, request);
}

static void start(void) {
    world = (struct world){0};
    fleet = (struct fleet){.send = receive, .measure = measure, .concurrency = 64};
    database = (struct database){.notify = fleet_notify};
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        struct model_subscription *subscription = &database.subscriptions[i];
        *subscription = (struct model_subscription){.id = i + 1, .version = 1, .ordered = sim_chance(0.5)};
        subscription->max_in_flight = (int)sim_between(1, 4);
        snprintf(subscription->settings, sizeof subscription->settings,
                 "{\"max_in_flight\": %d, \"retry\": [3600000, 3600000], \"batch_size\": %d}",
                 subscription->max_in_flight, SEQS);
        for (int seq = 0; seq < SEQS; seq++) {
            subscription->rows[seq].state = ROW_READY;
            subscription->subjects[seq] = (int)sim_between(0, SUBJECTS - 1);
        }
        for (uint64_t count = i == DOWN ? 0 : sim_between(1, MOST_BAD); count > 0; count--) {
            subscription->bad[sim_between(0, SEQS - 1)] = true;
        }
    }
    process_start(nullptr);
}

static void check(void) {
    int most = HEALTH_FAULTS - 1 + database.subscriptions[DOWN].max_in_flight + PROBES;
    sim_require(sim_now() > LOAD_MS || world.requests[DOWN] <= most, "a receiver that is down gets too many requests");
}

static bool drained(void) {
    for (int i = DOWN + 1; i < SUBSCRIPTIONS; i++) {
        for (int seq = 0; seq < SEQS; seq++) {
            if (!world.accepted[i][seq] && !database.subscriptions[i].bad[seq] && !is_behind(i, seq)) {
                return false;
            }
        }
    }
    return true;
}

static void finish(void) {
    lane_free(fleet.running[0]->lane);
}

static void lose_notifications(uint32_t choice) {
    fleet.deaf_until_ms = sim_now() + choice % 1000;
}

START_TEST(bad_events_hold_back_no_others) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
    };
    metrics_init(metrics, METRIC_COUNT);
    static const struct sim_fault faults[] = {{"NOTIFY is lost", lose_notifications}, {0}};
    static const struct sim_world splits = {.name = "bad_events_hold_back_no_others",
                                            .load_ms = LOAD_MS,
                                            .drain_ms = 120000,
                                            .faults = faults,
                                            .start = start,
                                            .check = check,
                                            .drained = drained,
                                            .finish = finish};
    ck_assert(sim_run(&splits));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "splits", 600), bad_events_hold_back_no_others);
}

int main(void) {
    return suite_main("sim", add_tests);
}
