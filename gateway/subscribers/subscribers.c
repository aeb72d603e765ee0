#include "gateway/subscribers/subscribers.h"
#include "common/base/backoff.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/rules/stream.h"
#include "gateway/metrics.h"
#include "gateway/subscribers/outage.h"
#include "gateway/subscribers/row_index.h"
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int TICK_MS = 200;
constexpr int GRANT_SCAN_MS = 1000;

// A script with ?control=1 and ?ping=1 gets a ping at each beat, so that it soon notices a silent connection.
// client/rowbell.js counts on this interval. A heartbeat of the other clients is a whole number of beats.
constexpr int BEAT_MOST_MS = 4000;

// A frame of the current flush that one subscriber may see.
struct visible_frame {
    struct subscriber *subscriber; // set only in the first frame of its list
    uint32_t offset;               // from batch_begin
    uint32_t next;                 // of the same subscriber, counted from 1; 0 ends the list
};

struct subscribers {
    struct subscribers_options options;
    struct subscriber_shared shared;
    struct scope_index *index;      // subscribers that are not by_row
    struct row_index rows;          // the others, for events of one row
    struct scope_index *row_scopes; // the same others, for events without a key
    struct subscriber *list;
    size_t count, by_row_count;
    uint64_t flushed;         // every LIVE subscriber was offered the frames before this sequence
    int64_t flushed_position; // the head at that time
    struct visible_frame *visible;
    uint32_t visible_count, visible_capacity;
    uint64_t matched_sequence; // the frame whose audience is being collected
    uint64_t beat_ms;
    uint32_t beats_per_heartbeat;
    uint64_t tick_due_ms, grant_scan_due_ms;
    uint64_t drain_end_ms; // UINT64_MAX: not draining
    struct outage outage;
    uint64_t now_ms; // as last given to subscribers_set_outage
};

// ---- the flush

static void batch_make(struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    buffer_clear(&subscribers->shared.batch);
    subscribers->shared.batch_begin = begin;
    subscribers->shared.batch_end = end - begin > 1 && end - begin <= FRAMES_PER_WRITE ? end : begin;
    for (uint64_t sequence = begin; sequence < subscribers->shared.batch_end; sequence++) {
        const struct frame *frame = ring_at(subscribers->shared.ring, sequence);
        buffer_append(&subscribers->shared.batch, frame->bytes, frame->length);
    }
}

// A damage marker resets every subscriber.
static void count_damage_markers(const struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    for (uint64_t sequence = begin; sequence < end; sequence++) {
        if (!ring_at(subscribers->shared.ring, sequence)->address.table) {
            metric_add(METRIC_STREAM_RESETS, reset_reason_name(RESET_STREAM_DAMAGED), nullptr,
                       (double)subscribers->count);
        }
    }
}

static void flush_to_everybody(struct subscribers *subscribers, uint64_t begin, uint64_t end, bool overrun) {
    struct subscriber *subscriber, *following;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        __builtin_prefetch(following); // loads it while the kernel writes for this one
        if (subscriber->state == SUBSCRIBER_LIVE && overrun) {
            subscriber_overrun(subscriber, subscribers->flushed_position);
        } else if (subscriber->state == SUBSCRIBER_LIVE && !subscriber->by_row) {
            subscriber_offer(subscriber, begin, end);
        }
    }
}

