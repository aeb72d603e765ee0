// index_queue: the deliveries of one index subscription, and which of them may run together.
//
// Invariants: each item is finished exactly once. A subject is in one batch at a time. For a serial engine, only the
// batch or walk step that holds the write lock reads rows and writes documents.
//
// One batch reads at a time, and the next collects what arrives meanwhile. Statements share a session, so a second
// would only wait there. It would also keep its few slots apart for good, and a small batch costs as much as a large
// one.
#pragma once
#include "common/base/backoff.h"
#include "dispatcher/index/index_io.h"
#include <uthash.h>

// One delivery.
struct index_item {
    struct index_item *prev, *next;
    const struct delivery *delivery;
    sink_done *done;
    void *done_arg;
    struct index_subject *subject; // NULL outside of a batch
};

struct index_queue {
    int subscription_id;
    int uses;                         // versions of the subscription, and running batches
    struct index_io *io;              // borrows; NULL after the sink has closed
    struct index_item *rows, *tables; // waiting for a batch and for a walk, in order of arrival
    struct index_pull *pull;          // owned; waiting for the session
    int pull_most;                    // jobs, after a pull whose turn was too short for its batch; 0: no limit
    bool batch_is_reading;            // its statement is in flight
    bool write_locked;
    bool walk_wrote_last; // the write lock goes to the walk and to batches in turns
    int64_t batch_number;
    struct index_subject *subjects; // of the running batches
    struct index_walk *walk;        // the running walk, or NULL
    struct backoff backoff;
    uint64_t busy_since_ms, busy_until_ms; // of the latest series of reads that found a table locked
    UT_hash_handle hh;
};

void index_queue_add(struct index_queue *queue, const struct delivery *delivery, sink_done *done, void *done_arg);
// Removes and returns the first row items that belong to one version of the subscription. Skips subjects that are in
// another batch. Takes the write lock for a serial engine. Returns NULL if nothing can start now.
struct index_item *index_queue_take_batch(struct index_queue *queue);
// Reports the outcome and frees the item, which must be in no list.
void index_queue_finish(struct index_queue *queue, struct index_item *item, const struct attempt_outcome *outcome);
// The same for every item of a list, which becomes empty.
void index_queue_finish_all(struct index_queue *queue, struct index_item **items,
                            const struct attempt_outcome *outcome);
// Updates the backoff after a write. If the target failed, adds a pause of the whole subscription to the outcome.
void index_queue_back_off(struct index_queue *queue, struct attempt_outcome *outcome);
// Notes that a read has found a table locked, and returns the pause before the next try. It grows with the lock's age.
uint64_t index_queue_note_busy(struct index_queue *queue, const char *problem);
// Logs that rowbell.index_outrun has queued a rebuild.
void index_queue_log_outrun(const struct index_queue *queue);
