#include "tests/relay/sim/outbox.h"
#include "tests/support/sim.h"
#include <assert.h>
#include <inttypes.h>

struct outbox outbox;

uint64_t outbox_begin(void) {
    assert(outbox.running_count < OUTBOX_TRANSACTIONS);
    outbox.running[outbox.running_count++] = ++outbox.last_xid;
    return outbox.last_xid;
}

bool outbox_is_running(uint64_t xid) {
    for (int i = 0; i < outbox.running_count; i++) {
        if (outbox.running[i] == xid) {
            return true;
        }
    }
    return false;
}

void outbox_insert(uint64_t xid, enum event_kind kind) {
    if (outbox.last_seq < OUTBOX_EVENTS) {
        outbox.events[++outbox.last_seq] = (struct event){.state = EVENT_UNCOMMITTED, .kind = kind, .holder = xid};
        sim_trace("transaction %" PRIu64 " inserts event %" PRId64, xid, outbox.last_seq);
    }
}

void outbox_end(uint64_t xid, bool commit) {
    if (!outbox_is_running(xid)) {
        return;
    }
    sim_trace("transaction %" PRIu64 " %s", xid, commit ? "commits" : "rolls back");
    int kept = 0;
    for (int i = 0; i < outbox.running_count; i++) {
        if (outbox.running[i] != xid) {
            outbox.running[kept++] = outbox.running[i];
        }
    }
    outbox.running_count = kept;
    if (xid > outbox.last_ended_xid) {
        outbox.last_ended_xid = xid;
    }
    outbox.first_open = outbox.last_seq + 1;
    for (int64_t seq = outbox.last_seq; seq > 0; seq--) {
        struct event *event = &outbox.events[seq];
        if (event->holder == xid) {
            event->holder = 0;
            if (event->state == EVENT_UNCOMMITTED) {
                event->state = commit ? EVENT_WAITING : EVENT_ABSENT;
            }
        }
        if (event->state == EVENT_UNCOMMITTED || event->state == EVENT_WAITING) {
            outbox.first_open = seq;
        }
    }
}

void outbox_snapshot(uint64_t own_xid, struct low_water_snapshot *ret_snapshot) {
    ret_snapshot->xmax = outbox.last_ended_xid + 1;
    ret_snapshot->running_count = 0;
    for (int i = 0; i < outbox.running_count && outbox.running[i] < ret_snapshot->xmax; i++) {
        if (outbox.running[i] != own_xid) {
            ret_snapshot->running[ret_snapshot->running_count++] = outbox.running[i];
        }
    }
}

int64_t outbox_window_start(const struct low_water_window *window) {
    int64_t start = window->top;
    for (int i = 0; i < window->writer_count; i++) {
        if (!outbox_is_running(window->writers[i].xid) && window->writers[i].floor < start) {
            start = window->writers[i].floor;
        }
    }
    return start;
}
