// outbox: a model of what the relay needs from PostgreSQL: a sequence, transaction ids, snapshots, events and row
// locks. It holds no pointers, so a copy of it is a standby.
#pragma once
#include "relay/low_water.h"

constexpr int OUTBOX_EVENTS = 400;
constexpr int OUTBOX_TRANSACTIONS = 64;

enum event_state { EVENT_ABSENT, EVENT_UNCOMMITTED, EVENT_WAITING, EVENT_SET_ASIDE, EVENT_POISONED, EVENT_FANNED_OUT };

enum event_kind {
    EVENT_SIMPLE,
    EVENT_SPECIAL, // a pass may defer it
    EVENT_SLOW,    // a pass times out unless it skips the slow condition
    EVENT_BAD,     // a pass fails
};

struct event {
    enum event_state state;
    enum event_kind kind;
    uint64_t holder; // the open transaction that inserted or locked it; 0: none
    int attempts;
    uint64_t retry_at_ms;
    unsigned skipped_by; // a bit for each relay whose last claim of it found it locked
};

struct outbox {
    int64_t last_seq;
    int64_t first_open; // no event below it is uncommitted or waiting
    uint64_t last_xid, last_ended_xid;
    uint64_t running[OUTBOX_TRANSACTIONS]; // ascending
    int running_count;
    struct event events[OUTBOX_EVENTS + 1]; // by seq
};

extern struct outbox outbox;

uint64_t outbox_begin(void); // returns a new transaction id
bool outbox_is_running(uint64_t xid);
void outbox_insert(uint64_t xid, enum event_kind kind); // does nothing when the outbox is full
// Ends a transaction and releases its locks. Does nothing if it is not running.
void outbox_end(uint64_t xid, bool commit);
// Like pg_current_snapshot, it lists neither the caller's own id nor ids above the highest one that has ended.
void outbox_snapshot(uint64_t own_xid, struct low_water_snapshot *ret_snapshot);
int64_t outbox_window_start(const struct low_water_window *window); // relay/sql/window.sql