static void on_audience(void *arg, void *member) {
    struct subscribers *subscribers = arg;
    struct subscriber *subscriber = member;
    const struct frame *frame = ring_at(subscribers->shared.ring, subscribers->matched_sequence);
    if (subscriber->state != SUBSCRIBER_LIVE || frame->position <= subscriber->position ||
        !event_filter_holds(subscriber->filter, &frame->address)) {
        return;
    }
    if (subscribers->visible_count == subscribers->visible_capacity) {
        subscribers->visible_capacity = subscribers->visible_capacity > 0 ? 2 * subscribers->visible_capacity : 64;
        subscribers->visible =
            memory_resize(subscribers->visible, subscribers->visible_capacity, sizeof *subscribers->visible);
    }
    uint32_t offset = (uint32_t)(subscribers->matched_sequence - subscribers->shared.batch_begin);
    subscribers->visible[subscribers->visible_count++] = (struct visible_frame){.offset = offset};
    if (subscriber->first_visible == 0) {
        subscriber->first_visible = subscribers->visible_count;
        subscribers->visible[subscribers->visible_count - 1].subscriber = subscriber;
    } else {
        subscribers->visible[subscriber->last_visible - 1].next = subscribers->visible_count;
    }
    subscriber->last_visible = subscribers->visible_count;
}

// Any client may ask for any row, so the grant is checked here (G7).
static void on_row_audience(void *arg, void *member) {
    const struct subscribers *subscribers = arg;
    const struct subscriber *subscriber = member;
    if (scope_rights_see(subscriber->rights,
                         &ring_at(subscribers->shared.ring, subscribers->matched_sequence)->address)) {
        on_audience(arg, member);
    }
}

static void collect_audience(struct subscribers *subscribers, uint64_t sequence) {
    const struct event_address *event = &ring_at(subscribers->shared.ring, sequence)->address;
    subscribers->matched_sequence = sequence;
    scope_index_each(subscribers->index, event, on_audience, subscribers);
    if (event->key) {
        row_index_each(&subscribers->rows, event, on_row_audience, subscribers);
    } else {
        scope_index_each(subscribers->row_scopes, event, on_audience, subscribers);
    }
}

static void offer_visible(const struct subscribers *subscribers, struct subscriber *subscriber) {
    uint64_t sequences[FRAMES_PER_WRITE];
    size_t count = 0;
    for (uint32_t at = subscriber->first_visible; at != 0; at = subscribers->visible[at - 1].next, count++) {
        if (count < FRAMES_PER_WRITE) {
            sequences[count] = subscribers->shared.batch_begin + subscribers->visible[at - 1].offset;
        }
    }
    subscriber->first_visible = subscriber->last_visible = 0;
    subscriber_offer_visible(subscriber, sequences, count);
}

// Collects the visible frames of each subscriber, then writes once to each. Other subscribers cost nothing.
static void flush_by_index(struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    subscribers->visible_count = 0;
    for (uint64_t sequence = begin; sequence < end; sequence++) {
        collect_audience(subscribers, sequence);
    }
    for (size_t i = 0; i < subscribers->visible_count; i++) {
        if (subscribers->visible[i].subscriber) {
            offer_visible(subscribers, subscribers->visible[i].subscriber);
        }
    }
}

void subscribers_flush(struct subscribers *subscribers) {
    const struct ring *ring = subscribers->shared.ring;
    uint64_t begin = subscribers->flushed;
    uint64_t end = ring_end(ring);
    if (begin == end) {
        subscribers->flushed_position = ring_head(ring); // an empty ring has a head too
        return;
    }
    bool overrun = begin < ring_begin(ring);
    subscribers->flushed = end;
    count_damage_markers(subscribers, overrun ? ring_begin(ring) : begin, end);
    batch_make(subscribers, overrun ? end : begin, end);
    if (overrun || (!subscribers->options.scoped && subscribers->count > subscribers->by_row_count)) {
        flush_to_everybody(subscribers, begin, end, overrun);
    }
    if (!overrun) {
        flush_by_index(subscribers, begin, end);
    }
    subscribers->shared.batch_begin = subscribers->shared.batch_end;
    subscribers->flushed_position = ring_head(ring);
}

// ---- members

// A subscriber of rows is found only through the indexes, so it needs a seat there even with an open grant.
static struct scope_rights *row_rights_new(struct subscribers *subscribers, const struct grant *grant, void *member) {
    static const struct grant everything = {.every_scope = true};
    return scope_rights_new(subscribers->row_scopes, grant->open ? &everything : grant, member);
}

