//   JOINING --the log's answer--> LIVE --peer gone, too slow, grant ended, drain--> CLOSED
//      ^                           |                              (also from JOINING)
//      +-----the ring overran------+
//
// At a drain, a subscriber whose frame is partly written is LEAVING until the rest is written or the window ends.
//
// A JOINING subscriber waits for its replay, while new frames stay in the ring. If the ring holds its position, a
// subscriber starts LIVE. Invariants of LIVE:
// - Every visible event up to `position` was given to the port, or is older than the subscription.
// - `pending` visible events come after it. The first of them is at or after `cursor`.
// - `pending` is 0 after each flush, unless the port holds bytes.
#include "gateway/subscribers/subscriber.h"
#include "common/base/backoff.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "gateway/metrics.h"
#include "gateway/subscribers/row_index.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { FRAMES_PER_WRITE = 256, TICK_MS = 200, GRANT_SCAN_MS = 1000 };
enum subscriber_state { JOINING, LIVE, LEAVING, CLOSED };

// A frame of the current flush that one subscriber may see.
struct visible_frame {
    struct subscriber *subscriber; // set only in the first frame of its list
    uint32_t offset;               // from batch_begin
    uint32_t next;                 // of the same subscriber, counted from 1; 0 ends the list
};

struct subscribers {
    struct subscribers_options options;
    const struct ring *ring;
    struct replay *replay;
    struct scope_index *index;      // subscribers that are not by_row
    struct row_index rows;          // the others, for events of one row
    struct scope_index *row_scopes; // the same others, for events without a key
    struct subscriber *list;
    size_t count, by_row_count;
    uint64_t flushed;         // every LIVE subscriber was offered the frames before this sequence
    int64_t flushed_position; // the head at that time
    struct buffer batch;      // the frames of the current flush in one piece, which is faster to send than many
    uint64_t batch_begin, batch_end;
    struct visible_frame *visible;
    uint32_t visible_count, visible_capacity;
    uint64_t matched_sequence; // the frame whose audience is being collected
    uint64_t tick_due_ms, grant_scan_due_ms;
    uint64_t drain_end_ms; // UINT64_MAX: not draining
};

// ---- what a subscriber may see ----

static bool subscriber_sees(const struct subscriber *subscriber, const struct frame *frame) {
    return frame->position > subscriber->position && event_filter_holds(subscriber->filter, &frame->address) &&
           scope_rights_see(subscriber->rights, &frame->address);
}

// How many entries of [begin, end) it may see; *ret_first is the first of them.
static size_t count_visible(const struct subscriber *subscriber, uint64_t begin, uint64_t end, uint64_t *ret_first) {
    const struct ring *ring = subscriber->subscribers->ring;
    *ret_first = begin;
    if (begin == end ||
        (!subscriber->filter && !subscriber->rights && ring_at(ring, begin)->position > subscriber->position)) {
        return (size_t)(end - begin);
    }
    size_t count = 0;
    for (uint64_t sequence = begin; sequence < end; sequence++) {
        if (subscriber_sees(subscriber, ring_at(ring, sequence)) && count++ == 0) {
            *ret_first = sequence;
        }
    }
    return count;
}

// ---- the connection ----

void subscriber_close(struct subscriber *subscriber, const char *reason) {
    struct subscribers *subscribers = subscriber->subscribers;
    if (subscriber->state == CLOSED) {
        return;
    }
    replay_cancel(subscriber->joining);
    subscriber->joining = NULL;
    subscriber->state = CLOSED;
    DL_DELETE(subscribers->list, subscriber);
    subscribers->count--;
    subscribers->by_row_count -= subscriber->by_row;
    metric_add(METRIC_STREAM_DISCONNECTS, reason, NULL, 1);
    log_debug("stream_closed", LOG_TEXT("reason", reason), LOG_INT("position", subscriber->position));
    subscribers->options.port.close(subscriber);
}

