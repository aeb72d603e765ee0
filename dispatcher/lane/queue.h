// queue: what the lane knows about the jobs of each subscription: how many may be claimed now, and from which seq
// (common/queue/queue_scan.h).
//
// Each shard has one owner, so the limits kept here (slots, rate, health) are exact for the whole fleet.
//
// Most queues have nothing to do, and the lane's frequent loops must not visit them. So a queue is one of:
//
//   AWAKE   it may have work of any kind. Whatever gives a queue work calls queue_stir
//   DOZING  it only waits for a pause or a probe that is seconds away. Only queue_table_settle visits it
//   ASLEEP  no loop visits it
#pragma once
#include "dispatcher/lane/batcher.h"
#include "dispatcher/lane/fair_share.h"
#include "dispatcher/lane/headroom.h"
#include "dispatcher/lane/health.h"
#include "dispatcher/lane/job_store.h"
#include "dispatcher/lane/rate_limit.h"
#include "dispatcher/lane/shard.h"
#include "dispatcher/lane/subscription.h"
#include <stddef.h>
#include <stdint.h>
#include <uthash.h>

constexpr int QUEUE_SETTLE_MS = 1000;

// A scan that holds the jobs of an inactive subscription, step by step.
struct hold_progress {
    enum { HOLD_DUE, HOLD_ASKED, HOLD_DONE } state;
    int64_t after_seq;
};

// The pull in flight (pull.c). All zero if there is none.
struct pull {
    struct lane *lane;
    struct subscription_version *version;
    uint64_t began_ms;
};

enum queue_activity { QUEUE_ASLEEP, QUEUE_DOZING, QUEUE_AWAKE };

struct queue {
    UT_hash_handle hh;
    enum queue_activity activity;
    struct queue *prev, *next;            // in the list of its activity
    int id;                               // of the subscription
    bool may_have_jobs;                   // false after a claim found fewer jobs than it asked for
    bool removed;                         // it is freed with its last job
    int in_flight;                        // jobs that hold a slot
    int behind;                           // of those, jobs that wait for an earlier one of their subject
    int sharing;                          // further jobs in the batches of those slots
    int foreign_leases;                   // running leases of former owners; they hold slots too
    int leases_before;                    // the same, by the count before the last
    bool outdated;                        // no claims until its row is loaded again
    struct subscription_version *version; // the newest
    struct queue_table *table;

    size_t bytes;        // of the events in flight
    struct slot_use use; // how long it holds slots
    struct health health;
    struct headroom headroom;
    struct rate_limit rate_limit; // settings.rate
    uint64_t quiet_until_ms;      // no claims before this
    uint64_t rest_until_ms;       // the same, but --once waits for it, and a change of the subscription keeps it
    int depth;                    // of a broker: the jobs of one subject that it sends in about half a second
    bool slow;                    // its latest ordered claim was in a slow round

    // While slots are shared, the first queue of each customer counts for all of them.
    UT_hash_handle by_customer;
    struct slot_customer customer;

    struct batcher batcher;
    struct delivery *batch_last; // of the batch that is being filled

    struct queue_scan scan;
    uint64_t watch_ms;      // until then, its jobs may become ready without a hint
    bool claiming;          // a claim is in flight
    uint64_t check_ms;      // from then on, the next ordered claim starts at seq 0
    bool unchecked_below;   // the last claim found too few jobs, and did not start from the base
    int simple_after;       // the number of general claims until the next simple one
    struct job_claim claim; // the latest
    bool scanned;           // its range came from the scan
    bool busy;              // the claim before it brought jobs
    int found;              // jobs that it brought
    int accepted;           // of those, jobs that took a slot; only they count towards the rate
    int64_t highest_found, lowest_left;
    struct pull pull;

    struct hold_progress hold_ready, hold_retries;
    bool may_have_held;
    int releasing;         // held jobs that the latest request asked for
    int64_t release_after; // the seq at which the last full step ended
    double release_credit; // held jobs that settings.resume_rate allowed at release_ms
    uint64_t release_ms;
};

struct queue_table {
    struct queue *by_id;
    struct queue *by_activity[QUEUE_AWAKE + 1]; // the awake ones in the order of their turns
    const struct sink *sink;                    // borrows
    int last_polled;                            // an id; the next turn of polls begins after it
    // Working memory of queue_table_choose.
    struct slot_want *wants;
    struct queue **wanting;
    size_t capacity;
};

// NOLINTNEXTLINE(bugprone-macro-parentheses): name is declared here
#define QUEUE_FOREACH(table, name) for (struct queue *name = (table)->by_id; name; name = name->hh.next)
// NOLINTBEGIN(bugprone-macro-parentheses)
#define QUEUE_FOREACH_AWAKE(table, name)                                                                               \
    for (struct queue *name = (table)->by_activity[QUEUE_AWAKE]; name; name = name->next)
// NOLINTEND(bugprone-macro-parentheses)