static bool gets_bookmarks(const struct subscribers *subscribers, const struct subscriber_request *request) {
    return subscribers->options.scoped && !request->control;
}

void subscribers_open(struct subscribers *subscribers, struct subscriber *subscriber,
                      const struct subscriber_request *request, uint64_t now_ms) {
    const struct grant *grant = request->grant;
    assert(subscribers->options.scoped != grant->open); // otherwise a client would see every scope by mistake
    bool by_row = request->filter && request->filter->row_count == request->filter->count;
    *subscriber = (struct subscriber){
        .shared = &subscribers->shared,
        .filter = request->filter,
        .rights = by_row ? row_rights_new(subscribers, grant, subscriber)
                         : scope_rights_new(subscribers->index, grant, subscriber),
        .has_granted_tables = grant->tables != nullptr,
        .by_row = by_row,
        .state = SUBSCRIBER_JOINING,
        .ping = request->ping,
        .control = request->control,
        .bookmarks = gets_bookmarks(subscribers, request),
        .access = request->control ? grant_access_digest(grant) : grant_filtered_digest(grant, request->filter),
        .beat_due_ms = now_ms + subscribers->beat_ms,
    };
    if (grant->end_ms > 0 && grant->end_ms < subscribers->grant_scan_due_ms) {
        subscribers->grant_scan_due_ms = grant->end_ms;
    }
    subscribers_flush(subscribers); // the next flush must not offer it the frames that are in the ring now
    DL_APPEND(subscribers->list, subscriber);
    subscribers->count++;
    if (by_row) {
        subscribers->by_row_count++;
        row_index_add(&subscribers->rows, subscriber->filter, subscriber);
    }
    subscriber_start(subscriber, request->head, request->ask);
}

static void on_closed(void *set, struct subscriber *subscriber) {
    struct subscribers *subscribers = set;
    DL_DELETE(subscribers->list, subscriber);
    subscribers->count--;
    subscribers->by_row_count -= subscriber->by_row;
}

void subscribers_release(struct subscriber *subscriber) {
    struct subscribers *subscribers = subscriber->shared->set;
    assert(subscriber->state == SUBSCRIBER_CLOSED);
    if (subscriber->by_row) {
        row_index_remove(&subscribers->rows, subscriber);
    }
    event_filter_free(subscriber->filter);
    scope_rights_free(subscriber->rights);
}

void subscribers_rewound(struct subscribers *subscribers, int64_t held, enum reset_reason reason) {
    const struct ring *ring = subscribers->shared.ring;
    struct subscriber *subscriber, *following;
    bool skipped = held > subscribers->flushed_position; // the ring restarted beyond entries that were never sent
    subscribers->flushed = ring_end(ring);
    subscribers->flushed_position = held;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        if (subscriber->held_writes > 0 || subscriber->state == SUBSCRIBER_JOINING) {
            // Its replay or its pending frames may belong to the lost history. It reconnects, and the log decides.
            subscriber_close(subscriber, "rewound");
        } else if (skipped || subscriber->position > held) {
            subscriber_reset(subscriber, reason);
        }
    }
}

// ---- time

void subscribers_set_lag(struct subscribers *subscribers, double seconds) {
    bool was_behind = subscribers->shared.behind_seconds > 0, is_behind = seconds > STREAM_BEHIND_SECONDS;
    subscribers->shared.behind_seconds = is_behind ? (unsigned)MIN(seconds + 0.5, INT32_MAX) : 0;
    if (is_behind == was_behind) {
        return;
    }
    if (is_behind) {
        log_warn("stream_behind", LOG_INT("seconds", subscribers->shared.behind_seconds));
    } else {
        log_info("stream_caught_up");
    }
    struct subscriber *subscriber, *following;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        if (subscriber->ping) {
            subscriber_send_heartbeat(subscriber);
        }
    }
}

