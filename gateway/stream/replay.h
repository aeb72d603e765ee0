// replay: reads from the log what a client missed, if the ring does not reach back far enough. A few reads are in
// flight, and the rest wait in a queue. Pure: its owner calls replay_tick at replay_due_ms.
#pragma once
#include "gateway/stream/resume.h"
#include "gateway/stream/stream_source.h"

struct replay;
struct replay_request;

struct replay_answer {
    struct resume_decision decision; // RESUME_REPLAY or RESUME_RESET
    struct buffer frames;            // with RESUME_REPLAY: the events in (after, head], encoded
    int64_t log_oldest;              // with RESET_HISTORY_EXPIRED
    int64_t newest_found;            // of the client's events that the search has found, or 0; also with a reset
};
// Called exactly once unless cancelled, never from inside replay_start. After an error, the client should reconnect.
typedef void replay_done(void *arg, const struct replay_answer *answer, const struct error *error);

struct replay *replay_new(const struct stream_source *source, size_t max_replay);
void replay_free(struct replay *replay); // every request must have ended, and every read must have been answered
// Borrows filter and rights until done or cancel. NULL means no filter.
struct replay_request *replay_start(struct replay *replay, int64_t after, int64_t head,
                                    const struct event_filter *filter, const struct scope_rights *rights,
                                    replay_done *done, void *arg);
void replay_cancel(struct replay_request *request);  // NULL is allowed
uint64_t replay_due_ms(const struct replay *replay); // UINT64_MAX: nothing to retry
void replay_tick(struct replay *replay);
