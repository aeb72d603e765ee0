// subscriber: the open streams. Decides what each client is sent, and when it resumes, is reset or is disconnected.
// Pure: time and random numbers are given, and bytes leave through a port.
//
// A subscriber is a cursor over the shared ring and has no queue. subscribers_flush sends each subscriber its new
// frames in one write. If its socket is full, the port holds the rest of one frame, and later frames stay in the ring.
#pragma once
#include "common/base/random.h"
#include "gateway/stream/replay.h"
#include "gateway/stream/ring.h"
#include <sys/uio.h>

enum { DRAIN_STEP_MS = 50 };

// The port embeds it in its connection, so that both are one allocation. The fields are private.
struct subscriber {
    struct subscribers *subscribers;
    struct subscriber *prev, *next; // ordered by heartbeat_due_ms
    struct event_filter *filter;    // owned; NULL: no filter
    struct scope_rights *rights;    // owned; NULL: all events
    struct replay_request *joining;
    int64_t position;
    uint64_t cursor; // a sequence of the ring
    uint64_t heartbeat_due_ms;
    uint32_t pending;
    uint16_t held_writes;
    uint8_t state;
    bool ping : 1;
    bool by_row : 1;                      // its filter has only rows, so it is in the row index
    uint32_t first_visible, last_visible; // its list of visible frames during a flush, counted from 1
};

struct subscriber_port {
    // Returns how many bytes the socket took without blocking, or -1 if the peer is gone.
    ssize_t (*write)(struct subscriber *subscriber, const struct iovec *pieces, unsigned count);
    // Copies the bytes and sends them in order when there is room. Then it calls subscriber_on_written.
    void (*hold)(struct subscriber *subscriber, const char *bytes, size_t length);
    // Ends the connection. Later, never from inside this call, it calls subscriber_release.
    void (*close)(struct subscriber *subscriber);
};

struct subscribers_options {
    struct subscriber_port port;
    struct random *random; // keeps
    uint64_t heartbeat_ms, retry_ms;
    size_t buffer; // a subscriber that is more events behind is disconnected
    size_t max_replay;
    bool scoped;   // every grant is by scope; otherwise every grant is `open`
    bool unscoped; // events without a scope go to every subscriber that has a scope
};

struct subscriber_request {
    struct buffer *head; // the HTTP response head; the opening frames are appended to it
    struct resume_ask ask;
    const struct grant *grant;   // borrows; gives the scopes and the end of the stream
    struct event_filter *filter; // takes; already narrowed to the grant's tables
    bool ping;                   // heartbeats and the opening position are events that a script sees
};

// Keeps ring and replay.
struct subscribers *subscribers_new(const struct ring *ring, struct replay *replay,
                                    const struct subscribers_options *options);
void subscribers_free(struct subscribers *subscribers); // release every subscriber first; NULL is allowed
size_t subscribers_count(const struct subscribers *subscribers);
void subscribers_flush(struct subscribers *subscribers);
void subscribers_rewound(struct subscribers *subscribers, int64_t held, enum reset_reason reason); // see stream.h
uint64_t subscribers_due_ms(const struct subscribers *subscribers);
void subscribers_tick(struct subscribers *subscribers, uint64_t now_ms);
// Disconnects a few subscribers in each step, and all within window_ms, so that they do not reconnect at the same time.
void subscribers_drain(struct subscribers *subscribers, uint64_t now_ms, uint64_t window_ms);
size_t drain_quota(size_t left, uint64_t left_ms); // how many one step disconnects: an equal share, rounded up

void subscriber_open(struct subscriber *subscriber, struct subscribers *subscribers,
                     const struct subscriber_request *request, uint64_t now_ms);
void subscriber_on_written(struct subscriber *subscriber);
void subscriber_close(struct subscriber *subscriber, const char *reason); // no effect if it is closed
void subscriber_release(struct subscriber *subscriber);                   // frees what a closed subscriber owns
