// The happy path is: BEGINNING asks where to start, LOADING reads pages until one is short, FOLLOWING appends what is
// offered and compares with the log at each check. The failure modes are: a read that fails (asked again at the next
// check, or when something reconnects), entries that never arrive (the log has them), and a log that no longer holds
// the head (REWINDING: a restore or a failover took commits back).
//
//   BEGINNING --position--> LOADING --short page--> FOLLOWING <--position that is still held--+
//       ^                     |                        |                                      |
//       +----head not held----+                        +--head not held--> REWINDING ---------+
#include "gateway/stream/stream.h"
#include "common/base/hint.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

// Entries that wait for their predecessor. Further ones are dropped and read from the log.
constexpr int STASH_MOST = 1024;
// After this many hints that found nothing, hints cause one read per STREAM_POLL_MS.
constexpr int IDLE_HINTS_BURST = 10;

enum stream_state { BEGINNING, LOADING, FOLLOWING, REWINDING };

static const bool allowed[4][4] = {
    [BEGINNING] = {[LOADING] = true},
    [LOADING] = {[FOLLOWING] = true, [BEGINNING] = true},
    [FOLLOWING] = {[REWINDING] = true},
    [REWINDING] = {[FOLLOWING] = true},
};

struct stream {
    struct stream_options options;
    enum stream_state state;
    bool reading;         // a read is in flight
    bool woken;           // stream_wake was called during that read
    int64_t hinted;       // the highest hint that the next read follows, or 0
    int64_t hinted_later; // the highest hint that came during the read in flight, or 0
    bool hint_asked;      // a hint caused the read in flight
    struct hint_pace hints;
    int64_t lost_up_to; // the head before the last rewind; offers up to here are only hints
    unsigned check_ms;
    uint64_t check_due_ms;
    uint64_t gap_due_ms;             // 0: no gap
    int64_t head_asked;              // the head when the read in flight was sent
    int64_t gap_asked;               // the entry that had no predecessor when the read in flight was sent
    uint64_t absent_since_ms;        // since when the log ends before the head, or 0
    uint64_t failing_since_ms;       // since when every read fails, or UINT64_MAX
    int64_t log_oldest, log_newest;  // with REWINDING
    struct frame *stash[STASH_MOST]; // owned, positions rise
    size_t stash_count;
};

static uint64_t now_ms(const struct stream *stream) {
    return stream->options.source.now_ms(stream->options.source.arg);
}

static void move_to(struct stream *stream, enum stream_state state) {
    assert(allowed[stream->state][state]);
    stream->state = state;
}

struct stream *stream_new(const struct stream_options *options) {
    struct stream *stream = memory_alloc(sizeof *stream);
    stream->options = *options;
    stream->check_ms = STREAM_CHECK_MS;
    stream->failing_since_ms = UINT64_MAX;
    stream->hints = (struct hint_pace){.every_ms = STREAM_POLL_MS, .burst = IDLE_HINTS_BURST};
    return stream;
}

static void stash_clear(struct stream *stream) {
    for (size_t i = 0; i < stream->stash_count; i++) {
        frame_free(stream->stash[i]);
    }
    stream->stash_count = 0;
    stream->gap_due_ms = 0;
}

void stream_free(struct stream *stream) {
    if (stream) {
        stash_clear(stream);
        free(stream);
    }
}

bool stream_is_ready(const struct stream *stream) {
    return stream->state == FOLLOWING || stream->state == REWINDING;
}

uint64_t stream_failing_since_ms(const struct stream *stream) {
    return stream->failing_since_ms;
}

void stream_set_check_ms(struct stream *stream, unsigned check_ms) {
    stream->check_ms = check_ms;
    uint64_t latest = now_ms(stream) + check_ms;
    if (stream->check_due_ms > latest) {
        stream->check_due_ms = latest;
    }
}

void stream_wake(struct stream *stream) {
    stream->check_due_ms = 0;
    stream->woken = stream->reading;
}

// Any database login can send a hint, so hints are paced.
static void follow_hint(struct stream *stream, int64_t position) {
    int64_t *hinted = stream->reading ? &stream->hinted_later : &stream->hinted;
    uint64_t due = hint_due_ms(&stream->hints, now_ms(stream));
    if (*hinted < position) {
        *hinted = position;
    }
    if (!stream->reading && stream->check_due_ms > due) {
        stream->check_due_ms = due;
    }
}

void stream_hint(struct stream *stream, int64_t newest) {
    if (newest > ring_head(stream->options.ring)) {
        follow_hint(stream, newest);
    }
}

// ---- offered entries ----

