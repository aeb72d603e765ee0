#include "dispatcher/lane/batcher.h"
#include <string.h>
#include <sys/param.h>

constexpr int DELIVERIES_TO_GROW = 2; // one delivery may be only the good half of a rejected batch

static void resize(struct batcher *batcher, int size) {
    batcher->size = MAX(MIN(size, batcher->size_most), 1);
    batcher->epoch++;
    batcher->deliveries = 0;
}

void batcher_set(struct batcher *batcher, int size_most, size_t bytes_most) {
    batcher->size_most = size_most;
    batcher->bytes_most = bytes_most;
    resize(batcher, size_most);
}

int batcher_expected_jobs(const struct batcher *batcher) {
    size_t fitting = (batcher->bytes_most - strlen("[")) / MAX(batcher->event_bytes, 1);
    return (int)MAX(MIN(fitting, (size_t)batcher->size), 1);
}

void batcher_begin_claim(struct batcher *batcher, int slots) {
    batcher->claim_epoch = batcher->epoch;
    batcher->slots_left = slots;
    batcher->claimed_jobs = batcher->claimed_bytes = 0;
    batcher->open_jobs = 0;
}

enum batch_place batcher_place(struct batcher *batcher, size_t body_bytes) {
    size_t bytes = body_bytes + strlen(","); // after the last element it is the bracket
    batcher->claimed_bytes += MIN(bytes, batcher->bytes_most);
    batcher->event_bytes = batcher->claimed_bytes / ++batcher->claimed_jobs;
    if (batcher->open_jobs > 0 && batcher->open_jobs < batcher->size &&
        batcher->open_bytes + bytes <= batcher->bytes_most) {
        batcher->open_jobs++;
        batcher->open_bytes += bytes;
        return BATCH_JOINS;
    }
    if (batcher->slots_left == 0) {
        return BATCH_FULL;
    }
    batcher->slots_left--;
    batcher->open_jobs = 1;
    batcher->open_bytes = strlen("[") + bytes;
    return BATCH_OPENS;
}

void batcher_halve(struct batcher *batcher, int jobs) {
    resize(batcher, MIN(batcher->size, (jobs + 1) / 2));
}

void batcher_delivered(struct batcher *batcher, unsigned claim_epoch) {
    if (claim_epoch == batcher->epoch && ++batcher->deliveries == DELIVERIES_TO_GROW) {
        resize(batcher, 2 * batcher->size);
    }
}
