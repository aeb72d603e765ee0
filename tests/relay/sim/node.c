#include "tests/relay/sim/node.h"
#include "common/daemon/duty.h"
#include "tests/relay/sim/outbox.h"
#include "tests/support/sim.h"
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

constexpr int POISON_ATTEMPTS = 5;
constexpr int RETRY_MS = 300;
constexpr int HINT_DELAY_MS = 50;

static const struct error bad_data = {.code = ERROR_SQL, .sqlstate = "23514"};
static const struct error timed_out = {.code = ERROR_SQL, .sqlstate = "57014"};
static const struct error disk_full = {.code = ERROR_SQL, .sqlstate = "53100"};
static const struct error connection_lost = {.code = ERROR_CONNECT};

static void on_alarm(void *arg) {
    struct node_alarm *alarm = arg;
    node_step *step = alarm->step;
    if (step && alarm->at_ms == sim_now()) {
        alarm->step = nullptr;
        step(alarm->node);
    }
}

static void set_alarm(struct node_alarm *alarm, uint64_t delay_ms, node_step *step) {
    alarm->step = step;
    alarm->at_ms = sim_now() + delay_ms;
    sim_after(delay_ms, on_alarm, alarm);
}

// ---- an operation

static void then(struct node *node, node_step *step) {
    set_alarm(&node->session, sim_between(0, 4), step);
}

static struct node_operation *begin(struct node *node, node_step *first, node_step *last) {
    sim_require(!node->operation.answer, "relay %d has two operations in flight", node->id);
    node->operation = (struct node_operation){.answer = last};
    then(node, first);
    return &node->operation;
}

static void answer(struct node *node) {
    node_step *step = node->operation.answer;
    node->operation.answer = nullptr;
    step(node);
}

// ---- passes and retries

static const struct error *error_of(const struct node *node, const struct event *event) {
    if (sim_now() < node->disk_full_until_ms) {
        return &disk_full;
    }
    if (event->kind == EVENT_SLOW && !node->operation.skips_slow) {
        return &timed_out;
    }
    return event->kind == EVENT_BAD ? &bad_data : nullptr;
}

static void lose_session(struct node *node) {
    node_disconnect(node, false, 100);
}

static void commit(struct node *node) {
    struct node_operation *operation = &node->operation;
    for (int i = 0; i < operation->claimed_count && !operation->error; i++) {
        operation->error = error_of(node, &outbox.events[operation->claimed[i]]);
    }
    for (int i = 0; i < operation->claimed_count && !operation->error; i++) {
        struct event *event = &outbox.events[operation->claimed[i]];
        if (event->kind == EVENT_SPECIAL && operation->window && sim_chance(0.5)) {
            operation->pass.deferred = true;
        } else if (!sim_chance(0.01)) { // else the row changed between the snapshot and the lock
            sim_require(event->state != EVENT_FANNED_OUT, "G3: event %" PRId64 " is fanned out twice",
                        operation->claimed[i]);
            event->state = EVENT_FANNED_OUT;
            operation->pass.events++;
        }
    }
    operation->pass.claim.unfinished = operation->pass.events < operation->claimed_count;
    operation->pass.jobs = operation->pass.events * (int64_t)sim_between(0, sim_chance(0.9) ? 2 : 100);
    operation->pass.reads_rows = sim_chance(0.3);
    operation->pass.commit_ms = (double)sim_between(0, 5); // so that the relay does not always gather
    outbox_end(operation->xid, !operation->error);
    set_alarm(&node->session, sim_between(0, 2) + node->answer_delay_ms, node->loses_answer ? lose_session : answer);
    node->commit_delay_ms = node->answer_delay_ms = 0;
    node->loses_answer = false;
}

enum lock_result { LOCK_TAKEN, LOCK_SKIPPED, LOCK_BLOCKED };

static enum lock_result lock_result_of(const struct event *event, bool skip_locked) {
    if (!event->holder) {
        return LOCK_TAKEN;
    }
    return skip_locked ? LOCK_SKIPPED : LOCK_BLOCKED;
}