// Appends the entries whose predecessor has arrived and drops duplicates. If entries remain, there is a gap.
static void stash_drain(struct stream *stream) {
    struct ring *ring = stream->options.ring;
    size_t done = 0;
    while (done < stream->stash_count) {
        struct frame *frame = stream->stash[done];
        if (frame->position <= ring_head(ring)) {
            frame_free(frame);
        } else if (frame->prev == ring_head(ring)) {
            ring_append(ring, frame);
        } else {
            break;
        }
        done++;
    }
    stream->stash_count -= done;
    memmove(stream->stash, stream->stash + done, stream->stash_count * sizeof stream->stash[0]);
    if (stream->stash_count == 0) {
        stream->gap_due_ms = 0;
    } else if (stream->gap_due_ms == 0 || done > 0) {
        stream->gap_due_ms = now_ms(stream) + STREAM_GAP_WAIT_MS;
    }
}

static void stash_add(struct stream *stream, const struct stream_entry *entry) {
    size_t at = stream->stash_count;
    while (at > 0 && stream->stash[at - 1]->position > entry->position) {
        at--;
    }
    bool known = at > 0 && stream->stash[at - 1]->position == entry->position;
    if (known || stream->stash_count == STASH_MOST) {
        return; // the gap is read from the log, and this entry with it
    }
    memmove(stream->stash + at + 1, stream->stash + at, (stream->stash_count - at) * sizeof stream->stash[0]);
    stream->stash[at] = frame_new(entry);
    stream->stash_count++;
}

void stream_offer(struct stream *stream, const struct stream_entry *entry) {
    struct ring *ring = stream->options.ring;
    if (stream->state != FOLLOWING) {
        return; // the log is being read, and has it
    }
    if (entry->position <= ring_head(ring)) {
        uint64_t sequence;
        // The position is in the ring's range but not in the ring, so there are two histories. The log decides.
        if (entry->position > ring_base(ring) && !ring_find(ring, entry->position, &sequence)) {
            follow_hint(stream, INT64_MAX);
        }
        return;
    }
    // A late or repeated message from before a failover must not bring back a lost entry.
    if (entry->position <= stream->lost_up_to) {
        follow_hint(stream, entry->position);
        return;
    }
    if (stream->stash_count == 0 && entry->prev == ring_head(ring)) {
        ring_append(ring, frame_new(entry));
        return;
    }
    stash_add(stream, entry);
    stash_drain(stream);
}

// ---- reads of the log ----

uint64_t stream_due_ms(const struct stream *stream) {
    if (stream->reading) {
        return UINT64_MAX;
    }
    if (stream->gap_due_ms != 0 && stream->gap_due_ms < stream->check_due_ms) {
        return stream->gap_due_ms;
    }
    return stream->check_due_ms;
}

// A page fits into the ring, so one page cannot overrun a subscriber that is up to date.
static size_t page_size(const struct stream *stream) {
    size_t capacity = ring_capacity(stream->options.ring);
    return capacity < STREAM_PAGE ? capacity : STREAM_PAGE;
}

// Schedules the next read. A gap that this read did not close waits STREAM_POLL_MS. A new gap keeps its due time.
static void answered(struct stream *stream, bool at_once) {
    uint64_t now = now_ms(stream);
    stream->reading = false;
    stream->check_due_ms = at_once || stream->woken ? 0 : now + stream->check_ms;
    if (stream->hinted_later > ring_head(stream->options.ring)) {
        follow_hint(stream, stream->hinted_later);
    }
    stream->hinted_later = 0;
    if (stream->gap_due_ms != 0 && stream->stash[0]->position == stream->gap_asked) {
        stream->gap_due_ms = now_ms(stream) + STREAM_POLL_MS;
    }
}

static void report_rewind(struct stream *stream, enum reset_reason reason) {
    int64_t held = ring_head(stream->options.ring);
    log_warn("stream_rewound", LOG_INT("held", held), LOG_TEXT("reason", reset_reason_name(reason)));
    if (stream->options.on_rewound) {
        stream->options.on_rewound(stream->options.arg, held, reason);
    }
}

static void on_position(struct stream *stream, int64_t position) {
    struct ring *ring = stream->options.ring;
    if (stream->state == BEGINNING) {
        ring_start(ring, position);
        move_to(stream, LOADING);
    } else {
        move_to(stream, FOLLOWING);
        stream->lost_up_to = ring_head(ring);
        if (position > 0) {
            ring_truncate(ring, position);
        } else {
            ring_start(ring, stream->log_newest);
        }
        ring_set_log_oldest(ring, stream->log_oldest);
        report_rewind(stream, RESET_STREAM_REWOUND);
    }
    answered(stream, true);
}

