#include "common/db/sweep.h"
#include <sys/param.h>

enum {
    LEAST_WIDTH = 16, // seqs in a step
    MOST_WIDTH = 1000000,
    // After a restart, we assume that all finished rows are among the newest MOST_SEQS seqs. A sweep then needs a
    // thousand steps to reach them. The number doubles if the first step times out.
    MOST_SEQS = 1000 * MOST_WIDTH,
    MOST_DOUBLINGS = 10,
    REST_LEAST_MS = 3000,
    REST_FACTOR = 20, // the pause after a sweep from seq 0, as a multiple of its search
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
        sweep->step_ms = now_ms;
        sweep->search_ms = sweep->backlog_ms = 0;
    }
    int64_t cheap_below = MAX(sweep->cheap_below, sweep->newest - ((int64_t)MOST_SEQS << sweep->timeouts));
    sweep->step.highest = MIN(MAX(sweep->step.lowest + sweep->width, cheap_below), sweep->base) - 1;
    return true;
}

static void end_claim(struct sweep *sweep, int64_t entries, int64_t reached) {
    bool went_back = sweep->base > reached; // after a timeout, or a failover
    if (entries > SWEEP_ENTRIES || went_back) {
        sweep->base = reached;
    } else if (sweep->base == 0) {
        sweep->cheap_below = reached;
    }
}

static uint64_t rest_ms(const struct sweep *sweep) {
    return MAX(sweep->search_ms * REST_FACTOR, REST_LEAST_MS);
}

static void end_sweep(struct sweep *sweep, uint64_t now_ms) {
    sweep->under_way = false;
    if (sweep->first == 0) {
        sweep->due_ms = now_ms + MIN(rest_ms(sweep), sweep->rest_most_ms ? sweep->rest_most_ms : SWEEP_REST_MOST_MS);
    }
    // Keep the base while another sweep is wanted, because sweeps end at the base.
    if (sweep->entries <= SWEEP_ENTRIES / 2 && !sweep->wanted) {
        sweep->base = MIN(sweep->base, sweep->first);
    }
}

static void end_step(struct sweep *sweep, int64_t entries, int64_t reached, uint64_t now_ms) {
    sweep->entries += entries;
    if (sweep->first == 0 && sweep->entries <= SWEEP_ENTRIES / 2) {
        sweep->cheap_below = reached;
    } else if (entries > 2 * SWEEP_ENTRIES && sweep->step.lowest < sweep->cheap_below) {
        sweep->cheap_below = 0; // that range now has many finished rows
    }
    int64_t fitting = sweep->width * SWEEP_ENTRIES / MAX(entries, SWEEP_ENTRIES / 2); // at most twice as wide
    sweep->width = MIN(MAX(fitting, LEAST_WIDTH), MOST_WIDTH);
    sweep->backlog = reached <= sweep->step.highest;
    *(sweep->backlog ? &sweep->backlog_ms : &sweep->search_ms) += now_ms - sweep->step_ms;
    sweep->step_ms = now_ms;
    sweep->step.lowest = reached;
    if (reached >= sweep->base) {
        end_sweep(sweep, now_ms);
    } else if (sweep->backlog && sweep->backlog_ms > rest_ms(sweep)) { // older work must not wait for a long backlog
        sweep->under_way = false;
        sweep_clamp(sweep, 0);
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
        sweep->timeouts += sweep->cheap_below == 0 && sweep->step.lowest == 0 && sweep->timeouts < MOST_DOUBLINGS;
        sweep->cheap_below = 0;
        sweep->width = LEAST_WIDTH;
    } else {
        int64_t unread = sweep->base;
        sweep->base = INT64_MAX;
        sweep_clamp(sweep, unread);
    }
}