static void send_heartbeats(struct subscribers *subscribers, uint64_t now) {
    struct subscriber *subscriber;
    // The count bounds the loop, because each subscriber moves to the end of the same list.
    for (size_t left = subscribers->count;
         left > 0 && (subscriber = subscribers->list) && subscriber->beat_due_ms <= now; left--) {
        DL_DELETE(subscribers->list, subscriber);
        subscriber->beat_due_ms = now + subscribers->beat_ms;
        subscriber->beats = (subscriber->beats + 1) % subscribers->beats_per_heartbeat;
        DL_APPEND(subscribers->list, subscriber);
        if (subscriber->held_writes == 0 && (subscriber->beats == 0 || (subscriber->control && subscriber->ping))) {
            subscriber_send_heartbeat(subscriber);
        }
    }
}

// Scans every subscriber, but only when a grant has ended, and at most once per GRANT_SCAN_MS.
static void close_ended_grants(struct subscribers *subscribers, uint64_t now) {
    struct subscriber *subscriber, *following;
    if (now < subscribers->grant_scan_due_ms) {
        return;
    }
    uint64_t next = UINT64_MAX;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        uint64_t end = scope_rights_end_ms(subscriber->rights);
        if (end > now && end < next) {
            next = end;
        } else if (end > 0 && end <= now) {
            subscriber_dismiss(subscriber, "grant_ended");
        }
    }
    subscribers->grant_scan_due_ms = next < now + GRANT_SCAN_MS ? now + GRANT_SCAN_MS : next;
}

size_t drain_quota(size_t left, uint64_t left_ms) {
    uint64_t steps = left_ms / DRAIN_STEP_MS;
    return steps == 0 ? left : (size_t)((left + steps - 1) / steps);
}

// The id of a client whose rows seldom change may have left the ring, so that its return would cost a read of the log.
// The middle of the ring is still there when it returns and, unlike the head, survives a failover that loses commits.
static void send_away(struct subscribers *subscribers, struct subscriber *subscriber) {
    const struct ring *ring = subscribers->shared.ring;
    uint64_t middle = (ring_begin(ring) + ring_end(ring)) / 2;
    if (subscribers->outage.on && middle < ring_end(ring) && middle < subscribers->flushed) {
        subscriber_advance_id(subscriber, middle);
    }
    subscriber_dismiss(subscriber, subscribers->outage.on ? "database" : "drain");
}

static void drain_step(struct subscribers *subscribers, uint64_t end_ms, uint64_t now_ms) {
    uint64_t left_ms = now_ms < end_ms ? end_ms - now_ms : 0;
    size_t quota = drain_quota(subscribers->count, left_ms);
    struct subscriber *following;
    for (struct subscriber *subscriber = subscribers->list; subscriber && quota > 0; subscriber = following) {
        following = subscriber->next;
        if (subscriber->held_writes == 0 || left_ms < DRAIN_STEP_MS) {
            send_away(subscribers, subscriber);
            quota--;
        } else if (subscriber->state != SUBSCRIBER_LEAVING) {
            subscriber_leave(subscriber);
            quota--;
        }
    }
}

uint64_t subscribers_due_ms(const struct subscribers *subscribers) {
    return subscribers->tick_due_ms;
}

void subscribers_tick(struct subscribers *subscribers, uint64_t now_ms) {
    if (now_ms < subscribers->tick_due_ms) {
        return;
    }
    close_ended_grants(subscribers, now_ms);
    send_heartbeats(subscribers, now_ms);
    subscribers->tick_due_ms = now_ms + TICK_MS;
    bool sends_away = subscribers->outage.on && subscribers->count > 0;
    uint64_t end_ms = MIN(subscribers->drain_end_ms, sends_away ? subscribers->outage.end_ms : UINT64_MAX);
    if (end_ms != UINT64_MAX) {
        drain_step(subscribers, end_ms, now_ms);
        subscribers->tick_due_ms = now_ms + DRAIN_STEP_MS;
    }
}

