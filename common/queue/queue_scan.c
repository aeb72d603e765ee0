#include "common/queue/queue_scan.h"
#include <sys/param.h>

constexpr int LEAST_WIDTH = 16; // seqs in a step
constexpr int MOST_WIDTH = 1000000;
// After a restart, we assume that all finished rows are among the newest MOST_SEQS seqs. A sweep then needs a
// thousand steps to reach them. The number doubles if the first step times out.
constexpr int MOST_SEQS = 1000 * MOST_WIDTH;
constexpr int MOST_DOUBLINGS = 10;
constexpr int GAP_ENTRIES = SCAN_ENTRIES / 10;
constexpr int REST_FACTOR = 20;      // searches behind the claims take a twentieth of the time
constexpr int PAUSE_MOST_MS = 10000; // but one late answer must not hide work for minutes
constexpr int REST_LEAST_MS = 3000;
constexpr int MEASURE_MS = 1000; // between two measured claims, while the base is 0

static uint64_t rest_most_ms(const struct queue_scan *scan) {
    return scan->rest_most_ms ? scan->rest_most_ms : SCAN_REST_MOST_MS;
}

// ---- hints

void queue_scan_hint_below(struct queue_scan *scan, int64_t lowest) {
    struct sweep *sweep = &scan->sweep;
    lowest = MAX(lowest, 0); // any login can send a hint
    if (lowest < scan->base) {
        sweep->wanted_from = sweep->wanted ? MIN(sweep->wanted_from, lowest) : lowest;
        sweep->wanted = true;
    }
}

void queue_scan_hint(struct queue_scan *scan, int64_t lowest) {
    scan->from = MIN(scan->from, MAX(lowest, 0));
    scan->hinted = MIN(scan->hinted, MAX(lowest, 0));
}

void queue_scan_recheck(struct queue_scan *scan) {
    scan->base_at_ms = scan->measured_ms = 0;
}

void queue_scan_start_at(struct queue_scan *scan, int64_t start, uint64_t now_ms) {
    if (start > scan->base) {
        scan->base = scan->from = start;
        scan->sweep = (struct sweep){.due_ms = now_ms + rest_most_ms(scan)};
    }
}

void queue_scan_pass_over(struct queue_scan *scan, int64_t last) {
    int64_t unread = scan->base;
    if (last > unread) {
        scan->base = last + 1;
        queue_scan_hint_below(scan, unread);
    }
}

// ---- sweeps

static uint64_t step_due_ms(const struct queue_scan *scan) {
    if (scan->sweep.under_way || scan->sweep.wanted) {
        return 0;
    }
    return scan->base > 0 ? scan->sweep.due_ms : UINT64_MAX;
}

// A failover, a setval or rollbacks leave a gap of any width in the seqs. The finished rows behind it fit into the
// index, so they are among the newest `capacity` seqs, unless this queue has few of the seqs. Returns that gap's end.
static int64_t gap_end(const struct queue_scan *scan) {
    const struct sweep *sweep = &scan->sweep;
    if (sweep->capacity == 0) {
        return 0;
    }
    if (sweep->capacity <= SCAN_ENTRIES) { // no step can be long
        return scan->base;
    }
    return sweep->in_gap ? sweep->newest - (sweep->capacity << sweep->misses) : 0;
}

static void leap_missed(struct sweep *sweep) {
    sweep->misses += sweep->leaps && sweep->misses < 2 * MOST_DOUBLINGS;
}

static struct scan_range begin_step(struct queue_scan *scan, uint64_t now_ms) {
    struct sweep *sweep = &scan->sweep;
    if (!sweep->under_way) {
        sweep->first = sweep->step.lowest = now_ms >= sweep->due_ms ? 0 : sweep->wanted_from;
        sweep->under_way = true;
        sweep->wanted = sweep->in_gap = false;
        sweep->width = LEAST_WIDTH;
        sweep->entries = 0;
        sweep->step_ms = now_ms;
        sweep->search_ms = sweep->backlog_ms = 0;
    }
    int64_t most_seqs = scan->most_seqs ? scan->most_seqs : MOST_SEQS;
    int64_t cheap_below = MAX(sweep->cheap_below, sweep->newest - (most_seqs << sweep->timeouts));
    int64_t end = MAX(sweep->step.lowest + sweep->width, cheap_below);
    sweep->leaps = gap_end(scan) > end;
    sweep->step.highest = MIN(MAX(end, gap_end(scan)), scan->base) - 1;
    return sweep->step;
}

static uint64_t rest_ms(const struct sweep *sweep) {
    return MAX(sweep->search_ms * REST_FACTOR, REST_LEAST_MS);
}

static void end_sweep(struct queue_scan *scan, uint64_t now_ms) {
    struct sweep *sweep = &scan->sweep;
    sweep->under_way = false;
    if (sweep->first == 0) {
        sweep->due_ms = now_ms + MIN(rest_ms(sweep), rest_most_ms(scan));
    }
    // Keep the base while another sweep is wanted, because sweeps end at the base.
    if (sweep->entries <= SCAN_ENTRIES / 2 && !sweep->wanted) {
        scan->base = MIN(scan->base, sweep->first);
    }
}

