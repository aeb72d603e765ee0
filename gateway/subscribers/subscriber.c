//   JOINING --the log's answer--> LIVE --peer gone, too slow, grant ended, drain--> CLOSED
//      ^                           |                              (also from JOINING)
//      +-----the ring overran------+
//
// At a drain or an outage, a subscriber whose frame is partly written is LEAVING until the rest is written or the
// window ends.
//
// A JOINING subscriber waits for its replay, while new frames stay in the ring. If the ring holds its position, a
// subscriber starts LIVE. Invariants of LIVE:
// - Every visible event up to `position` was given to the port, or is older than the subscription.
// - `pending` visible events come after it. The first of them is at or after `cursor`.
// - `pending` is 0 after each flush, unless the port holds bytes.
//
// A position tells when an event was made. So an id is that of an event that the client may see, or else a milestone
// (G7).
//
// A position does not tell which rights it was reached with, and wider rights show changes that it has passed. A script
// with ?control=1 compares the rights itself. Any other client with scopes gets bookmarks, and the gateway compares.
#include "gateway/subscribers/subscriber.h"
#include "common/base/log.h"
#include "gateway/metrics.h"
#include <sys/param.h>

// ---- what a subscriber may see ----

static bool subscriber_sees(const struct subscriber *subscriber, const struct frame *frame) {
    return frame->position > subscriber->position && event_filter_holds(subscriber->filter, &frame->address) &&
           scope_rights_see(subscriber->rights, &frame->address);
}

