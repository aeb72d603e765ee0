// relay_store: the port between the relay's core and the outbox. relay_store_pg.c implements it on PostgreSQL, and
// tests/relay/sim on a model.
//
// One operation is in flight at a time; set_awake(true) does not count. Each operation calls its relay_on_* function
// exactly once, after it has returned. Pointer arguments are valid only during the call.
#pragma once
#include "common/base/error.h"
#include "relay/condition_watch.h"
#include "relay/low_water.h"
#include <stddef.h>
#include <stdint.h>

constexpr int RELAY_BATCH_SIZE = 200; // the limit in sql/claim.sql, isolate.sql and due.sql

// The result of a pass.
struct relay_pass {
    int64_t events;      // fanned out
    int64_t jobs;        // queued as ready
    int64_t poisoned;    // jobs that were poisoned because their condition failed
    bool own_poisoned;   // one of them is not a customer's
    int64_t put_aside;   // conditions of relay_conditions.aside that the database has recorded
    double oldest_age_s; // time since the oldest event of the batch was captured
    struct low_water_claim claim;
    struct low_water_sample sample; // xid 0: no sample was taken
    int64_t bulk_end;               // with a sample: the last event of a large transaction that is next, or 0
    bool deferred;                  // it left claimed events for the next pass on purpose
    bool reads_rows;                // a job is for the index lane, which has the builders too
    double commit_ms;               // the time from the capture of its newest event until it began
};

// The result of an examination. An empty key means that no condition was slow.
struct relay_examined {
    int subscription;
    char key[CONDITION_KEY_BYTES];
    bool slow; // it was slow this once. false: time ran out before this condition was judged
};

// Keys of conditions that must not be evaluated (skip), and those among them that must be put aside.
struct relay_conditions {
    const char *skip[2 * CONDITION_WATCH_SLOTS];
    size_t skip_count;
    const char *aside[CONDITION_WATCH_SLOTS];
    size_t aside_count;
};

// An event that has failed, or that was in a batch that failed.
struct relay_suspect {
    int64_t seq;
    int attempts; // failures since it was captured or requeued
};

enum relay_suspects {
    RELAY_SUSPECTS_BATCH, // the events that a failed pass had claimed
    RELAY_SUSPECTS_DUE,   // events that were set aside and are due; requeued ones come first
};

struct relay_store {
    void *arg;
    // Claims a batch and fans it out. It may defer events, but of three passes in a row, one folds or fans out some.
    // probe_first: an event is unlikely, so check with a cheaper statement first.
    void (*pass)(void *arg, const struct low_water_plan *plan, bool probe_first,
                 const struct relay_conditions *conditions);
    void (*list)(void *arg, enum relay_suspects which);
    // Looks for a condition that is slow for this event, among the subscriptions above an id, for at most limit_ms.
    void (*examine)(void *arg, int64_t seq, int after_subscription, unsigned limit_ms,
                    const struct relay_conditions *conditions);
    // Fans out these events in one transaction. patient: without the time limit for conditions.
    void (*retry)(void *arg, const struct relay_suspect *suspects, size_t count, bool patient,
                  const struct relay_conditions *conditions);
    // Counts a failure: the event is set aside, or poisoned.
    void (*fail)(void *arg, const struct relay_suspect *suspect, const char *reason);
    // Tells writers whether this relay is awake. Only false is answered, with relay_on_asleep.
    void (*set_awake)(void *arg, bool awake);
    void (*wait)(void *arg, uint64_t ms); // one timer: replaces an earlier wait; calls relay_on_timer
    uint64_t (*now_ms)(void *arg);        // monotonic
};