// FOR UPDATE SKIP LOCKED.
static void claim_event(struct node *node, int64_t seq) {
    struct node_operation *operation = &node->operation;
    struct event *event = &outbox.events[seq];
    enum lock_result result = lock_result_of(event, true);
    sim_require(result != LOCK_BLOCKED, "a claim of relay %d waits for the lock of event %" PRId64, node->id, seq);
    if (result == LOCK_SKIPPED) {
        event->skipped_by |= 1u << node->id;
        return;
    }
    if (!operation->xid) {
        operation->xid = outbox_begin();
    }
    event->holder = operation->xid;
    event->skipped_by &= ~(1u << node->id);
    operation->claimed[operation->claimed_count++] = seq;
    sim_trace("relay %d claims event %" PRId64 " in transaction %" PRIu64, node->id, seq, operation->xid);
}

static void end_claim(struct node *node) {
    if (node->operation.claimed_count > 0) {
        set_alarm(&node->session, sim_between(0, 8) + node->commit_delay_ms, commit);
    } else {
        outbox_end(node->operation.xid, true);
        then(node, answer);
    }
}

// A relay may leave an event to its sweep only if it found the event locked.
static bool may_skip(const struct node *node, const struct event *event) {
    return event->skipped_by & 1u << node->id;
}

// Below the base it may also leave an event to a step that is still to come.
static bool awaits_step(const struct node *node, int64_t seq) {
    const struct sweep *sweep = &node->relay.water.scan.sweep;
    return seq < node->relay.water.scan.base &&
           ((sweep->wanted && sweep->wanted_from <= seq) || (sweep->under_way && sweep->step.lowest <= seq));
}

static void claim_batch(struct node *node) {
    struct node_operation *operation = &node->operation;
    struct low_water_claim *claim = &operation->pass.claim;
    outbox_snapshot(operation->xid, &claim->snapshot);
    node->owes_pass = false;
    const struct queue_scan *scan = &node->relay.water.scan;
    int64_t start = outbox_window_start(operation->window), end = MIN(outbox.last_seq, operation->window->highest);
    for (int64_t seq = outbox.first_open; seq <= end && operation->claimed_count < NODE_BATCH_SIZE; seq++) {
        if (outbox.events[seq].state != EVENT_WAITING) {
            continue;
        }
        if (seq > start) {
            claim_event(node, seq);
        } else if (seq < scan->base) {
            operation->left_to_steps[seq] = scan->kind != SCAN_STEP;
        } else {
            sim_require(may_skip(node, &outbox.events[seq]), "G2: a claim of relay %d skips event %" PRId64, node->id,
                        seq);
        }
    }
    if (operation->claimed_count > 0) {
        claim->lowest = operation->claimed[0];
        claim->highest = operation->claimed[operation->claimed_count - 1];
    }
    claim->full = operation->claimed_count == NODE_BATCH_SIZE;
    claim->duration_ms = node->sweeps_are_slow && end - start > 5 ? 9 : 0.1;
    claim->cost =
        (struct scan_cost){node->sweeps_are_slow ? MAX(end - start, 0) * node->entries_per_seq : 0, outbox.last_seq, 0};
    if (claim->cost.entries > 10 * SCAN_ENTRIES && node->relay.water.scan.measured && sim_chance(0.5)) {
        operation->error = &timed_out;
    }
    end_claim(node);
}

static void sample_xid(struct node *node) {
    node->operation.xid = outbox_begin();
    node->operation.pass.sample.xid = node->operation.xid;
    then(node, claim_batch);
}

static void sample_sequence(struct node *node) {
    node->operation.pass.sample.seq = outbox.last_seq;
    then(node, sample_xid);
}

static void answer_pass(struct node *node) {
    struct node_operation done = node->operation; // the core starts the next operation during the call
    relay_on_pass(&node->relay, &done.pass, done.error);
    for (int64_t seq = outbox.first_open; seq <= outbox.last_seq && !done.error; seq++) {
        const struct event *event = &outbox.events[seq];
        sim_require(!done.left_to_steps[seq] || event->state != EVENT_WAITING || may_skip(node, event) ||
                        awaits_step(node, seq),
                    "G2: no step of relay %d will find event %" PRId64, node->id, seq);
    }
}

static void port_pass(void *arg, const struct low_water_plan *plan, bool probe_first,
                      const struct relay_conditions *conditions) {
    struct node *node = arg;
    struct node_operation *operation = begin(node, plan->sample ? sample_sequence : claim_batch, answer_pass);
    node->window = plan->window;
    operation->window = &node->window;
    operation->skips_slow = conditions->skip_count > 0;
}