void subscriber_release(struct subscriber *subscriber) {
    assert(subscriber->state == CLOSED);
    if (subscriber->by_row) {
        row_index_remove(&subscriber->subscribers->rows, subscriber);
    }
    event_filter_free(subscriber->filter);
    scope_rights_free(subscriber->rights);
}

static void subscriber_hold(struct subscriber *subscriber, const char *bytes, size_t length) {
    subscriber->held_writes++;
    subscriber->subscribers->options.port.hold(subscriber, bytes, length);
}

// Sends bytes that are not in the ring, after any held bytes. Returns false if that closed the subscriber.
static bool subscriber_send(struct subscriber *subscriber, const char *bytes, size_t length) {
    ssize_t written = 0;
    if (subscriber->held_writes == 0 && length > 0) {
        written = subscriber->subscribers->options.port.write(subscriber, &(struct iovec){(char *)bytes, length}, 1);
    }
    if (written < 0) {
        subscriber_close(subscriber, "client");
    } else if ((size_t)written < length) {
        subscriber_hold(subscriber, bytes + written, length - (size_t)written);
    }
    return subscriber->state != CLOSED;
}

// Tells the client when to reconnect, if its socket has room, and closes.
static void subscriber_dismiss(struct subscriber *subscriber, const char *reason) {
    const struct subscribers_options *options = &subscriber->subscribers->options;
    if (subscriber->held_writes == 0) {
        struct buffer text = {0};
        frame_append_retry(&text, jitter_ms(options->retry_ms, 0.5, random_next(options->random)));
        subscriber_send(subscriber, text.bytes, text.length);
        buffer_free(&text);
    }
    subscriber_close(subscriber, reason);
}

// ---- from the ring ----

static void subscriber_join(struct subscriber *subscriber);

static bool is_batch(const struct subscribers *subscribers, const uint64_t *sequences, unsigned count) {
    return count > 1 && count == subscribers->batch_end - subscribers->batch_begin &&
           sequences[0] == subscribers->batch_begin && sequences[count - 1] == subscribers->batch_end - 1;
}

static void batch_make(struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    buffer_clear(&subscribers->batch);
    subscribers->batch_begin = begin;
    subscribers->batch_end = end - begin > 1 && end - begin <= FRAMES_PER_WRITE ? end : begin;
    for (uint64_t sequence = begin; sequence < subscribers->batch_end; sequence++) {
        const struct frame *frame = ring_at(subscribers->ring, sequence);
        buffer_append(&subscribers->batch, frame->bytes, frame->length);
    }
}

// Writes the first pending frames, as far as the socket takes them. Returns false if it is full or closed.
static bool subscriber_write_frames(struct subscriber *subscriber, const uint64_t *sequences, unsigned count) {
    const struct subscribers *subscribers = subscriber->subscribers;
    struct iovec pieces[FRAMES_PER_WRITE];
    for (unsigned i = 0; i < count; i++) {
        const struct frame *frame = ring_at(subscribers->ring, sequences[i]);
        pieces[i] = (struct iovec){(char *)frame->bytes, frame->length};
    }
    struct iovec batch = {subscribers->batch.bytes, subscribers->batch.length};
    ssize_t written = is_batch(subscribers, sequences, count)
                          ? subscribers->options.port.write(subscriber, &batch, 1)
                          : subscribers->options.port.write(subscriber, pieces, count);
    if (written < 0) {
        subscriber_close(subscriber, "client");
        return false;
    }
    size_t left = (size_t)written;
    for (unsigned i = 0; i < count; i++) {
        subscriber->position = ring_at(subscribers->ring, sequences[i])->position;
        subscriber->cursor = sequences[i] + 1;
        subscriber->pending--;
        if (left < pieces[i].iov_len) {
            // The socket is full. The port holds the rest of this frame; later frames stay in the ring.
            subscriber_hold(subscriber, (const char *)pieces[i].iov_base + left, pieces[i].iov_len - left);
            return false;
        }
        left -= pieces[i].iov_len;
    }
    return true;
}

