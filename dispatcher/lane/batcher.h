// batcher: how many jobs of a webhook share one request. Pure.
//
// The size starts at batch_size. It is halved when a batch is split or times out, and doubles again after two
// deliveries. Only batches that were claimed at the present size count for that: the successes of earlier requests
// would otherwise undo a split before the rejected jobs are claimed again.
#pragma once
#include <stddef.h>

struct batcher {
    int size_most;      // settings.batch_size; 0: the subscription sends no batches
    size_t bytes_most;  // settings.batch_bytes
    int size;           // the present limit
    unsigned epoch;     // counts the changes of the size
    int deliveries;     // of batches that were claimed in this epoch
    size_t event_bytes; // the mean of the latest claim that brought jobs, with the comma

    // The latest claim.
    unsigned claim_epoch;
    int slots_left;
    size_t claimed_jobs, claimed_bytes;
    int open_jobs; // of the batch that is being filled
    size_t open_bytes;
};

enum batch_place {
    BATCH_OPENS, // the job is the first of a request, and takes a slot
    BATCH_JOINS, // it follows the job that was placed before it
    BATCH_FULL,  // the claim's slots are used up
};

void batcher_set(struct batcher *batcher, int size_most, size_t bytes_most); // a claim may be in flight
int batcher_expected_jobs(const struct batcher *batcher);                    // that fill one request; at least 1

void batcher_begin_claim(struct batcher *batcher, int slots);
enum batch_place batcher_place(struct batcher *batcher, size_t body_bytes);

void batcher_halve(struct batcher *batcher, int jobs); // a batch of this many jobs was too much
void batcher_delivered(struct batcher *batcher, unsigned claim_epoch);
