#include "common/net/socket_watch.h"
#include "common/base/closing.h"

int socket_watch_init(struct socket_watch *watch, uv_loop_t *loop, int fd, socket_watch_ready *on_ready) {
    *watch = (struct socket_watch){.fd = fd, .on_ready = on_ready};
    return uv_poll_init(loop, &watch->poll, fd);
}

static void on_poll(uv_poll_t *poll, int status, int events) {
    struct socket_watch *watch = (struct socket_watch *)poll;
    bool failed = status < 0;
    watch->on_ready(watch, failed ? UV_READABLE | UV_WRITABLE : events, failed);
    if (failed && !uv_is_closing((uv_handle_t *)poll)) {
        socket_watch_want(watch, watch->wanted); // libuv stops the handle after an error
    }
}

void socket_watch_want(struct socket_watch *watch, int events) {
    int polled = uv_is_active((uv_handle_t *)&watch->poll) ? watch->wanted : 0;
    watch->wanted = events;
    if (events == polled) {
        return; // a restart would cost system calls
    }
    if (events) {
        uv_poll_start(&watch->poll, events, on_poll);
    } else {
        uv_poll_stop(&watch->poll);
    }
}

void socket_watch_close(struct socket_watch *watch, void (*release)(void *watch)) {
    struct closing *closing = closing_begin(release, watch, nullptr, nullptr);
    closing_handle(closing, &watch->poll);
    closing_done(closing);
}