// How many entries of [begin, end) it may see; *ret_first is the first of them.
static size_t count_visible(const struct subscriber *subscriber, uint64_t begin, uint64_t end, uint64_t *ret_first) {
    const struct ring *ring = subscriber->shared->ring;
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

// Returns the newest id that the client may be told for the entries before the sequence `end`. If that id is older than
// the ring, only the log knows whether events for this client lie in between. Otherwise there are none.
// A client's own filter hides nothing from it. Its id passes what it has filtered out, so a wider filter needs no
// replay.
static int64_t newest_id(const struct subscriber *subscriber, uint64_t end) {
    const struct ring *ring = subscriber->shared->ring;
    int64_t newest = end > ring_begin(ring) ? ring_at(ring, end - 1)->position : ring_base(ring);
    if (!subscriber->shared->scoped) {
        return newest;
    }
    int64_t milestone = ring_milestone(ring, newest);
    const struct event_filter *granted = subscriber->has_granted_tables ? subscriber->filter : nullptr;
    for (; end > ring_begin(ring) && ring_at(ring, end - 1)->position > milestone; end--) {
        const struct frame *frame = ring_at(ring, end - 1);
        if (scope_rights_see(subscriber->rights, &frame->address) && event_filter_holds(granted, &frame->address)) {
            return frame->position;
        }
    }
    return milestone;
}

// ---- the connection ----

void subscriber_close(struct subscriber *subscriber, const char *reason) {
    const struct subscriber_shared *shared = subscriber->shared;
    if (subscriber->state == SUBSCRIBER_CLOSED) {
        return;
    }
    replay_cancel(subscriber->joining);
    subscriber->joining = nullptr;
    subscriber->state = SUBSCRIBER_CLOSED;
    shared->on_closed(shared->set, subscriber);
    metric_add(METRIC_STREAM_DISCONNECTS, reason, nullptr, 1);
    log_debug("stream_closed", LOG_TEXT("reason", reason), LOG_INT("position", subscriber->position));
    shared->port.close(subscriber);
}

static void subscriber_hold(struct subscriber *subscriber, const char *bytes, size_t length) {
    subscriber->held_writes++;
    subscriber->shared->port.hold(subscriber, bytes, length);
}

// Sends bytes that are not in the ring, after any held bytes. Returns false if that closed the subscriber.
static bool subscriber_send(struct subscriber *subscriber, const char *bytes, size_t length) {
    ssize_t written = 0;
    if (subscriber->held_writes == 0 && length > 0) {
        written = subscriber->shared->port.write(subscriber, &(struct iovec){(char *)bytes, length}, 1);
    }
    if (written < 0) {
        subscriber_close(subscriber, "client");
    } else if ((size_t)written < length) {
        subscriber_hold(subscriber, bytes + written, length - (size_t)written);
    }
    return subscriber->state != SUBSCRIBER_CLOSED;
}

// Returns the bookmark for an id, or nothing if the client gets none. The next call reuses the buffer.
static const struct buffer *bookmark_at(const struct subscriber *subscriber, int64_t id) {
    static struct buffer text;
    buffer_clear(&text);
    if (subscriber->bookmarks && id > 0) {
        frame_append_bookmark(&text, id, subscriber->access);
    }
    return &text;
}

// Sends frames that have moved the client's id to subscriber->id, in one write with their bookmark.
static bool subscriber_send_with_id(struct subscriber *subscriber, const struct buffer *frames) {
    const struct buffer *bookmark = bookmark_at(subscriber, subscriber->id);
    if (bookmark->length == 0) {
        return subscriber_send(subscriber, frames->bytes, frames->length);
    }
    struct buffer text = {0};
    buffer_append(&text, frames->bytes, frames->length);
    buffer_append(&text, bookmark->bytes, bookmark->length);
    bool is_open = subscriber_send(subscriber, text.bytes, text.length);
    buffer_free(&text);
    return is_open;
}

// Returns true if the heartbeat has an id. Without one, a page would find the last bookmark in a ping's lastEventId.
static bool append_heartbeat(const struct subscriber *subscriber, struct buffer *text) {
    bool has_id = subscriber->ping && subscriber->bookmarks && subscriber->id > 0;
    if (has_id) {
        frame_append_position(text, subscriber->id, subscriber->shared->behind_seconds);
    } else {
        frame_append_heartbeat(text, subscriber->ping, subscriber->shared->behind_seconds);
    }
    return has_id;
}

void subscriber_send_heartbeat(struct subscriber *subscriber) {
    static struct buffer text; // kept from call to call
    buffer_clear(&text);
    if (append_heartbeat(subscriber, &text)) {
        subscriber_send_with_id(subscriber, &text);
    } else {
        subscriber_send(subscriber, text.bytes, text.length);
    }
}

void subscriber_advance_id(struct subscriber *subscriber, uint64_t end) {
    if (subscriber->state != SUBSCRIBER_LIVE || subscriber->held_writes > 0) {
        return;
    }
    struct buffer text = {0};
    subscriber->id = MAX(subscriber->id, newest_id(subscriber, end));
    // Without ?ping=1, a page takes a ping for the sign to fetch its data.
    if (subscriber->ping) {
        frame_append_position(&text, subscriber->id, subscriber->shared->behind_seconds);
    } else {
        frame_append_id(&text, subscriber->id);
    }
    subscriber_send_with_id(subscriber, &text);
    buffer_free(&text);
}

void subscriber_dismiss(struct subscriber *subscriber, const char *reason) {
    const struct subscriber_shared *shared = subscriber->shared;
    if (subscriber->held_writes == 0 && subscriber->state != SUBSCRIBER_CLOSED) {
        struct buffer text = {0};
        shared->append_retry(shared->set, &text, subscriber->control);
        subscriber_send(subscriber, text.bytes, text.length);
        buffer_free(&text);
    }
    subscriber_close(subscriber, reason);
}

// ---- from the ring ----

static void subscriber_join(struct subscriber *subscriber);

static bool is_batch(const struct subscriber_shared *shared, const uint64_t *sequences, unsigned count) {
    return count > 1 && count == shared->batch_end - shared->batch_begin && sequences[0] == shared->batch_begin &&
           sequences[count - 1] == shared->batch_end - 1;
}

// Writes the first pending frames, as far as the socket takes them. Returns false if it is full or closed.
static bool subscriber_write_frames(struct subscriber *subscriber, const uint64_t *sequences, unsigned count) {
    const struct subscriber_shared *shared = subscriber->shared;
    struct iovec pieces[FRAMES_PER_WRITE + 1];
    int64_t last = 0;
    for (unsigned i = 0; i < count; i++) {
        const struct frame *frame = ring_at(shared->ring, sequences[i]);
        pieces[i] = (struct iovec){(char *)frame->bytes, frame->length};
        last = frame->position;
    }
    const struct buffer *bookmark = bookmark_at(subscriber, last);
    unsigned bookmarks = bookmark->length > 0;
    pieces[count] = (struct iovec){bookmark->bytes, bookmark->length};
    struct iovec batch[] = {{shared->batch.bytes, shared->batch.length}, pieces[count]};
    ssize_t written = is_batch(shared, sequences, count) ? shared->port.write(subscriber, batch, 1 + bookmarks)
                                                         : shared->port.write(subscriber, pieces, count + bookmarks);
    if (written < 0) {
        subscriber_close(subscriber, "client");
        return false;
    }
    size_t left = (size_t)written;
    for (unsigned i = 0; i < count; i++) {
        subscriber->id = subscriber->position = ring_at(shared->ring, sequences[i])->position;
        subscriber->cursor = sequences[i] + 1;
        subscriber->pending--;
        if (left < pieces[i].iov_len) {
            // The socket is full. The port holds the rest of this frame; later frames stay in the ring.
            subscriber_hold(subscriber, (const char *)pieces[i].iov_base + left, pieces[i].iov_len - left);
            bookmark = bookmark_at(subscriber, subscriber->id);
            subscriber_send(subscriber, bookmark->bytes, bookmark->length);
            return false;
        }
        left -= pieces[i].iov_len;
    }
    if (left < bookmark->length) {
        subscriber_hold(subscriber, bookmark->bytes + left, bookmark->length - left);
        return false;
    }
    return true;
}

static bool subscriber_write_some(struct subscriber *subscriber) {
    uint64_t sequences[FRAMES_PER_WRITE];
    unsigned count = 0;
    for (uint64_t sequence = subscriber->cursor; count < FRAMES_PER_WRITE && count < subscriber->pending; sequence++) {
        if (subscriber_sees(subscriber, ring_at(subscriber->shared->ring, sequence))) {
            sequences[count++] = sequence;
        }
    }
    return subscriber_write_frames(subscriber, sequences, count);
}

static void subscriber_write(struct subscriber *subscriber) {
    const struct subscriber_shared *shared = subscriber->shared;
    while (subscriber->state == SUBSCRIBER_LIVE && subscriber->pending > 0 && subscriber->held_writes == 0) {
        if (subscriber->cursor < ring_begin(shared->ring)) {
            subscriber_join(subscriber); // its pending frames have left the ring
            return;
        }
        if (!subscriber_write_some(subscriber)) {
            break;
        }
    }
    if (subscriber->state == SUBSCRIBER_LIVE && subscriber->pending > shared->buffer) {
        subscriber_close(subscriber, "slow");
    }
}

void subscriber_on_written(struct subscriber *subscriber) {
    subscriber->held_writes--;
    if (subscriber->state == SUBSCRIBER_LEAVING && subscriber->held_writes == 0) {
        subscriber_dismiss(subscriber, "drain");
    } else {
        subscriber_write(subscriber);
    }
}

// Adds `count` pending frames, which begin at `first`. Returns true if nothing was pending before.
static bool subscriber_add_pending(struct subscriber *subscriber, uint64_t first, size_t count) {
    bool was_idle = subscriber->pending == 0;
    if (was_idle) {
        int64_t before = ring_at(subscriber->shared->ring, first)->prev;
        subscriber->cursor = first;
        // No visible frame lies in between. If the ring overruns it, the replay starts here.
        subscriber->position = before > subscriber->position ? before : subscriber->position;
    }
    subscriber->pending += (uint32_t)count;
    return was_idle;
}

void subscriber_offer(struct subscriber *subscriber, uint64_t begin, uint64_t end) {
    uint64_t first;
    size_t count = count_visible(subscriber, begin, end, &first);
    if (count > 0) {
        subscriber_add_pending(subscriber, first, count);
        subscriber_write(subscriber);
    }
}

void subscriber_overrun(struct subscriber *subscriber, int64_t offered) {
    if (subscriber->pending > 0) {
        return; // subscriber_write does this when the socket has room
    }
    if (subscriber->position < offered) {
        subscriber->position = offered;
    }
    subscriber_join(subscriber);
}

void subscriber_offer_visible(struct subscriber *subscriber, const uint64_t *sequences, size_t count) {
    if (subscriber->state != SUBSCRIBER_LIVE || count == 0) {
        return;
    }
    bool up_to_date = subscriber_add_pending(subscriber, sequences[0], count);
    if (up_to_date && subscriber->held_writes == 0) {
        subscriber_write_frames(subscriber, sequences, count < FRAMES_PER_WRITE ? (unsigned)count : FRAMES_PER_WRITE);
    }
    subscriber_write(subscriber);
}

// ---- opening, resuming ----

// Tells a client that the replay is over. If no frame waits, its id moves towards the head.
static void subscriber_send_admission(struct subscriber *subscriber) {
    struct buffer text = {0};
    int64_t position = 0;
    if (subscriber->pending == 0) {
        const struct ring *ring = subscriber->shared->ring;
        subscriber->position = MAX(subscriber->position, ring_head(ring));
        position = subscriber->id = MAX(subscriber->id, newest_id(subscriber, ring_end(ring)));
    }
    subscriber->owes_admission = false;
    frame_append_admission(&text, position, subscriber->access, subscriber->rights, subscriber->shared->behind_seconds);
    subscriber_send(subscriber, text.bytes, text.length);
    buffer_free(&text);
}

// The client has every event up to `position`. The ring continues at `sequence`.
static void subscriber_go_live(struct subscriber *subscriber, int64_t position, uint64_t sequence) {
    subscriber->state = SUBSCRIBER_LIVE;
    subscriber->position = position;
    subscriber->pending = 0;
    subscriber_offer(subscriber, sequence, ring_end(subscriber->shared->ring));
    if (subscriber->owes_admission && subscriber->state == SUBSCRIBER_LIVE) {
        subscriber_send_admission(subscriber);
    }
}

// Goes on from an id that the client has just been given. It gets its changes since then, because an application may
// read from a replica that has reached no more than that id.
static void subscriber_begin_at_id(struct subscriber *subscriber) {
    const struct ring *ring = subscriber->shared->ring;
    if (subscriber->id < ring_base(ring)) {
        subscriber->position = subscriber->id;
        subscriber_join(subscriber);
    } else {
        subscriber_go_live(subscriber, ring_head(ring), ring_end(ring));
    }
}

// `least` is an id that the client may be told, and `failed` one from which a replay has just failed. Each may be 0.
static void subscriber_reset_from(struct subscriber *subscriber, enum reset_reason reason, int64_t least,
                                  int64_t failed) {
    const struct ring *ring = subscriber->shared->ring;
    struct buffer text = {0};
    subscriber->id = MAX(newest_id(subscriber, ring_end(ring)), MIN(least, ring_head(ring)));
    metric_add(METRIC_STREAM_RESETS, reset_reason_name(reason), nullptr, 1);
    frame_append_reset(&text, subscriber->id, reset_reason_name(reason));
    bool is_open = subscriber_send_with_id(subscriber, &text);
    buffer_free(&text);
    if (is_open && subscriber->id == failed) {
        subscriber_go_live(subscriber, ring_head(ring), ring_end(ring)); // the same replay would fail again
    } else if (is_open) {
        subscriber_begin_at_id(subscriber);
    }
}

void subscriber_reset(struct subscriber *subscriber, enum reset_reason reason) {
    subscriber_reset_from(subscriber, reason, 0, 0);
}

static void on_replay(void *arg, const struct replay_answer *answer, const struct error *error) {
    struct subscriber *subscriber = arg;
    const struct subscriber_shared *shared = subscriber->shared;
    const struct ring *ring = shared->ring;
    subscriber->joining = nullptr;
    shared->flush(shared->set); // the next flush must not offer it the frames that are in the ring now
    if (error) {
        log_warn("replay_failed", LOG_TEXT("error", error->text));
        subscriber_dismiss(subscriber, "replay_failed");
        return;
    }
    int64_t reached = MAX(subscriber->id, answer->newest_found);
    if (answer->decision.kind == RESUME_RESET) {
        enum reset_reason reason = answer->decision.reason;
        int64_t least = reason == RESET_HISTORY_EXPIRED ? answer->log_oldest : 0; // the ring may not know it yet
        subscriber_reset_from(subscriber, reason, reason == RESET_REPLAY_LIMIT ? reached : least, subscriber->id);
        return;
    }
    subscriber->id = reached;
    if (answer->frames.length > 0 && !subscriber_send_with_id(subscriber, &answer->frames)) {
        return;
    }
    uint64_t sequence;
    if (ring_find(ring, subscriber->position, &sequence)) {
        subscriber_go_live(subscriber, subscriber->position, sequence);
    } else {
        // The ring overran meanwhile, or has not reached the position of a client from a gateway that is ahead. Only
        // for a position in the ring would this gateway notice that a failover loses it.
        subscriber_join(subscriber);
    }
}

// Asks the log for the events between `position` and the head. The answer covers them, so `position` moves now.
static void subscriber_join(struct subscriber *subscriber) {
    int64_t head = ring_head(subscriber->shared->ring);
    int64_t after = subscriber->position;
    subscriber->state = SUBSCRIBER_JOINING;
    subscriber->pending = 0;
    subscriber->position = after > head ? after : head;
    subscriber->joining = replay_start(subscriber->shared->replay, after, head, subscriber->filter, subscriber->rights,
                                       on_replay, subscriber);
}

// The ring holds the position, or the log is asked. The log also answers for pruned positions, so all gateways agree.
static void subscriber_resume(struct subscriber *subscriber, int64_t position) {
    const struct subscriber_shared *shared = subscriber->shared;
    const struct ring *ring = shared->ring;
    uint64_t sequence;
    subscriber->position = position;
    if (position < ring_retained(ring) || !ring_find(ring, position, &sequence)) {
        metric_add(METRIC_STREAM_OPENED, "log", nullptr, 1);
        subscriber_join(subscriber);
        return;
    }
    metric_add(METRIC_STREAM_OPENED, "ring", nullptr, 1);
    uint64_t first;
    if (count_visible(subscriber, sequence, ring_end(ring), &first) > shared->max_replay) {
        subscriber_reset(subscriber, RESET_REPLAY_LIMIT);
    } else {
        subscriber_go_live(subscriber, position, sequence);
    }
}

void subscriber_start(struct subscriber *subscriber, struct buffer *head, struct resume_ask ask) {
    const struct ring *ring = subscriber->shared->ring;
    unsigned behind_seconds = subscriber->shared->behind_seconds;
    bool has_other_access = subscriber->bookmarks && ask.is_bookmark && ask.access != subscriber->access;
    frame_append_opening(head, subscriber->shared->retry_ms);
    if (ask.kind == RESUME_ASK_FRESH) {
        subscriber->id = newest_id(subscriber, ring_end(ring));
    } else if (ask.kind == RESUME_ASK_POSITION && !has_other_access) {
        subscriber->id = ask.position;
    }
    if (subscriber->control) {
        subscriber->owes_admission = true;
    } else if (ask.kind == RESUME_ASK_FRESH) {
        frame_append_position(head, subscriber->id, behind_seconds);
    } else if (behind_seconds > 0) {
        append_heartbeat(subscriber, head);
    }
    if (!subscriber_send_with_id(subscriber, head)) {
        return;
    }
    if (ask.kind == RESUME_ASK_FRESH) {
        metric_add(METRIC_STREAM_OPENED, "fresh", nullptr, 1);
        subscriber_begin_at_id(subscriber);
    } else if (ask.kind == RESUME_ASK_UNREADABLE || has_other_access) {
        metric_add(METRIC_STREAM_OPENED, "ring", nullptr, 1);
        subscriber_reset(subscriber, has_other_access ? RESET_ACCESS_CHANGED : RESET_ID_UNREADABLE);
    } else {
        subscriber_resume(subscriber, ask.position);
    }
}

void subscriber_leave(struct subscriber *subscriber) {
    replay_cancel(subscriber->joining);
    subscriber->joining = nullptr;
    subscriber->state = SUBSCRIBER_LEAVING;
}
