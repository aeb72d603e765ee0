// subscriber: one open stream. Decides what its client is sent, and when it resumes, is reset or is too slow.
// Pure: bytes leave through a port.
//
// A subscriber is a cursor over the shared ring and has no queue. If its socket is full, the port holds the rest of one
// frame, and later frames stay in the ring.
#pragma once
#include "common/base/random.h"
#include "gateway/stream/replay.h"
#include "gateway/stream/ring.h"
#include <sys/uio.h>

constexpr int FRAMES_PER_WRITE = 256;
enum subscriber_state { SUBSCRIBER_JOINING, SUBSCRIBER_LIVE, SUBSCRIBER_LEAVING, SUBSCRIBER_CLOSED };

// The port embeds it in its connection, so that both are one allocation. The fields are private to this folder.
struct subscriber {
    const struct subscriber_shared *shared;
    struct subscriber *prev, *next; // ordered by beat_due_ms
    struct event_filter *filter;    // owned; NULL: no filter
    struct scope_rights *rights;    // owned; NULL: all events
    struct replay_request *joining;
    int64_t position;
    int64_t id;      // the last one that the client has; `position` may be that of an event that it must not see
    uint64_t cursor; // a sequence of the ring
    uint64_t beat_due_ms;
    uint64_t access; // with `control`: grant_access_digest; with `bookmarks`: grant_filtered_digest
    uint32_t pending;
    uint32_t beats; // since its last heartbeat
    uint16_t held_writes;
    uint8_t state;
    bool ping : 1, control : 1;
    bool bookmarks : 1;                   // each write that moves its id ends with a bookmark
    bool owes_admission : 1;              // the ping of ?control=1 that follows the replay
    bool has_granted_tables : 1;          // so `filter` is a part of its rights
    bool by_row : 1;                      // its filter has only rows, so it is in the row index
    uint32_t first_visible, last_visible; // its list of visible frames during a flush, counted from 1
};

struct subscriber_port {
    // Returns how many bytes the socket took without blocking, or -1 if the peer is gone.
    ssize_t (*write)(struct subscriber *subscriber, const struct iovec *pieces, unsigned count);
    // Copies the bytes and sends them in order when there is room. Then it calls subscriber_on_written.
    void (*hold)(struct subscriber *subscriber, const char *bytes, size_t length);
    // Ends the connection. Later, never from inside this call, it calls subscribers_release.
    void (*close)(struct subscriber *subscriber);
};

// What the subscribers of one set have in common. The set owns it; its options explain the first fields.
struct subscriber_shared {
    struct subscriber_port port;
    uint64_t retry_ms;
    size_t buffer, max_replay;
    bool scoped;
    unsigned behind_seconds; // 0 unless the stream is behind
    const struct ring *ring;
    struct replay *replay;
    struct buffer batch; // the frames of the current flush in one piece, which is faster to send than many
    uint64_t batch_begin, batch_end;
    void *set;
    void (*flush)(void *set); // offers the ring's new frames to every LIVE subscriber
    void (*append_retry)(void *set, struct buffer *text, bool with_ping);
    void (*on_closed)(void *set, struct subscriber *subscriber);
};

// ---- for the port

void subscriber_on_written(struct subscriber *subscriber);
void subscriber_close(struct subscriber *subscriber, const char *reason); // no effect if it is closed

// ---- for the set. Each call may close the subscriber.

// Appends the opening frames to `head`, sends it, and continues where the client asked.
void subscriber_start(struct subscriber *subscriber, struct buffer *head, struct resume_ask ask);
// Sends a LIVE subscriber the frames of [begin, end) that it may see.
void subscriber_offer(struct subscriber *subscriber, uint64_t begin, uint64_t end);
// The same for `count` frames that are known to be visible. `sequences` has the first FRAMES_PER_WRITE of them, so the
// ring is not searched while the socket keeps up.
void subscriber_offer_visible(struct subscriber *subscriber, const uint64_t *sequences, size_t count);
// More frames came after the position `offered` than the ring holds. They are read from the log.
void subscriber_overrun(struct subscriber *subscriber, int64_t offered);
void subscriber_reset(struct subscriber *subscriber, enum reset_reason reason);
void subscriber_send_heartbeat(struct subscriber *subscriber);
// Moves the id of a client that is up to date towards the sequence `end`, up to which every subscriber was offered.
void subscriber_advance_id(struct subscriber *subscriber, uint64_t end);
// Tells the client when to reconnect, if its socket has room, and closes.
void subscriber_dismiss(struct subscriber *subscriber, const char *reason);
void subscriber_leave(struct subscriber *subscriber); // it is dismissed once its held bytes are written
