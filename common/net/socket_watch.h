// socket_watch: polls a socket that a library owns (libpq, hiredis, c-ares, libcurl).
//
// A watch is the first member of a heap object. That object stays valid until libuv has released the handle, so a
// callback may close its own watch.
#pragma once
#include <uv.h>

struct socket_watch;

// If the socket is in error, failed is true and both events are set: the next read or write reports the error.
typedef void socket_watch_ready(struct socket_watch *watch, int events, bool failed);

struct socket_watch {
    uv_poll_t poll;
    int fd;
    int wanted; // UV_READABLE, UV_WRITABLE, both or 0
    socket_watch_ready *on_ready;
};

// Returns 0 or a libuv error. After an error there is nothing to close.
[[nodiscard]] int socket_watch_init(struct socket_watch *watch, uv_loop_t *loop, int fd, socket_watch_ready *on_ready);
// Sets the events to wait for. 0 stops polling.
void socket_watch_want(struct socket_watch *watch, int events);
// Stops polling now and calls release(watch) later. Call it before the descriptor's number can be reused.
void socket_watch_close(struct socket_watch *watch, void (*release)(void *watch));
