#include "common/db/sweep.h"
#include <sys/param.h>

enum {
    LEAST_WIDTH = 16, // seqs in a step
    MOST_WIDTH = 1000000,
    // Nothing says where the finished rows begin after a restart. We assume that no snapshot is older than this many
    // events, so that a sweep needs about a thousand steps to find them.
    MOST_SEQS = 1000 * MOST_WIDTH,
    REST_LEAST_MS = 3000,
    REST_FACTOR = 20, // the pause after a sweep from seq 0, as a multiple of its duration
};

int64_t sweep_clamp(struct sweep *sweep, int64_t lowest) {
    lowest = MAX(lowest, 0); // any login can send a hint
    if (lowest < sweep->base) {
        sweep->wanted_from = sweep->wanted ? MIN(sweep->wanted_from, lowest) : lowest;
        sweep->wanted = true;
    }
    return MAX(lowest, sweep->base);
}

uint64_t sweep_due_ms(const struct sweep *sweep) {
    if (sweep->under_way || sweep->wanted) {
        return 0;
    }
    return sweep->base > 0 ? sweep->due_ms : UINT64_MAX;
}

bool sweep_begin(struct sweep *sweep, uint64_t now_ms) {
    sweep->stepping = !sweep->stepping && sweep->base != INT64_MAX && now_ms >= sweep_due_ms(sweep);
    if (!sweep->stepping) {
        return false;
    }
    if (!sweep->under_way) {
        sweep->first = sweep->step.lowest = now_ms >= sweep->due_ms ? 0 : sweep->wanted_from;
        sweep->under_way = true;
        sweep->wanted = false;
        sweep->width = LEAST_WIDTH;
        sweep->entries = 0;
        sweep->began_ms = now_ms;
    }
    int64_t cheap_below = MAX(sweep->cheap_below, sweep->newest - MOST_SEQS);
    sweep->step.highest = MIN(MAX(sweep->step.lowest + sweep->width, cheap_below), sweep->base) - 1;
    return true;
}

static void end_claim(struct sweep *sweep, int64_t entries, int64_t reached) {
    if (entries > SWEEP_ENTRIES || sweep->base > reached) { // or the sequence went back, in a failover
        sweep->base = reached;
    } else if (sweep->base == 0) {
        sweep->cheap_below = reached;
    }
}

static void end_sweep(struct sweep *sweep, uint64_t now_ms) {
    sweep->under_way = false;
    if (sweep->first == 0) {
        uint64_t rest_ms = MAX((now_ms - sweep->began_ms) * REST_FACTOR, REST_LEAST_MS);
        sweep->due_ms = now_ms + MIN(rest_ms, sweep->rest_most_ms ? sweep->rest_most_ms : SWEEP_REST_MOST_MS);
    }
    // A wanted sweep must still reach the seqs that its claims have skipped.
    if (sweep->entries <= SWEEP_ENTRIES / 2 && !sweep->wanted) {
        sweep->base = MIN(sweep->base, sweep->first);
    }
}

static void end_step(struct sweep *sweep, int64_t entries, int64_t reached, uint64_t now_ms) {
    sweep->entries += entries;
    if (sweep->first == 0 && sweep->entries <= SWEEP_ENTRIES / 2) {
        sweep->cheap_below = reached;
    } else if (entries > 2 * SWEEP_ENTRIES && sweep->step.lowest < sweep->cheap_below) {
        sweep->cheap_below = 0; // a backlog has been worked off there
    }
    int64_t fitting = sweep->width * SWEEP_ENTRIES / MAX(entries, SWEEP_ENTRIES / 2); // at most twice as wide
    sweep->width = MIN(MAX(fitting, LEAST_WIDTH), MOST_WIDTH);
    sweep->step.lowest = reached;
    if (reached >= sweep->base) {
        end_sweep(sweep, now_ms);
    }
}

void sweep_end(struct sweep *sweep, const struct sweep_walk *walk, int64_t stopped_at, uint64_t now_ms) {
    sweep->newest = walk->newest;
    if (sweep->stepping) {
        end_step(sweep, walk->entries, MIN(stopped_at, sweep->step.highest + 1), now_ms);
    } else {
        end_claim(sweep, walk->entries, MIN(stopped_at, walk->newest + 1));
    }
}

void sweep_timed_out(struct sweep *sweep) {
    if (sweep->stepping) {
        sweep->cheap_below = 0;
        sweep->width = LEAST_WIDTH;
    } else {
        int64_t unread = sweep->base;
        sweep->base = INT64_MAX;
        sweep_clamp(sweep, unread);
    }
}
