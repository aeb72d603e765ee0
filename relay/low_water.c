#include "relay/low_water.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int SAMPLE_EVERY_MS = 200;
constexpr int PAUSE_MS = 3000; // between claims from the base; only a relay that died leaves work for them

struct low_water_snapshot low_water_snapshot_parse(const char *text) {
    struct low_water_snapshot snapshot = {0};
    const char *colon = strchr(text, ':');
    if (!colon) {
        return snapshot;
    }
    char *separator;
    snapshot.xmax = strtoull(colon + 1, &separator, 10);
    while (separator[0] && separator[1]) {
        uint64_t xid = strtoull(separator + 1, &separator, 10);
        if (snapshot.running_count == LOW_WATER_WRITERS) {
            snapshot.xmax = xid;
            break;
        }
        snapshot.running[snapshot.running_count++] = xid;
    }
    return snapshot;
}

void low_water_init(struct low_water *water, uint64_t sweep_every_ms) {
    *water = (struct low_water){.scan = {.pause_ms = PAUSE_MS, .rest_most_ms = sweep_every_ms}};
}

void low_water_forget(struct low_water *water) {
    *water = (struct low_water){.scan = water->scan};
    queue_scan_recheck(&water->scan);
}

static struct low_water_window window_of(int64_t lowest, int64_t highest) {
    return (struct low_water_window){.top = MAX(lowest - 1, 0), .highest = highest};
}

static struct low_water_window ordinary_window(const struct low_water *water) {
    struct low_water_window window = water->window;
    int64_t least = water->scan.base - 1;
    window.top = MAX(window.top, least);
    window.highest = INT64_MAX;
    for (int i = 0; i < window.writer_count; i++) {
        window.writers[i].floor = MAX(window.writers[i].floor, least);
    }
    return window;
}

struct low_water_window low_water_pending(const struct low_water *water) {
    const struct sweep *sweep = &water->scan.sweep;
    return sweep->backlog ? window_of(sweep->step.lowest, sweep->step.highest) : ordinary_window(water);
}

struct low_water_plan low_water_begin_pass(struct low_water *water, uint64_t now_ms) {
    struct queue_scan *scan = &water->scan;
    scan->from = MAX(water->window.top > 0 ? water->window.top + 1 : 0, scan->base);
    struct scan_range range = queue_scan_next(scan, now_ms);
    return (struct low_water_plan){
        .window = scan->kind == SCAN_GO_ON ? ordinary_window(water) : window_of(range.lowest, range.highest),
        .sample = scan->kind != SCAN_STEP && water->needed && now_ms - water->sampled_at_ms >= SAMPLE_EVERY_MS,
        .measure = scan->measured};
}

// Dropping a sample is always safe: it can only lower a floor or the top.
static void drop_sample(struct low_water *water, int index) {
    water->sample_count--;
    memmove(water->samples + index, water->samples + index + 1,
            (size_t)(water->sample_count - index) * sizeof *water->samples);
}

void low_water_on_sample(struct low_water *water, const struct low_water_sample *sample, uint64_t now_ms) {
    water->sampled_at_ms = now_ms;
    if (water->sample_count > 0) {
        const struct low_water_sample *last = &water->samples[water->sample_count - 1];
        if (sample->seq < last->seq || sample->xid <= last->xid) {
            water->sample_count = 0; // the sequence was reset, or a pooler now leads to another server
            return;
        }
        if (sample->seq == last->seq) {
            return;
        }
    }
    if (water->sample_count == LOW_WATER_SAMPLES) {
        drop_sample(water, LOW_WATER_SAMPLES / 2);
    }
    water->samples[water->sample_count++] = *sample;
}

// Transactions with this id or a higher one write only above the result.
static int64_t floor_of(const struct low_water *water, uint64_t xid) {
    int64_t seq = 0;
    for (int i = 0; i < water->sample_count && water->samples[i].xid <= xid; i++) {
        seq = water->samples[i].seq;
    }
    return seq;
}

// A sample gives the floor for the ids from its own to the next sample's. It is useless when all of them have ended.
static void drop_useless_samples(struct low_water *water, const struct low_water_snapshot *snapshot) {
    for (int i = water->sample_count - 2; i >= 0; i--) {
        uint64_t first = water->samples[i].xid, end = water->samples[i + 1].xid;
        bool useful = end > snapshot->xmax;
        for (int k = 0; k < snapshot->running_count && !useful; k++) {
            useful = first <= snapshot->running[k] && snapshot->running[k] < end;
        }
        if (!useful) {
            drop_sample(water, i);
        }
    }
}

// The pass fanned out every event up to the result that was visible and not locked.
static int64_t reach_of(const struct low_water_claim *claim) {
    if (claim->unfinished) {
        return claim->lowest - 1;
    }
    return claim->full ? claim->highest : INT64_MAX;
}

static bool has_ended(uint64_t xid, const struct low_water_snapshot *snapshot) {
    for (int i = 0; i < snapshot->running_count; i++) {
        if (snapshot->running[i] == xid) {
            return false;
        }
    }
    return true;
}

// The lowest seq that the window does not skip, as in sql/window.sql.
static int64_t start_of(const struct low_water_window *window, const struct low_water_snapshot *snapshot) {
    int64_t floor = window->top;
    for (int i = 0; i < window->writer_count; i++) {
        floor = has_ended(window->writers[i].xid, snapshot) ? MIN(floor, window->writers[i].floor) : floor;
    }
    return floor > 0 ? floor + 1 : 0;
}

void low_water_on_pass(struct low_water *water, const struct low_water_claim *claim, uint64_t now_ms) {
    struct low_water_window *window = &water->window;
    const struct low_water_snapshot *snapshot = &claim->snapshot;
    struct queue_scan *scan = &water->scan;
    int64_t reach = reach_of(claim);
    bool more = reach < INT64_MAX;
    if (scan->kind != SCAN_STEP) {
        queue_scan_hint_below(scan, start_of(window, snapshot));
    }
    queue_scan_done(scan, &(struct scan_result){reach + more, more, (uint64_t)claim->duration_ms, claim->cost}, now_ms);
    if (scan->kind == SCAN_STEP) {
        return;
    }
    // In a backlog, each claim from the base would read all the batches before it. Below the base, only the window
    // knows when a writer has added events.
    water->needed = scan->base_ms >= SCAN_CHEAP_MS || claim->full || scan->base > 0;
    if (!water->needed) {
        water->sample_count = window->writer_count = 0;
        window->top = 0;
        return;
    }
    // Transactions at or above xmax may be running too, but the snapshot does not list them.
    int64_t limit = floor_of(water, snapshot->xmax);
    window->top = reach < limit ? reach : limit;
    window->writer_count = 0;
    for (int i = 0; i < snapshot->running_count; i++) {
        struct low_water_writer writer = {snapshot->running[i], floor_of(water, snapshot->running[i])};
        if (writer.floor < window->top) {
            window->writers[window->writer_count++] = writer;
        }
    }
    drop_useless_samples(water, snapshot);
}

int64_t low_water_mark(const struct low_water *water) {
    return water->window.writer_count > 0 ? water->window.writers[0].floor : water->window.top;
}
