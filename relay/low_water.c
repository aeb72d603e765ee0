#include "relay/low_water.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    CHEAP_SWEEP_MS = 2, // while a sweep is faster than this, and there is no backlog, every pass is a sweep
    SAMPLE_EVERY_MS = 200,
    SWEEP_PAUSE_MS = 3000,   // the pause between two sweeps is this long,
    SWEEP_PAUSE_FACTOR = 20, // or this multiple of a sweep's duration if that is longer
};

struct low_water_snapshot low_water_snapshot_parse(const char *text) {
    struct low_water_snapshot snapshot = {0};
    char *separator = strchr(text, ':');
    if (!separator) {
        return snapshot;
    }
    snapshot.xmax = strtoull(separator + 1, &separator, 10);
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
    *water = (struct low_water){.sweep = {.rest_most_ms = sweep_every_ms}};
}

void low_water_forget(struct low_water *water) {
    *water = (struct low_water){.sweep = water->sweep};
}

void low_water_sweep_next(struct low_water *water) {
    water->swept_at_ms = 0;
}

static bool sweep_is_due(const struct low_water *water, uint64_t now_ms) {
    uint64_t pause_ms = now_ms - water->swept_at_ms;
    return water->swept_at_ms == 0 || pause_ms >= water->sweep.rest_most_ms ||
           (pause_ms >= SWEEP_PAUSE_MS && (double)pause_ms >= water->sweep_ms * SWEEP_PAUSE_FACTOR);
}

static struct low_water_window window_of(int64_t lowest, int64_t highest) {
    return (struct low_water_window){.top = MAX(lowest - 1, 0), .highest = highest};
}

static struct low_water_window ordinary_window(const struct low_water *water) {
    struct low_water_window window = water->window;
    int64_t least = water->sweep.base - 1;
    window.top = MAX(window.top, least);
    window.highest = INT64_MAX;
    for (int i = 0; i < window.writer_count; i++) {
        window.writers[i].floor = MAX(window.writers[i].floor, least);
    }
    return window;
}

struct low_water_window low_water_pending(const struct low_water *water) {
    const struct sweep *sweep = &water->sweep;
    return sweep->backlog ? window_of(sweep->step.lowest, sweep->step.highest) : ordinary_window(water);
}

struct low_water_plan low_water_begin_pass(struct low_water *water, uint64_t now_ms) {
    struct sweep *sweep = &water->sweep;
    bool stepping = sweep_begin(sweep, now_ms);
    water->sweeping = !stepping && (water->window.top == 0 || sweep_is_due(water, now_ms));
    water->measuring = stepping || (water->sweeping && (water->needed || water->swept_at_ms == 0));
    return (struct low_water_plan){.window = stepping          ? window_of(sweep->step.lowest, sweep->step.highest)
                                             : water->sweeping ? window_of(sweep->base, INT64_MAX)
                                                               : ordinary_window(water),
                                   .sample =
                                       !stepping && water->needed && now_ms - water->sampled_at_ms >= SAMPLE_EVERY_MS,
                                   .measure = water->measuring};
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
    struct sweep *sweep = &water->sweep;
    int64_t reach = reach_of(claim);
    if (!sweep->stepping) {
        sweep_clamp(sweep, start_of(window, snapshot));
    }
    if (water->measuring) {
        sweep_end(sweep, &claim->walk, reach < INT64_MAX ? reach + 1 : INT64_MAX, now_ms);
    }
    if (sweep->stepping) {
        return;
    }
    if (water->sweeping) {
        water->sweep_ms = claim->duration_ms;
        water->swept_at_ms = now_ms;
    }
    // In a backlog, each sweep would walk over all the batches before it. Below the base, only the window knows when
    // a writer has added events.
    water->needed = water->sweep_ms >= CHEAP_SWEEP_MS || claim->full || sweep->base > 0;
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

void low_water_on_timeout(struct low_water *water) {
    if (water->measuring) {
        sweep_timed_out(&water->sweep);
    }
}

int64_t low_water_mark(const struct low_water *water) {
    return water->window.writer_count > 0 ? water->window.writers[0].floor : water->window.top;
}
