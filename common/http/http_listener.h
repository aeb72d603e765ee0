// http_listener: the socket on which an http_server accepts its clients. Private to http_server.
//
// It is a plain socket under uv_poll instead of uv_listen, since libuv cannot pause a listener: out of descriptors, it
// calls back in a loop for ever once its own reserve is gone.
#pragma once
#include "common/base/error.h"
#include "common/net/socket_watch.h"
#include <netinet/in.h>

union peer_address {
    sa_family_t family;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
};

typedef void http_accepted(void *arg, int fd, const union peer_address *address); // takes fd

struct http_listener {
    http_accepted *on_accept;
    void *arg;
    int fd;
    int reserve_fd;
    uint64_t shed_logged_ms;
    int port;
    char address[INET6_ADDRSTRLEN + 10];
    struct socket_watch *watch; // NULL once closed
    uv_timer_t pause;           // the owner closes this handle before it frees the listener
    bool closed;
};

// where: HOST:PORT. After a failure there is nothing to close.
[[nodiscard]] bool http_listener_open(struct http_listener *listener, uv_loop_t *loop, const char *where,
                                      http_accepted *on_accept, void *arg, struct error *ret_error);
// True if it lately lacked descriptors or memory for a client.
bool http_listener_has_shed(const struct http_listener *listener, uint64_t now_ms);
void http_listener_close(struct http_listener *listener); // once; on_accept may call it
