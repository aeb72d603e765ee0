// One to three relays and the writers of an application on a model outbox, under faults (G2, G3).
// The invariants are the sim_require calls of node.c, and `drained` here.
#include "common/base/metrics.h"
#include "relay/metrics.h"
#include "tests/relay/sim/node.h"
#include "tests/relay/sim/outbox.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"

constexpr int MOST_NODES = 3;
constexpr int MOST_WRITERS = 40;
constexpr int LOAD_MS = 6000;
constexpr int DRAIN_MS = 60000;

static struct node nodes[MOST_NODES];
static int node_count;
static int timeline; // counts failovers

// ---- the application

struct writer {
    int timeline;
    uint64_t xid, pause_ms;
    int inserts_left;
    enum event_kind kind; // of about half of its events
    bool notifies;
};

static bool relays_sleep(void) {
    for (int i = 0; i < node_count; i++) {
        if (nodes[i].holds_awake_lock) {
            return false;
        }
    }
    return true;
}

static void writer_step(void *arg) {
    struct writer *writer = arg;
    if (writer->timeline != timeline) {
        return;
    }
    if (writer->inserts_left-- > 0) {
        outbox_insert(writer->xid, sim_chance(0.5) ? writer->kind : EVENT_SIMPLE);
        writer->notifies = writer->notifies || relays_sleep();
        sim_after(sim_between(0, writer->pause_ms), writer_step, writer);
        return;
    }
    bool commits = sim_chance(0.9);
    outbox_end(writer->xid, commits);
    for (int i = 0; commits && i < node_count; i++) {
        node_on_commit(&nodes[i], writer->notifies);
    }
}

static void writer_start(int inserts, uint64_t pause_ms, enum event_kind kind) {
    if (outbox.running_count < MOST_WRITERS) {
        struct writer *writer = sim_alloc(sizeof *writer);
        *writer = (struct writer){timeline, outbox_begin(), pause_ms, inserts, kind, false};
        sim_after(sim_between(0, pause_ms / 4), writer_step, writer);
    }
}

// Bursts of transactions with pauses between them, so relays both linger and sleep.
static void load_step(void *arg) {
    if (sim_now() < LOAD_MS) {
        writer_start((int)sim_between(1, 3), sim_chance(0.2) ? 400 : 5, sim_chance(0.3) ? EVENT_SPECIAL : EVENT_SIMPLE);
        sim_after(sim_between(0, sim_chance(0.6) ? 15 : 600), load_step, nullptr);
    }
}

// ---- faults

static struct node *victim(uint32_t choice) {
    return &nodes[(choice >> 16) % (uint32_t)node_count];
}

static void kill_relay(uint32_t choice) {
    // Relay 0 always comes back. The others may stay away, and then their events must be found by a sweep.
    bool for_good = victim(choice)->id > 0 && choice % 2;
    node_disconnect(victim(choice), true, for_good ? 2 * DRAIN_MS : choice % 2000);
}

static void lose_session(uint32_t choice) {
    node_disconnect(victim(choice), false, choice % 500);
}

static void lose_answer(uint32_t choice) {
    victim(choice)->loses_answer = true;
}

static void delay_answer(uint32_t choice) {
    victim(choice)->answer_delay_ms = choice % 2000;
}

static void delay_commit(uint32_t choice) {
    victim(choice)->commit_delay_ms = choice % 3000;
}

static void kill_later(void *arg) {
    kill_relay(*(const uint32_t *)arg);
}

static void hang_and_die(uint32_t choice) {
    uint32_t *kept = sim_alloc(sizeof *kept);
    *kept = choice;
    victim(choice)->commit_delay_ms = 2000;
    sim_after(1500, kill_later, kept);
}

static void lose_notifies(uint32_t choice) {
    victim(choice)->deaf_until_ms = sim_now() + choice % 4000;
}

static void fill_disk(uint32_t choice) {
    victim(choice)->disk_full_until_ms = sim_now() + choice % 1000;
}

static void toggle_vacuum(uint32_t choice) {
    victim(choice)->sweeps_are_slow = !victim(choice)->sweeps_are_slow;
}

// Any number of relays may be in reserve, also all of them.
static void toggle_duty(uint32_t choice) {
    relay_on_duty(&victim(choice)->relay, !victim(choice)->relay.in_reserve);
}

