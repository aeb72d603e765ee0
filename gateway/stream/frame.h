// frame: the bytes of the wire (docs/browsers/stream.md; the grammar is the HTML standard, 9.2.5). A change is encoded
// once and every subscriber's write points at the same bytes.
//
// Nothing from the outside reaches a frame except as a JSON string, so no CR or LF can end a line early.
#pragma once
#include "common/base/buffer.h"
#include "common/redis/stream_message.h"
#include "gateway/auth/scope_index.h"
#include "gateway/auth/subject.h"
#include <stddef.h>
#include <stdint.h>

// One immutable entry of the stream. The scope is never on the wire.
//
// A damage marker (scope `*`, table NULL) stands for an entry that could not be appended. It resets every subscriber.
struct frame {
    int64_t position;
    int64_t prev;
    struct event_address address; // views into the same block
    size_t length;
    const char *bytes;
};

struct frame *frame_new(const struct stream_entry *entry); // returns owned; free with frame_free
void frame_free(struct frame *frame);

// Frames for a single subscriber.
void frame_append_opening(struct buffer *buffer, unsigned long retry_ms); // retry and a comment, so that onopen fires
void frame_append_retry(struct buffer *buffer, unsigned long retry_ms);   // before we close
// Moves Last-Event-ID with a `ping` event. Some clients (npm eventsource 3 and 4) ignore a block that has only an id.
void frame_append_position(struct buffer *buffer, int64_t position, unsigned behind_seconds);
void frame_append_id(struct buffer *buffer, int64_t position); // moves it without an event, in the other clients
void frame_append_reset(struct buffer *buffer, int64_t position, const char *reason);
// An event whose id is the position and a digest of the client's rights. EventSource sends back the last id of any
// event, so the gateway learns the former rights, while the events that a page listens to keep their plain positions.
void frame_append_bookmark(struct buffer *buffer, int64_t position, uint64_t access);

// The two pings of ?control=1. The first follows the replay, and has no id if position is 0. The second tells a script
// the `retry:` field, which EventSource hides.
void frame_append_admission(struct buffer *buffer, int64_t position, uint64_t access, const struct scope_rights *rights,
                            unsigned behind_seconds);
void frame_append_retry_ping(struct buffer *buffer, unsigned long retry_ms);

// A `ping` event or a comment. It has no id, because it says nothing about the position. Here and above, behind_seconds
// is 0 unless the stream is behind.
void frame_append_heartbeat(struct buffer *buffer, bool as_ping, unsigned behind_seconds);
