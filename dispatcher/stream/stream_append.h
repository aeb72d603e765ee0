// stream_append: the SSE lane. Moves jobs of the stream's subscription into rowbell.stream_log, where they get their
// positions, and notifies the gateways. Any dispatcher can append: an advisory lock makes
// appenders take turns, so there are no shards, leases or acks; deleting the job and inserting the entry is one
// transaction (G3, G5). It uses the main session, so it never waits behind claims or chores.
#pragma once
#include "common/db/db_conn.h"
#include <uv.h>

struct stream_append;

struct stream_append_options {
    struct db_conn *conn;  // borrows; close it between stream_append_stop and stream_append_close
    const char *redis_url; // NULL: NOTIFY rowbell_stream with each append instead of PUBLISH. Copied
    const char *redis_ca;  // rediss: certificate authorities (PEM); NULL: the system's. Copied
    void *arg;
    void (*on_drained)(void *arg); // nothing is left to append; may be called repeatedly. May be NULL
};

struct stream_append *stream_append_new(uv_loop_t *loop, const struct stream_append_options *options);
void stream_append_set_up(struct stream_append *appender, bool up);      // conn has come up, or is lost
void stream_append_wake(struct stream_append *appender, int64_t lowest); // NOTIFY named jobs from this seq on
bool stream_append_is_on_duty(const struct stream_append *appender);
void stream_append_set_reserve(struct stream_append *appender, bool in_reserve); // common/daemon/duty.h
const char *stream_append_unready(const struct stream_append *appender); // NULL: ready; else the reason (static)
// Starts no more appends. Calls on_stopped when none is in flight, or after 5 s.
void stream_append_stop(struct stream_append *appender, void (*on_stopped)(void *arg), void *arg);
void stream_append_close(struct stream_append *appender, void (*on_closed)(void *arg), void *arg); // NULL is allowed