void subscribers_drain(struct subscribers *subscribers, uint64_t now_ms, uint64_t window_ms) {
    subscribers->drain_end_ms = now_ms + window_ms;
    subscribers->tick_due_ms = now_ms;
}

// ---- outages

void subscribers_set_outage(struct subscribers *subscribers, bool on, uint64_t now_ms) {
    subscribers->now_ms = now_ms;
    if (on && !subscribers->outage.on) {
        log_warn("streams_suspended", LOG_INT("streams", subscribers->count));
        outage_begin(&subscribers->outage, subscribers->count, now_ms);
    } else if (!on && subscribers->outage.on) {
        log_info("streams_resumed", LOG_INT("streams", subscribers->count));
        subscribers->outage.on = false;
    }
}

bool subscribers_have_outage(const struct subscribers *subscribers) {
    return subscribers->outage.on;
}

static void append_retry(void *set, struct buffer *text, bool with_ping) {
    struct subscribers *subscribers = set;
    uint64_t retry_ms = subscribers->options.retry_ms;
    if (subscribers->outage.on) {
        retry_ms = outage_next_retry_ms(&subscribers->outage, retry_ms, subscribers->now_ms);
    }
    retry_ms = jitter_ms(retry_ms, 0.5, random_next(subscribers->options.random));
    frame_append_retry(text, retry_ms);
    if (with_ping) {
        frame_append_retry_ping(text, retry_ms);
    }
}

void subscribers_append_refusal(struct subscribers *subscribers, struct buffer *text,
                                const struct subscriber_request *request, bool with_position) {
    append_retry(subscribers, text, request->control);
    if (with_position) {
        const struct ring *ring = subscribers->shared.ring;
        int64_t position = subscribers->options.scoped ? ring_milestone(ring, ring_head(ring)) : ring_head(ring);
        frame_append_position(text, position, subscribers->shared.behind_seconds);
        if (position > 0 && gets_bookmarks(subscribers, request)) {
            frame_append_bookmark(text, position, grant_filtered_digest(request->grant, request->filter));
        }
    }
}

// ---- life cycle

static void on_flush_needed(void *set) {
    subscribers_flush(set);
}

struct subscribers *subscribers_new(const struct ring *ring, struct replay *replay,
                                    const struct subscribers_options *options) {
    struct subscribers *subscribers = memory_alloc(sizeof *subscribers);
    *subscribers = (struct subscribers){.options = *options};
    subscribers->shared = (struct subscriber_shared){.port = options->port,
                                                     .retry_ms = options->retry_ms,
                                                     .buffer = options->buffer,
                                                     .max_replay = options->max_replay,
                                                     .scoped = options->scoped,
                                                     .ring = ring,
                                                     .replay = replay,
                                                     .set = subscribers,
                                                     .flush = on_flush_needed,
                                                     .append_retry = append_retry,
                                                     .on_closed = on_closed};
    subscribers->beats_per_heartbeat = (uint32_t)MAX(1, howmany(options->heartbeat_ms, BEAT_MOST_MS));
    subscribers->beat_ms = options->heartbeat_ms / subscribers->beats_per_heartbeat;
    subscribers->index = scope_index_new(options->unscoped);
    subscribers->row_scopes = scope_index_new(options->unscoped || !options->scoped);
    subscribers->grant_scan_due_ms = subscribers->drain_end_ms = UINT64_MAX;
    return subscribers;
}

size_t subscribers_count(const struct subscribers *subscribers) {
    return subscribers->count;
}

void subscribers_free(struct subscribers *subscribers) {
    if (subscribers) {
        scope_index_free(subscribers->index);
        scope_index_free(subscribers->row_scopes);
        free(subscribers->visible);
        buffer_free(&subscribers->shared.batch);
        free(subscribers);
    }
}