static bool is_pending(const struct event *event) {
    return event->state == EVENT_WAITING || event->state == EVENT_SET_ASIDE;
}

static void claim_suspects(struct node *node) {
    for (size_t i = 0; i < node->operation.suspect_count; i++) {
        int64_t seq = node->operation.suspects[i].seq;
        if (is_pending(&outbox.events[seq])) {
            claim_event(node, seq);
        }
    }
    end_claim(node);
}

static void answer_retry(struct node *node) {
    struct relay_pass pass = node->operation.pass;
    relay_on_retry(&node->relay, &pass, node->operation.error);
}

static void port_retry(void *arg, const struct relay_suspect *suspects, size_t count, bool patient,
                       const struct relay_conditions *conditions) {
    struct node_operation *operation = begin(arg, claim_suspects, answer_retry);
    memcpy(operation->suspects, suspects, count * sizeof *suspects);
    operation->suspect_count = count;
    operation->skips_slow = conditions->skip_count > 0;
}

// ---- events that failed

static void list(struct node *node) {
    struct node_operation *operation = &node->operation;
    int64_t start = outbox_window_start(&node->window);
    for (int64_t seq = 1; seq <= outbox.last_seq && operation->suspect_count < NODE_BATCH_SIZE; seq++) {
        const struct event *event = &outbox.events[seq];
        bool due = event->state == EVENT_SET_ASIDE && event->retry_at_ms <= sim_now();
        bool in_batch = event->state == EVENT_WAITING && start < seq && seq <= node->window.highest;
        if (operation->which == RELAY_SUSPECTS_DUE ? due : in_batch) {
            operation->suspects[operation->suspect_count++] = (struct relay_suspect){seq, event->attempts};
        }
    }
    then(node, answer);
}

static void answer_list(struct node *node) {
    struct node_operation done = node->operation;
    relay_on_list(&node->relay, done.suspects, done.suspect_count, done.error);
}

static void port_list(void *arg, enum relay_suspects which) {
    begin(arg, list, answer_list)->which = which;
}

static void answer_examine(struct node *node) {
    static const struct relay_examined slow = {.subscription = 7, .key = "7:1", .slow = true}, none = {0};
    bool found = outbox.events[node->operation.suspects[0].seq].kind == EVENT_SLOW && !node->operation.skips_slow;
    relay_on_examine(&node->relay, found ? &slow : &none, node->operation.error);
}

static void port_examine(void *arg, int64_t seq, int after_subscription, unsigned limit_ms,
                         const struct relay_conditions *conditions) {
    struct node_operation *operation = begin(arg, answer, answer_examine);
    operation->suspects[0].seq = seq;
    operation->skips_slow = conditions->skip_count > 0;
}

// relay/sql/fail.sql. The model waits for the row lock; the statement skips it.
static void count_failure(struct node *node) {
    struct node_operation *operation = &node->operation;
    struct event *event = &outbox.events[operation->suspects[0].seq];
    if (lock_result_of(event, false) == LOCK_BLOCKED) {
        set_alarm(&node->session, 5, count_failure);
        return;
    }
    operation->counted = is_pending(event) && event->attempts == operation->suspects[0].attempts;
    if (operation->counted) {
        operation->poisoned = ++event->attempts == POISON_ATTEMPTS;
        event->state = operation->poisoned ? EVENT_POISONED : EVENT_SET_ASIDE;
        event->retry_at_ms = sim_now() + RETRY_MS;
    }
    then(node, answer);
}

static void answer_fail(struct node *node) {
    relay_on_fail(&node->relay, node->operation.counted, node->operation.poisoned, node->operation.error);
}

static void port_fail(void *arg, const struct relay_suspect *suspect, const char *reason) {
    struct node *node = arg;
    sim_require(node->operation.error == &bad_data && node->operation.suspect_count == 1,
                "event %" PRId64 " is blamed for a failure that is not its own", suspect->seq);
    begin(node, count_failure, answer_fail)->suspects[0] = *suspect;
}

// ---- sleep and time

static void unlock(struct node *node) {
    node->holds_awake_lock = false;
    relay_on_asleep(&node->relay);
}

static void port_set_awake(void *arg, bool awake) {
    struct node *node = arg;
    if (awake) {
        node->holds_awake_lock = true;
    } else {
        set_alarm(&node->unlock, sim_between(0, 10), unlock);
    }
}