static bool subscriber_write_some(struct subscriber *subscriber) {
    uint64_t sequences[FRAMES_PER_WRITE];
    unsigned count = 0;
    for (uint64_t sequence = subscriber->cursor; count < FRAMES_PER_WRITE && count < subscriber->pending; sequence++) {
        if (subscriber_sees(subscriber, ring_at(subscriber->subscribers->ring, sequence))) {
            sequences[count++] = sequence;
        }
    }
    return subscriber_write_frames(subscriber, sequences, count);
}

static void subscriber_write(struct subscriber *subscriber) {
    const struct subscribers *subscribers = subscriber->subscribers;
    while (subscriber->state == LIVE && subscriber->pending > 0 && subscriber->held_writes == 0) {
        if (subscriber->cursor < ring_begin(subscribers->ring)) {
            subscriber_join(subscriber); // its pending frames have left the ring
            return;
        }
        if (!subscriber_write_some(subscriber)) {
            break;
        }
    }
    if (subscriber->state == LIVE && subscriber->pending > subscribers->options.buffer) {
        subscriber_close(subscriber, "slow");
    }
}

void subscriber_on_written(struct subscriber *subscriber) {
    subscriber->held_writes--;
    if (subscriber->state == LEAVING && subscriber->held_writes == 0) {
        subscriber_dismiss(subscriber, "drain");
    } else {
        subscriber_write(subscriber);
    }
}

// Adds `count` pending frames, which begin at `first`. Returns true if nothing was pending before.
static bool subscriber_add_pending(struct subscriber *subscriber, uint64_t first, size_t count) {
    bool was_idle = subscriber->pending == 0;
    if (was_idle) {
        int64_t before = ring_at(subscriber->subscribers->ring, first)->prev;
        subscriber->cursor = first;
        // No visible frame lies in between. If the ring overruns it, the replay starts here.
        subscriber->position = before > subscriber->position ? before : subscriber->position;
    }
    subscriber->pending += (uint32_t)count;
    return was_idle;
}

static void subscriber_advance(struct subscriber *subscriber, uint64_t begin, uint64_t end) {
    uint64_t first;
    size_t count = count_visible(subscriber, begin, end, &first);
    if (count > 0) {
        subscriber_add_pending(subscriber, first, count);
        subscriber_write(subscriber);
    }
}

// More frames were appended since the last flush than the ring holds. They are read from the log.
static void subscriber_overrun(struct subscriber *subscriber) {
    if (subscriber->pending > 0) {
        return; // subscriber_write does this when the socket has room
    }
    if (subscriber->position < subscriber->subscribers->flushed_position) {
        subscriber->position = subscriber->subscribers->flushed_position;
    }
    subscriber_join(subscriber);
}

// A damage marker resets every subscriber.
static void count_damage_markers(const struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    for (uint64_t sequence = begin; sequence < end; sequence++) {
        if (!ring_at(subscribers->ring, sequence)->address.table) {
            metric_add(METRIC_STREAM_RESETS, reset_reason_name(RESET_STREAM_DAMAGED), NULL, (double)subscribers->count);
        }
    }
}

static void flush_to_everybody(struct subscribers *subscribers, uint64_t begin, uint64_t end, bool overrun) {
    struct subscriber *subscriber, *following;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        __builtin_prefetch(following); // loads it while the kernel writes for this one
        if (subscriber->state == LIVE && overrun) {
            subscriber_overrun(subscriber);
        } else if (subscriber->state == LIVE && !subscriber->by_row) {
            subscriber_advance(subscriber, begin, end);
        }
    }
}