static void end_step(struct queue_scan *scan, int64_t entries, int64_t reached, uint64_t now_ms) {
    struct sweep *sweep = &scan->sweep;
    int64_t most_width = scan->most_width ? scan->most_width : MOST_WIDTH;
    sweep->in_gap = entries <= GAP_ENTRIES && reached - MAX(sweep->step.lowest, sweep->cheap_below) >= most_width;
    if (entries > 2 * SCAN_ENTRIES) {
        leap_missed(sweep);
    }
    sweep->entries += entries;
    if (sweep->first == 0 && sweep->entries <= SCAN_ENTRIES / 2) {
        sweep->cheap_below = reached;
    } else if (entries > 2 * SCAN_ENTRIES && sweep->step.lowest < sweep->cheap_below) {
        sweep->cheap_below = 0; // that range now has many finished rows
    }
    int64_t fitting = sweep->width * SCAN_ENTRIES / MAX(entries, SCAN_ENTRIES / 2); // at most twice as wide
    sweep->width = MIN(MAX(fitting, LEAST_WIDTH), most_width);
    sweep->backlog = reached <= sweep->step.highest;
    *(sweep->backlog ? &sweep->backlog_ms : &sweep->search_ms) += now_ms - sweep->step_ms;
    sweep->step_ms = now_ms;
    sweep->step.lowest = reached;
    if (reached >= scan->base) {
        end_sweep(scan, now_ms);
    } else if (sweep->backlog && sweep->backlog_ms > rest_ms(sweep)) { // older work must not wait for a long backlog
        sweep->under_way = false;
        queue_scan_hint_below(scan, 0);
    }
}

// ---- claims

struct scan_range queue_scan_next(struct queue_scan *scan, uint64_t now_ms) {
    if (scan->base != INT64_MAX) { // otherwise the timeout has asked for a sweep of all that was unread
        queue_scan_hint_below(scan, scan->from);
        scan->from = MAX(scan->from, scan->base);
    }
    if (scan->kind != SCAN_STEP && scan->base != INT64_MAX && now_ms >= step_due_ms(scan)) {
        scan->kind = SCAN_STEP;
        scan->measured = true;
        return scan->range = begin_step(scan, now_ms);
    }
    bool from_base = now_ms >= scan->base_at_ms || scan->from <= scan->base;
    bool may_be_long = scan->base_ms >= SCAN_CHEAP_MS && now_ms >= scan->measured_ms + MEASURE_MS;
    scan->kind = from_base ? SCAN_FROM_BASE : SCAN_GO_ON;
    scan->measured = from_base && (scan->base > 0 || scan->measured_ms == 0 || may_be_long);
    scan->hinted = INT64_MAX;
    return scan->range = (struct scan_range){from_base ? scan->base : scan->from, INT64_MAX};
}

uint64_t queue_scan_pause_ms(const struct queue_scan *scan, uint64_t took_ms) {
    uint64_t pause_ms = MAX(MIN(took_ms * REST_FACTOR, PAUSE_MOST_MS), scan->pause_ms ? scan->pause_ms : SCAN_PAUSE_MS);
    return MIN(pause_ms, rest_most_ms(scan));
}

static void move_base(struct queue_scan *scan, int64_t entries, int64_t reached) {
    bool went_back = scan->base > reached; // after a timeout, or a failover
    if (entries > SCAN_ENTRIES || went_back) {
        scan->base = reached;
    } else if (scan->base == 0) {
        scan->sweep.cheap_below = reached;
    }
}

void queue_scan_done(struct queue_scan *scan, const struct scan_result *result, uint64_t now_ms) {
    int64_t stopped_at = result->more ? result->next : INT64_MAX;
    if (scan->measured) {
        scan->sweep.newest = result->cost.newest;
        scan->sweep.capacity = result->cost.capacity;
    }
    if (scan->kind == SCAN_STEP) {
        end_step(scan, result->cost.entries, MIN(stopped_at, scan->range.highest + 1), now_ms);
        return;
    }
    if (scan->measured) {
        move_base(scan, result->cost.entries, MIN(stopped_at, result->cost.newest + 1));
        scan->measured_ms = now_ms;
    }
    if (scan->kind == SCAN_FROM_BASE) {
        scan->base_ms = result->took_ms;
        scan->base_at_ms = now_ms + queue_scan_pause_ms(scan, result->took_ms);
    }
    scan->from = MIN(result->next < INT64_MAX ? result->next : MAX(scan->from, scan->base), scan->hinted);
}

void queue_scan_timed_out(struct queue_scan *scan) {
    struct sweep *sweep = &scan->sweep;
    if (scan->kind == SCAN_STEP) {
        leap_missed(sweep);
        sweep->timeouts += sweep->cheap_below == 0 && sweep->step.lowest == 0 && sweep->timeouts < MOST_DOUBLINGS;
        sweep->cheap_below = 0;
        sweep->width = LEAST_WIDTH;
    } else if (scan->kind == SCAN_FROM_BASE) {
        int64_t unread = scan->base;
        scan->base = INT64_MAX;
        queue_scan_hint_below(scan, unread);
    }
    queue_scan_recheck(scan);
}

uint64_t queue_scan_due_ms(const struct queue_scan *scan) {
    return scan->kind == SCAN_STEP || scan->from < scan->base ? 0 : step_due_ms(scan);
}
