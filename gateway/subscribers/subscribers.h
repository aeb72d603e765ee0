// subscribers: the set of open streams. Finds who may see each new frame, and sends each of them its frames in one
// write. Also sends heartbeats, ends streams whose grant has ended, and drains. Pure: time is given.
#pragma once
#include "gateway/subscribers/subscriber.h"

constexpr int DRAIN_STEP_MS = 50;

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
    bool control;                // pings tell a script that the replay is over, and when to come back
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

// Takes the stream's lag. Above STREAM_BEHIND_SECONDS, pings and heartbeats name it. Subscribers that asked for pings
// get one at once when that begins or ends.
void subscribers_set_lag(struct subscribers *subscribers, double seconds);

// During an outage (outage.h), the subscribers are disconnected as in a drain, and none may be opened.
void subscribers_set_outage(struct subscribers *subscribers, bool on, uint64_t now_ms);
bool subscribers_have_outage(const struct subscribers *subscribers);
// Appends what a client gets in place of a stream: when to come back and, if asked, the position to resume from.
// Only then does the request need its grant. It keeps its filter.
void subscribers_append_refusal(struct subscribers *subscribers, struct buffer *text,
                                const struct subscriber_request *request, bool with_position);

void subscribers_open(struct subscribers *subscribers, struct subscriber *subscriber,
                      const struct subscriber_request *request, uint64_t now_ms);
void subscribers_release(struct subscriber *subscriber); // frees what a closed subscriber owns