static void on_audience(void *arg, void *member) {
    struct subscribers *subscribers = arg;
    struct subscriber *subscriber = member;
    const struct frame *frame = ring_at(subscribers->ring, subscribers->matched_sequence);
    if (subscriber->state != LIVE || frame->position <= subscriber->position ||
        !event_filter_holds(subscriber->filter, &frame->address)) {
        return;
    }
    if (subscribers->visible_count == subscribers->visible_capacity) {
        subscribers->visible_capacity = subscribers->visible_capacity > 0 ? 2 * subscribers->visible_capacity : 64;
        subscribers->visible =
            memory_resize(subscribers->visible, subscribers->visible_capacity, sizeof *subscribers->visible);
    }
    uint32_t offset = (uint32_t)(subscribers->matched_sequence - subscribers->batch_begin);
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
    if (scope_rights_see(subscriber->rights, &ring_at(subscribers->ring, subscribers->matched_sequence)->address)) {
        on_audience(arg, member);
    }
}

static void collect_audience(struct subscribers *subscribers, uint64_t sequence) {
    const struct event_address *event = &ring_at(subscribers->ring, sequence)->address;
    subscribers->matched_sequence = sequence;
    scope_index_each(subscribers->index, event, on_audience, subscribers);
    if (event->key) {
        row_index_each(&subscribers->rows, event, on_row_audience, subscribers);
    } else {
        scope_index_each(subscribers->row_scopes, event, on_audience, subscribers);
    }
}

// Its visible frames are known, so the ring is not searched while its socket keeps up.
static void subscriber_write_visible(struct subscriber *subscriber) {
    const struct subscribers *subscribers = subscriber->subscribers;
    uint64_t sequences[FRAMES_PER_WRITE];
    unsigned gathered = 0;
    size_t count = 0;
    for (uint32_t at = subscriber->first_visible; at != 0; at = subscribers->visible[at - 1].next) {
        if (count++ < FRAMES_PER_WRITE) {
            sequences[gathered++] = subscribers->batch_begin + subscribers->visible[at - 1].offset;
        }
    }
    subscriber->first_visible = subscriber->last_visible = 0;
    if (subscriber->state != LIVE || gathered == 0) {
        return;
    }
    bool up_to_date = subscriber_add_pending(subscriber, sequences[0], count);
    if (up_to_date && subscriber->held_writes == 0) {
        subscriber_write_frames(subscriber, sequences, gathered);
    }
    subscriber_write(subscriber);
}

// Collects the visible frames of each subscriber, then writes once to each. Other subscribers cost nothing.
static void flush_by_index(struct subscribers *subscribers, uint64_t begin, uint64_t end) {
    subscribers->visible_count = 0;
    for (uint64_t sequence = begin; sequence < end; sequence++) {
        collect_audience(subscribers, sequence);
    }
    for (size_t i = 0; i < subscribers->visible_count; i++) {
        if (subscribers->visible[i].subscriber) {
            subscriber_write_visible(subscribers->visible[i].subscriber);
        }
    }
}

void subscribers_flush(struct subscribers *subscribers) {
    const struct ring *ring = subscribers->ring;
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
    subscribers->batch_begin = subscribers->batch_end;
    subscribers->flushed_position = ring_head(ring);
}

// ---- opening, resuming ----

// The client has every event up to `position`. The ring continues at `sequence`.
static void subscriber_go_live(struct subscriber *subscriber, int64_t position, uint64_t sequence) {
    subscriber->state = LIVE;
    subscriber->position = position;
    subscriber->pending = 0;
    subscriber_advance(subscriber, sequence, ring_end(subscriber->subscribers->ring));
}

static void subscriber_reset(struct subscriber *subscriber, enum reset_reason reason) {
    const struct ring *ring = subscriber->subscribers->ring;
    struct buffer text = {0};
    metric_add(METRIC_STREAM_RESETS, reset_reason_name(reason), NULL, 1);
    frame_append_reset(&text, ring_head(ring), reset_reason_name(reason));
    subscriber_send(subscriber, text.bytes, text.length);
    buffer_free(&text);
    if (subscriber->state != CLOSED) {
        subscriber_go_live(subscriber, ring_head(ring), ring_end(ring));
    }
}