static void on_head_absent(struct stream *stream, const struct stream_page *page) {
    struct ring *ring = stream->options.ring;
    if (stream->state == LOADING) {
        move_to(stream, BEGINNING); // pruned while loading; there are no subscribers yet
        answered(stream, false);
        return;
    }
    // A log that ends before the head may be a lagging standby, so wait STREAM_LAG_MS. A log that continues after the
    // head without holding it certainly has another history.
    uint64_t now = now_ms(stream);
    if (page->newest < ring_head(ring)) {
        if (stream->absent_since_ms == 0) {
            stream->absent_since_ms = now;
        }
        if (now - stream->absent_since_ms < STREAM_LAG_MS) {
            answered(stream, false);
            return;
        }
    }
    stream->absent_since_ms = 0;
    stash_clear(stream);
    if (page->oldest > ring_head(ring)) {
        // The gateway was disconnected for longer than the log's retention.
        ring_start(ring, page->newest);
        ring_set_log_oldest(ring, page->oldest);
        report_rewind(stream, RESET_HISTORY_EXPIRED);
    } else {
        stream->log_oldest = page->oldest;
        stream->log_newest = page->newest;
        move_to(stream, REWINDING);
    }
    answered(stream, true);
}

static void on_page(struct stream *stream, const struct stream_page *page) {
    struct ring *ring = stream->options.ring;
    stream->absent_since_ms = 0;
    ring_set_log_oldest(ring, page->oldest);
    size_t filled = 0;
    for (size_t i = 0; i < page->count; i++) {
        // Offers may have moved the head during the read. If they moved it onto an entry that a failover has lost,
        // nothing is appended, and the next read finds that the head is absent.
        if ((i > 0 ? page->entries[i - 1].position : stream->head_asked) == ring_head(ring)) {
            ring_append(ring, frame_new(&page->entries[i]));
            filled++;
        }
    }
    stash_drain(stream);
    bool more = page->count == page_size(stream);
    if (stream->hint_asked && filled == 0) {
        hint_spend(&stream->hints, now_ms(stream));
    }
    if (stream->state == FOLLOWING && filled > 0 && stream->options.on_filled) {
        stream->options.on_filled(stream->options.arg, filled);
    }
    if (stream->state == LOADING && !more) {
        move_to(stream, FOLLOWING);
        if (stream->options.on_ready) {
            stream->options.on_ready(stream->options.arg);
        }
    }
    answered(stream, more);
}

static void note_failure(struct stream *stream, const struct error *error) {
    if (!error) {
        stream->failing_since_ms = UINT64_MAX;
    } else if (stream->failing_since_ms == UINT64_MAX) {
        stream->failing_since_ms = now_ms(stream);
        if (error->code != ERROR_CONNECT && error->code != ERROR_CANCELLED) { // the source reports a lost session
            log_warn("stream_unreadable", LOG_TEXT("error", error->text));
        }
    }
}

static void on_read(void *arg, const struct stream_page *page, const struct error *error) {
    struct stream *stream = arg;
    note_failure(stream, error);
    if (error) {
        answered(stream, false);
    } else if (stream->state == BEGINNING || stream->state == REWINDING) {
        on_position(stream, page->position);
    } else if (page->holds) {
        on_page(stream, page);
    } else {
        on_head_absent(stream, page);
    }
}

void stream_tick(struct stream *stream) {
    const struct ring *ring = stream->options.ring;
    if (now_ms(stream) < stream_due_ms(stream)) {
        return;
    }
    stream->reading = true;
    stream->woken = false;
    stream->hint_asked = stream->hinted > 0;
    stream->hinted = 0;
    stream->head_asked = ring_head(ring);
    stream->gap_asked = stream->stash_count > 0 ? stream->stash[0]->position : 0;
    struct stream_read read = {READ_AFTER, .limit = page_size(stream), .after = ring_head(ring),
                               .since = ring_log_oldest(ring)};
    int64_t *positions = nullptr;
    if (stream->state == BEGINNING) {
        read = (struct stream_read){READ_BEGIN, .limit = ring_capacity(ring)};
    } else if (stream->state == REWINDING) {
        positions = memory_array(ring_capacity(ring) + 1, sizeof *positions);
        read = (struct stream_read){READ_NEWEST_HELD, .positions = positions};
        positions[read.limit++] = ring_base(ring);
        for (uint64_t sequence = ring_begin(ring); sequence < ring_end(ring); sequence++) {
            positions[read.limit++] = ring_at(ring, sequence)->position;
        }
    }
    stream->options.source.read(stream->options.source.arg, &read, on_read, stream);
    free(positions);
}