static void on_notify(struct node *node) {
    node->owes_pass = true;
    relay_on_wake(&node->relay);
}

void node_on_commit(struct node *node, bool notifies) {
    node->owes_pass = node->owes_pass || node->holds_awake_lock;
    if (notifies && sim_now() >= node->deaf_until_ms) {
        set_alarm(&node->notify, sim_between(0, 3), on_notify);
    }
}

static void on_timer(struct node *node) {
    relay_on_timer(&node->relay);
}

static void port_wait(void *arg, uint64_t ms) {
    struct node *node = arg;
    const struct relay *relay = &node->relay;
    uint64_t pace_ms = relay->options.pace_ms, longest_ms = pace_ms == 0 ? 1 : pace_ms > 50 ? pace_ms : 50;
    sim_require(relay->state != RELAY_LINGERING || relay->woken || (ms >= pace_ms && ms <= longest_ms),
                "relay %d rests for %" PRIu64 " ms", node->id, ms);
    set_alarm(&node->timer, ms, on_timer);
}

static uint64_t port_now_ms(void *arg) {
    const struct node *node = arg;
    return sim_now() + (uint64_t)node->id * 1000003; // the clocks of the nodes differ
}

// ---- life cycle

static void on_connected(struct node *node) {
    sim_trace("relay %d connects", node->id);
    relay_on_up(&node->relay);
}

void node_start(struct node *node, int id, const struct relay_options *options) {
    *node = (struct node){.id = id, .sweeps_are_slow = true, .entries_per_seq = sim_chance(0.5) ? 1 : 10000};
    node->port = (struct relay_store){
        .arg = node,
        .pass = port_pass,
        .list = port_list,
        .examine = port_examine,
        .retry = port_retry,
        .fail = port_fail,
        .set_awake = port_set_awake,
        .wait = port_wait,
        .now_ms = port_now_ms,
    };
    node->session.node = node->timer.node = node->unlock.node = node->notify.node = node;
    relay_init(&node->relay, &node->port, options);
    set_alarm(&node->session, sim_between(0, 300), on_connected);
}

void node_disconnect(struct node *node, bool killed, uint64_t down_ms) {
    sim_trace("relay %d %s", node->id, killed ? "is killed" : "loses its session");
    if (node->operation.answer) { // like db_conn: first the operation fails, then the connection is reported down
        outbox_end(node->operation.xid, false);
        node->operation.error = &connection_lost;
        answer(node);
    }
    relay_on_down(&node->relay);
    if (killed) {
        struct relay_options options = node->relay.options;
        relay_init(&node->relay, &node->port, &options);
    }
    node->holds_awake_lock = false;
    node->timer.step = node->unlock.step = node->notify.step = nullptr;
    set_alarm(&node->session, down_ms, on_connected);
}

// In the operation in flight. A sweep may claim events below the mark.
static bool has_claimed(const struct node *node, int64_t seq) {
    for (int i = 0; node->operation.answer && i < node->operation.claimed_count; i++) {
        if (node->operation.claimed[i] == seq) {
            return true;
        }
    }
    return false;
}

void node_check(const struct node *node) {
    if (node->relay.state == RELAY_DOWN) {
        return;
    }
    int64_t mark = low_water_mark(&node->relay.water);
    sim_require(mark <= outbox.last_seq, "G2: the mark of relay %d is ahead of the sequence", node->id);
    for (int64_t seq = outbox.first_open; seq <= mark; seq++) {
        const struct event *event = &outbox.events[seq];
        sim_require(event->state != EVENT_UNCOMMITTED && (event->state != EVENT_WAITING || may_skip(node, event) ||
                                                          awaits_step(node, seq) || has_claimed(node, seq)),
                    "G2: the mark of relay %d has passed event %" PRId64, node->id, seq);
    }
    sim_require(node->session.step || node->timer.step || node->unlock.step, "relay %d is stuck", node->id);
    if (node->relay.state == RELAY_ASLEEP) {
        sim_require(!node->holds_awake_lock, "relay %d sleeps with the awake lock", node->id);
        bool in_reserve = node->relay.in_reserve;
        sim_require((!node->owes_pass && !in_reserve) ||
                        node->timer.at_ms <= sim_now() + (in_reserve ? DUTY_RESERVE_MS : HINT_DELAY_MS),
                    "relay %d sleeps through a wake-up", node->id);
    }
}