static void on_replay(void *arg, const struct replay_answer *answer, const struct error *error) {
    struct subscriber *subscriber = arg;
    struct subscribers *subscribers = subscriber->subscribers;
    const struct ring *ring = subscribers->ring;
    subscriber->joining = NULL;
    subscribers_flush(subscribers); // the next flush must not offer it the frames that are in the ring now
    if (error) {
        log_warn("replay_failed", LOG_TEXT("error", error->text));
        subscriber_dismiss(subscriber, "replay_failed");
        return;
    }
    if (answer->decision.kind == RESUME_RESET) {
        subscriber_reset(subscriber, answer->decision.reason);
        return;
    }
    if (!subscriber_send(subscriber, answer->frames.bytes, answer->frames.length)) {
        return;
    }
    uint64_t sequence;
    if (ring_find(ring, subscriber->position, &sequence)) {
        subscriber_go_live(subscriber, subscriber->position, sequence);
    } else if (subscriber->position > ring_head(ring)) {
        // The client comes from a gateway that is ahead. Frames up to its position will be skipped.
        subscriber_go_live(subscriber, subscriber->position, ring_end(ring));
    } else {
        subscriber_join(subscriber); // the ring overran meanwhile
    }
}

// Asks the log for the events between `position` and the head. The answer covers them, so `position` moves now.
static void subscriber_join(struct subscriber *subscriber) {
    int64_t head = ring_head(subscriber->subscribers->ring);
    int64_t after = subscriber->position;
    subscriber->state = JOINING;
    subscriber->pending = 0;
    subscriber->position = after > head ? after : head;
    subscriber->joining = replay_start(subscriber->subscribers->replay, after, head, subscriber->filter,
                                       subscriber->rights, on_replay, subscriber);
}

// The ring holds the position, or the log is asked. The log also answers for pruned positions, so all gateways agree.
static void subscriber_resume(struct subscriber *subscriber, int64_t position) {
    const struct subscribers *subscribers = subscriber->subscribers;
    const struct ring *ring = subscribers->ring;
    uint64_t sequence;
    subscriber->position = position;
    if (position < ring_retained(ring) || !ring_find(ring, position, &sequence)) {
        metric_add(METRIC_STREAM_OPENED, "log", NULL, 1);
        subscriber_join(subscriber);
        return;
    }
    metric_add(METRIC_STREAM_OPENED, "ring", NULL, 1);
    uint64_t first;
    if (count_visible(subscriber, sequence, ring_end(ring), &first) > subscribers->options.max_replay) {
        subscriber_reset(subscriber, RESET_REPLAY_LIMIT);
    } else {
        subscriber_go_live(subscriber, position, sequence);
    }
}

// A subscriber of rows is found only through the indexes, so it needs a seat there even with an open grant.
static struct scope_rights *row_rights_new(struct subscribers *subscribers, const struct grant *grant, void *member) {
    static const struct grant everything = {.every_scope = true};
    return scope_rights_new(subscribers->row_scopes, grant->open ? &everything : grant, member);
}

