// redis_guard: validates replies before hiredis handles them. hiredis aborts on an unexpected or malformed reply, and
// accepts arrays and strings of any size. The guard allows only one reply per command and, for a subscriber, messages
// on its channel.
#pragma once
#include <hiredis/async.h>
#include <stddef.h>

constexpr int REDIS_REPLY_MAX_BYTES = 2 << 20;

struct redis_guard {
    redisAsyncContext *context;
    redisReplyObjectFunctions functions;
    const redisReplyObjectFunctions *defaults; // hiredis's own functions
    const char *channel;                       // view; NULL: not a subscriber
    size_t unfinished;                         // bytes since the last whole reply
    bool refused;                              // a reply was rejected, so the connection ends
};

// For a context that has read nothing yet. The guard lives as long as the context; the channel too.
void redis_guard_attach(struct redis_guard *guard, redisAsyncContext *context, const char *channel);
// Before each read of its socket. False: the reply is too long, read no more.
bool redis_guard_may_read(struct redis_guard *guard);
