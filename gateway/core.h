// core: the parts of a gateway that decide, connected to each other. It has no loop, clock or random source of its own.
// main.c runs it on PostgreSQL, Redis and sockets; tests/gateway/sim runs it on models.
//
//   source --entries, pages--> stream --> ring --> subscribers --> port
//      ^------------------------- replay <-------------+
//
// The owner passes the feed's calls to `stream`, calls subscribers_flush after each loop iteration, and calls core_tick
// at core_due_ms.
#pragma once
#include "gateway/stream/stream.h"
#include "gateway/subscribers/subscribers.h"

struct core {
    struct stream_source source;  // set by the owner before core_init
    void (*on_ready)(void *core); // likewise, or NULL: subscribers may be opened from now on
    uint64_t outage_grace_ms;     // likewise: how long subscribers stay while the log cannot be read
    struct ring *ring;
    struct stream *stream;
    struct replay *replay;
    struct subscribers *subscribers;
};

void core_init(struct core *core, size_t ring_capacity, const struct subscribers_options *options);
uint64_t core_due_ms(const struct core *core);
void core_tick(struct core *core);
void core_close(struct core *core); // after the source has closed and every subscriber is released