void queue_table_init(struct queue_table *table, const struct sink *sink);
void queue_table_close(struct queue_table *table); // nothing may be in flight
void queue_table_apply(struct queue_table *table, const struct subscription_change *change, uint64_t now_ms);
void queue_table_wake(struct queue_table *table, uint64_t shards, int64_t lowest); // queue_wake for each
// Wakes the next `most` queues of these shards. The queues take turns.
void queue_table_wake_some(struct queue_table *table, uint64_t shards, int most);
// Lets queues doze or sleep, and ends dozing. Call it at least every QUEUE_SETTLE_MS, with the shards that are owned.
void queue_table_settle(struct queue_table *table, uint64_t shards, uint64_t now_ms);
// Shares `room` of the lane's `total` slots among the queues of these shards (fair_share.h). Writes up to `most`
// claims and returns their number.
size_t queue_table_choose(struct queue_table *table, uint64_t shards, int total, int room, uint64_t now_ms,
                          struct job_claim *ret_claims, size_t most);
// When the first queue that only waits for time may be chosen. UINT64_MAX if none waits.
uint64_t queue_table_next_ms(const struct queue_table *table, uint64_t shards, uint64_t now_ms);
// True if a queue may have jobs to send now, or as soon as its rate allows.
bool queue_table_has_work(const struct queue_table *table, uint64_t shards, uint64_t now_ms);
bool queue_table_has_held(const struct queue_table *table, uint64_t shards);

struct queue *queue_find(const struct queue_table *table, int id); // NULL if unknown or removed

static inline bool queue_is_in(const struct queue *queue, uint64_t shards) {
    return shards & shard_bit(shard_of(queue->id));
}
// True if the owner of these shards delivers its jobs.
static inline bool queue_is_served(const struct queue *queue, uint64_t shards) {
    return queue_is_in(queue, shards) && !queue->removed && queue->version->active;
}

void queue_stir(struct queue *queue);                       // makes it awake
void queue_watch(struct queue *queue, uint64_t until_ms);   // its jobs may become ready without a hint
void queue_probe_now(struct queue *queue, uint64_t now_ms); // even if its receiver is failing
void queue_wake(struct queue *queue, int64_t lowest);       // it may have jobs from this seq on; INT64_MAX if unknown
void queue_recheck(struct queue *queue);                    // it may have ready or held jobs, at any seq
void queue_notice_jobs(struct queue *queue);    // a poll: it may have jobs to claim, or to hold if it is inactive
void queue_notice_retries(struct queue *queue); // some have become ready
void queue_start_at(struct queue *queue, int64_t start, uint64_t now_ms); // vacuum is behind; no job is below `start`
bool queue_is_within_limits(const struct queue *queue, uint64_t now_ms);  // max_in_flight and rate allow one more job
void queue_pause(struct queue *queue, uint64_t until_ms);
void queue_rest(struct queue *queue, uint64_t until_ms);
// True while the sink resolves its host. The queue is then paused briefly, so the look-up holds no slot.
bool queue_waits_for_name(struct queue *queue, uint64_t now_ms);

// A claim: begun, told each job that it brought or left, then finished.
struct job_claim queue_claim(struct queue *queue, int slots, int64_t lowest, int64_t highest);
void queue_claim_found(struct queue *queue, int64_t event_seq);
void queue_claim_left(struct queue *queue, int64_t event_seq);
void queue_claim_outdated(struct queue *queue);
void queue_claim_answered(struct queue *queue, const struct scan_cost *cost, uint64_t claimed_ms, uint64_t now_ms);
void queue_claim_failed(struct queue *queue, uint64_t now_ms);
void queue_claim_timed_out(struct queue *queue, uint64_t claimed_ms, uint64_t now_ms);

// A job: takes a slot, reports its outcome, returns the slot. The version stays valid in between.
struct subscription_version *queue_take_slot(struct queue *queue, size_t bytes, uint64_t now_ms);
void queue_learn(struct queue *queue, const struct attempt_outcome *outcome, uint64_t now_ms, double unit);
void queue_return_slot(struct queue *queue, struct subscription_version *version, size_t bytes, uint64_t started_ms,
                       uint64_t now_ms);

// A further job of a batch takes memory, but no slot.
struct subscription_version *queue_share_slot(struct queue *queue, size_t bytes);
void queue_leave_slot(struct queue *queue, struct subscription_version *version, size_t bytes);

// Subjects of an ordered queue. `slots` is the number that the subject's jobs hold now.
void queue_subject_grew(struct queue *queue, int slots);
// One of its jobs was sent waited_ms after its claim, behind `ahead` others.
void queue_subject_advanced(struct queue *queue, int ahead, uint64_t waited_ms);
// One of its jobs has ended. Returns how many of its blocked jobs should become ready.
int queue_subject_shrank(struct queue *queue, int slots);

// Held jobs: how many may be released now, and how many of those were.
int queue_may_release(struct queue *queue, uint64_t now_ms, int most);
void queue_released(struct queue *queue, int asked, int count);
