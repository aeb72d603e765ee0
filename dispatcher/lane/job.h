// job: one claimed job, from its claim until its end is written. A job's stage is the list that it is in, and only
// job_move changes it.
//
//                   | holds a slot of its queue |
//   NEW --accepted--> CLAIMED ----> SENDING --outcome--> ENDED <--round--> CONFIRMING --committed--> FREED
//    |                                 | nothing was sent
//    |                                 v
//    '------cannot be sent now-----> UNSENT <--round--> RETURNING --committed--> FREED
//
// A job that follows another of its subject (chain.h) holds a slot too, and can become UNSENT while it waits:
//
//   NEW --accepted--> BEHIND --the earlier job is delivered--> DUE --tick--> SENDING
//
// A customer's test (testing.c) has no queue and no slot:
//
//   NEW ----> TESTING --outcome--> ENDED
//
// The jobs of a webhook's batch move together. The first holds the slot, and the others share it.
//
// A failed round moves its jobs back. A job may be freed in any stage; its lease then runs out and it is claimed again.
#pragma once
#include "dispatcher/lane/chain.h"
#include "dispatcher/lane/job_store.h"
#include "dispatcher/lane/queue.h"
#include "dispatcher/lane/sink.h"
#include <stdint.h>

struct lane;

enum job_stage {
    JOB_NEW,
    JOB_BEHIND,
    JOB_DUE,
    JOB_CLAIMED,
    JOB_SENDING,
    JOB_ENDED,
    JOB_CONFIRMING,
    JOB_UNSENT,
    JOB_RETURNING,
    JOB_TESTING,
    JOB_FREED
};

struct job {
    struct job *prev, *next; // utlist
    enum job_stage stage;
    struct lane *lane;
    struct queue *queue;                       // set it before it takes a slot; NULL after the slot is given back
    struct subscription_version *version;      // while it holds a slot
    struct subscription_version *test_version; // owned; NULL unless it is a test
    enum { LEASE_HELD, LEASE_RENEWING, LEASE_LOST } lease;
    uint64_t renew_ms;    // when the lease should be renewed
    uint64_t send_by_ms;  // later, the lease of its claim would not cover a request
    uint64_t write_by_ms; // its end may wait until then
    bool shares_slot;     // set it before the job is CLAIMED
    bool was_split;       // it was the first of a batch that is given back after its request
    bool repeats;         // its batch or a former URL has failed; it comes again at once, and uses no retry
    unsigned batch_epoch; // of its claim (batcher.h)
    struct {
        char traceparent[56]; // empty if the request has no span
        int64_t began_us;
    } span; // the tracer's, in the first job of a request
    struct chain_link link;
    struct claimed_job claim;
    struct delivery delivery;
    struct job_end end;
    char *claim_texts, *end_texts, *batch_texts; // owned; the strings of the three members above point into them
    size_t bytes;                                // of claim_texts
};

struct job_lists {
    struct job *first[JOB_FREED];
    int count[JOB_FREED];
    int sharing; // jobs that share a slot
    struct chain *chains;
};

// NULL for NULL.
static inline struct job *job_of_link(struct chain_link *link) {
    return link ? (void *)((char *)link - offsetof(struct job, link)) : nullptr;
}

// The next job of its batch, or NULL. Valid until the batch has its outcome.
static inline struct job *job_next_in_batch(const struct job *job) {
    return job->delivery.next ? (void *)((char *)job->delivery.next - offsetof(struct job, delivery)) : nullptr;
}

static inline bool job_stage_holds_slot(enum job_stage stage) {
    return stage >= JOB_BEHIND && stage <= JOB_SENDING;
}

static inline bool job_is_delivered(const struct job *job) {
    return (job->stage == JOB_ENDED || job->stage == JOB_CONFIRMING) && job->end.fate == JOB_DELIVERED;
}

// As rowbell.order_key; NULL if the event has no subject.
static inline const char *job_order_key(const struct job *job) {
    return job->claim.scoped_subject ? job->claim.scoped_subject : job->claim.subject;
}

struct job *job_new(struct job_lists *lists, const struct claimed_job *claimed, int64_t token); // copies claimed
void job_move(struct job_lists *lists, struct job *job, enum job_stage to, uint64_t now_ms); // to the end of that list
void job_move_all(struct job_lists *lists, enum job_stage from, enum job_stage to, uint64_t now_ms);

// The job has a lease of lease_ms, which was asked for at since_ms. It is renewed in its last third.
void job_lease(struct job *job, uint64_t since_ms, unsigned lease_ms);
// Fills job->end from the sink's outcome. unit is a random number, uniform in [0, 1).
void job_decide(struct job *job, const struct attempt_outcome *outcome, double unit);
// Notes in first->end that its batch was sent with this webhook-id.
void job_note_batch(struct job *first, const char *batch_id);
// The same for a test, whose outcome has no consequences.
void job_decide_test(struct job *job, const struct attempt_outcome *outcome);
// True if job_decide would poison or cancel the job.
bool job_would_give_up(const struct job *job, const struct attempt_outcome *outcome);
// Turns a delivery into a lost attempt, which is retried at once.
void job_repeat(struct job *job);
// Removes the texts that came from the receiver, because the database refused them.
void job_strip(struct job *job);