static void open_writer(uint32_t choice) {
    writer_start(1 + (int)(choice % 3), 3000, EVENT_SPECIAL);
}

static void import(uint32_t choice) {
    writer_start(4 * NODE_BATCH_SIZE, choice % 100, EVENT_SIMPLE);
}

static void write_bad_events(uint32_t choice) {
    writer_start(NODE_BATCH_SIZE, 1, choice % 3 ? EVENT_BAD : EVENT_SLOW);
}

// Most of the events have been repaired.
static void requeue(uint32_t choice) {
    for (int64_t seq = 1; seq <= outbox.last_seq; seq++) {
        struct event *event = &outbox.events[seq];
        if ((event->state == EVENT_SET_ASIDE || event->state == EVENT_POISONED) && !event->holder) {
            *event = (struct event){.state = EVENT_SET_ASIDE, .kind = (seq + choice) % 4 ? EVENT_SIMPLE : EVENT_BAD};
        }
    }
}

// Commits since the copy are lost. Their seqs and transaction ids are assigned again.
static void promote(void *arg) {
    const struct outbox *standby = arg;
    sim_trace("the standby is promoted");
    for (int i = 0; i < node_count; i++) {
        node_disconnect(&nodes[i], false, sim_between(1, 500));
    }
    timeline++;
    outbox = *standby;
    while (outbox.running_count > 0) {
        outbox_end(outbox.running[0], false);
    }
}

static void fail_over(uint32_t choice) {
    struct outbox *standby = sim_alloc(sizeof *standby);
    *standby = outbox;
    sim_after(choice % 1000, promote, standby);
}

static const struct sim_fault faults[] = {
    {"a relay is killed", kill_relay},
    {"a session is lost", lose_session},
    {"the answer to a commit is lost", lose_answer},
    {"the answer to a commit is late", delay_answer},
    {"a pass holds its locks for long", delay_commit},
    {"a relay hangs in a pass and is killed", hang_and_die},
    {"NOTIFYs are lost", lose_notifies},
    {"the disk is full", fill_disk},
    {"sweeps become cheap, or slow again", toggle_vacuum},
    {"a relay goes into reserve, or on duty", toggle_duty},
    {"a writer stays open", open_writer},
    {"an import of several batches", import},
    {"events that fail or are slow", write_bad_events},
    {"failed events are requeued", requeue},
    {"a failover loses the last commits", fail_over},
    {nullptr, nullptr},
};

// ---- the world

static void start(void) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "relay/metrics.def"
#undef METRIC
    };
    static const uint32_t paces[] = {0, 5, 5, 50, 80};
    metrics_init(metrics, METRIC_COUNT);
    outbox = (struct outbox){0};
    node_count = (int)sim_between(1, MOST_NODES);
    struct relay_options options = {.poll_ms = sim_chance(0.7) ? 200 : 0,
                                    .pace_ms = paces[sim_between(0, 4)],
                                    .sweep_ms = 4000,
                                    .random = sim_random()};
    for (int i = 0; i < node_count; i++) {
        node_start(&nodes[i], i, &options);
    }
    load_step(nullptr);
}

static void check(void) {
    for (int i = 0; i < node_count; i++) {
        node_check(&nodes[i]);
    }
}

// Every committed event is fanned out, or it is bad and poisoned.
static bool drained(void) {
    for (int64_t seq = outbox.last_seq; seq > 0; seq--) {
        const struct event *event = &outbox.events[seq];
        if (event->state != EVENT_ABSENT &&
            event->state != (event->kind == EVENT_BAD ? EVENT_POISONED : EVENT_FANNED_OUT)) {
            return false;
        }
    }
    return outbox.running_count == 0;
}

START_TEST(relays_under_faults) {
    static const struct sim_world world = {
        .name = "relays_under_faults",
        .load_ms = LOAD_MS,
        .drain_ms = DRAIN_MS,
        .faults = faults,
        .start = start,
        .check = check,
        .drained = drained,
        .finish = metrics_free,
    };
    ck_assert(sim_run(&world));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "sim", 600), relays_under_faults);
}

int main(void) {
    return suite_main("sim_relay", add_tests);
}