void subscriber_open(struct subscriber *subscriber, struct subscribers *subscribers,
                     const struct subscriber_request *request, uint64_t now_ms) {
    const struct ring *ring = subscribers->ring;
    const struct grant *grant = request->grant;
    assert(subscribers->options.scoped != grant->open); // otherwise a client would see every scope by mistake
    bool by_row = request->filter && request->filter->row_count == request->filter->count;
    *subscriber = (struct subscriber){
        .subscribers = subscribers,
        .filter = request->filter,
        .rights = by_row ? row_rights_new(subscribers, grant, subscriber)
                         : scope_rights_new(subscribers->index, grant, subscriber),
        .by_row = by_row,
        .state = JOINING,
        .ping = request->ping,
        .heartbeat_due_ms = now_ms + subscribers->options.heartbeat_ms,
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

    frame_append_opening(request->head, subscribers->options.retry_ms);
    if (request->ask.kind == RESUME_ASK_FRESH) {
        frame_append_position(request->head, ring_head(ring), request->ping);
    }
    if (!subscriber_send(subscriber, request->head->bytes, request->head->length)) {
        return;
    }
    switch (request->ask.kind) {
    case RESUME_ASK_FRESH:
        metric_add(METRIC_STREAM_OPENED, "fresh", NULL, 1);
        subscriber_go_live(subscriber, ring_head(ring), ring_end(ring));
        break;
    case RESUME_ASK_UNREADABLE:
        metric_add(METRIC_STREAM_OPENED, "ring", NULL, 1);
        subscriber_reset(subscriber, RESET_ID_UNREADABLE);
        break;
    case RESUME_ASK_POSITION:
        subscriber_resume(subscriber, request->ask.position);
        break;
    }
}

void subscribers_rewound(struct subscribers *subscribers, int64_t held, enum reset_reason reason) {
    const struct ring *ring = subscribers->ring;
    struct subscriber *subscriber, *following;
    bool skipped = held > subscribers->flushed_position; // the ring restarted beyond entries that were never sent
    subscribers->flushed = ring_end(ring);
    subscribers->flushed_position = held;
    DL_FOREACH_SAFE(subscribers->list, subscriber, following) {
        if (subscriber->held_writes > 0 || subscriber->state == JOINING) {
            // Its replay or its pending frames may belong to the lost history. It reconnects, and the log decides.
            subscriber_close(subscriber, "rewound");
        } else if (skipped || subscriber->position > held) {
            subscriber_reset(subscriber, reason);
        }
    }
}

// ---- time ----

static void send_heartbeats(struct subscribers *subscribers, uint64_t now) {
    struct subscriber *subscriber;
    // The count bounds the loop, because each subscriber moves to the end of the same list.
    for (size_t left = subscribers->count;
         left > 0 && (subscriber = subscribers->list) && subscriber->heartbeat_due_ms <= now; left--) {
        DL_DELETE(subscribers->list, subscriber);
        subscriber->heartbeat_due_ms = now + subscribers->options.heartbeat_ms;
        DL_APPEND(subscribers->list, subscriber);
        if (subscriber->held_writes == 0) {
            const char *text = subscriber->ping ? frame_ping : frame_heartbeat;
            subscriber_send(subscriber, text, strlen(text));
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

static void drain_step(struct subscribers *subscribers, uint64_t now_ms) {
    uint64_t left_ms = now_ms < subscribers->drain_end_ms ? subscribers->drain_end_ms - now_ms : 0;
    size_t quota = drain_quota(subscribers->count, left_ms);
    struct subscriber *following;
    for (struct subscriber *subscriber = subscribers->list; subscriber && quota > 0; subscriber = following) {
        following = subscriber->next;
        if (subscriber->held_writes == 0 || left_ms < DRAIN_STEP_MS) {
            subscriber_dismiss(subscriber, "drain");
            quota--;
        } else if (subscriber->state != LEAVING) {
            replay_cancel(subscriber->joining);
            subscriber->joining = NULL;
            subscriber->state = LEAVING;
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
    if (subscribers->drain_end_ms != UINT64_MAX) {
        drain_step(subscribers, now_ms);
        subscribers->tick_due_ms = now_ms + DRAIN_STEP_MS;
    }
}

void subscribers_drain(struct subscribers *subscribers, uint64_t now_ms, uint64_t window_ms) {
    subscribers->drain_end_ms = now_ms + window_ms;
    subscribers->tick_due_ms = now_ms;
}

// ---- the set ----

struct subscribers *subscribers_new(const struct ring *ring, struct replay *replay,
                                    const struct subscribers_options *options) {
    struct subscribers *subscribers = memory_alloc(sizeof *subscribers);
    *subscribers = (struct subscribers){.options = *options, .ring = ring, .replay = replay};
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
        buffer_free(&subscribers->batch);
        free(subscribers);
    }
}
