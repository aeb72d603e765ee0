#include "common/http/http_listener.h"
#include "common/base/clock.h"
#include "common/base/config.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int ACCEPTS_A_TURN = 64;
// TCP_DEFER_ACCEPT: the kernel holds a silent connection for this long before accept returns it. Such connections
// count in the backlog, so the backlog is large.
constexpr int DEFER_S = 1;
constexpr int BACKLOG = 4096;
constexpr int ACCEPT_PAUSE_MS = 100;
constexpr int SHED_LOG_MS = 10000;

static void on_accept_pause_over(uv_timer_t *timer) {
    struct http_listener *listener = timer->data;
    socket_watch_want(listener->watch, UV_READABLE);
}

// Out of descriptors or memory: uses the reserve descriptor to accept and close one client, then pauses the listener so
// that the loop does not spin.
static void listener_shed(struct http_listener *listener, int error) {
    uint64_t now_ms = clock_ms();
    if (listener->shed_logged_ms == 0 || now_ms - listener->shed_logged_ms > SHED_LOG_MS) {
        listener->shed_logged_ms = now_ms;
        log_warn("http_accept_failed", LOG_TEXT("listen", listener->address), LOG_TEXT("error", strerror(error)));
    }
    if (listener->reserve_fd >= 0) {
        close(listener->reserve_fd);
        int fd = accept4(listener->fd, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0) {
            close(fd);
        }
    }
    listener->reserve_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    socket_watch_want(listener->watch, 0);
    uv_timer_start(&listener->pause, on_accept_pause_over, ACCEPT_PAUSE_MS, 0);
}

bool http_listener_has_shed(const struct http_listener *listener, uint64_t now_ms) {
    return listener->shed_logged_ms != 0 && now_ms - listener->shed_logged_ms < 2 * SHED_LOG_MS;
}

// Returns how many clients to accept now. A failed accept costs as much as a successful one, so it asks the kernel
// first. The upper limit keeps a burst from delaying connected clients.
static unsigned listener_waiting(const struct http_listener *listener) {
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    // Of a listener tcpi_unacked is the length of its queue.
    if (getsockopt(listener->fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_unacked == 0) {
        return 1;
    }
    return info.tcpi_unacked < ACCEPTS_A_TURN ? info.tcpi_unacked : ACCEPTS_A_TURN;
}

static void on_listener_readable(struct socket_watch *watch, int events, bool failed) {
    struct http_listener *listener = watch->poll.data;
    unsigned waiting = listener_waiting(listener);
    for (unsigned i = 0; i < waiting && !listener->closed; i++) { // a handler may have closed it
        union peer_address address = {0};
        socklen_t size = sizeof address;
        int fd = accept4(listener->fd, (struct sockaddr *)&address, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0) {
            listener->on_accept(listener->arg, fd, &address);
        } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
            break;
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            listener_shed(listener, errno);
            return;
        } // else that client went away while it waited (ECONNABORTED and the network errors of accept(2))
    }
}

[[nodiscard]] static bool listener_bind(struct http_listener *listener, const char *where, struct error *ret_error) {
    char host[64];
    int port = 0;
    int yes = 1, no = 0;
    int defer_s = DEFER_S;
    struct sockaddr_storage address = {0};
    if (!config_parse_address(where, host, sizeof host, &port, ret_error)) {
        return false;
    }
    if (uv_ip4_addr(host, port, (struct sockaddr_in *)&address) != 0 &&
        uv_ip6_addr(host, port, (struct sockaddr_in6 *)&address) != 0) {
        return error_set(ret_error, ERROR_USAGE, "listen on %s: not an IP address", where);
    }
    int type = SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, fd = socket(address.ss_family, type, 0);
    // [::] means every address, whatever net.ipv6.bindv6only says, and also on a kernel without IPv6.
    if (fd < 0 && address.ss_family == AF_INET6 &&
        IN6_IS_ADDR_UNSPECIFIED(&((struct sockaddr_in6 *)&address)->sin6_addr)) {
        snprintf(host, sizeof host, "0.0.0.0");
        uv_ip4_addr(host, port, (struct sockaddr_in *)&address);
        fd = socket(AF_INET, type, 0);
    }
    bool ipv6 = address.ss_family == AF_INET6;
    socklen_t size = ipv6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    listener->fd = fd;
    if (fd < 0 || (ipv6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no) != 0) ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes) != 0 || // accepted sockets inherit it
        setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &defer_s, sizeof defer_s) != 0 ||
        bind(fd, (struct sockaddr *)&address, size) != 0 || listen(fd, BACKLOG) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        int error = uv_translate_sys_error(errno);
        if (fd >= 0) {
            close(fd);
        }
        return error_set(ret_error, ERROR_IO, "listen on %s: %s%s", where, uv_strerror(error),
                         error == UV_EADDRINUSE ? " (give another port; port 0 takes a free one)" : "");
    }
    listener->port =
        ntohs(ipv6 ? ((struct sockaddr_in6 *)&address)->sin6_port : ((struct sockaddr_in *)&address)->sin_port);
    snprintf(listener->address, sizeof listener->address, ipv6 ? "[%s]:%d" : "%s:%d", host, listener->port);
    return true;
}

bool http_listener_open(struct http_listener *listener, uv_loop_t *loop, const char *where, http_accepted *on_accept,
                        void *arg, struct error *ret_error) {
    *listener = (struct http_listener){.on_accept = on_accept, .arg = arg};
    if (!listener_bind(listener, where, ret_error)) {
        return false;
    }
    listener->reserve_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    uv_timer_init(loop, &listener->pause);
    listener->watch = memory_alloc(sizeof *listener->watch);
    int error = socket_watch_init(listener->watch, loop, listener->fd, on_listener_readable);
    assert(error == 0); // a socket that we made
    listener->pause.data = listener->watch->poll.data = listener;
    socket_watch_want(listener->watch, UV_READABLE);
    return true;
}

void http_listener_close(struct http_listener *listener) {
    listener->closed = true;
    socket_watch_close(listener->watch, free);
    listener->watch = nullptr;
    uv_timer_stop(&listener->pause);
    close(listener->fd);
    if (listener->reserve_fd >= 0) {
        close(listener->reserve_fd);
    }
}
