// The steps: look the proxy up, connect to it, send CONNECT, read the head of its answer.
//
// A proxy that hangs and one that waits for a silent destination look alike. So when an answer is slow, a second
// connection (the probe) sends a request that the proxy must refuse by itself. If that is answered, the silence is the
// destination's.
#include "common/http/http_tunnel.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include "common/http/http_answer.h"
#include "common/net/dead_addresses.h"
#include "common/net/socket_watch.h"
#include "common/rules/states.h"
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

constexpr int PROBE_AFTER_MOST_MS = 1000;

// One connection to the proxy.
struct line {
    struct socket_watch socket;
    struct http_tunnel *tunnel;
    struct buffer request, head;
    size_t sent;
};

struct http_tunnel {
    struct http_tunnel_options options; // without target and addresses
    struct http_target target;
    struct resolver_answer destinations, proxies;
    size_t destination, proxy; // the current ones
    struct resolver_wait *wait;
    struct line *line, *probe;
    bool heard;
    uint64_t due_ms, attempt_ms; // attempt_ms: when the current one began
    uv_timer_t timer, probe_timer;
    struct http_tunnel_result result;
};

static void attempt(struct http_tunnel *tunnel);
static socket_watch_ready on_line_ready;

// ---- connections to the proxy

static void line_free(void *arg) {
    struct line *line = arg;
    buffer_free(&line->request);
    buffer_free(&line->head);
    free(line);
}

// Returns its socket, which is still open.
static int line_leave(struct line **line) {
    int fd = (*line)->socket.fd;
    socket_watch_close(&(*line)->socket, line_free);
    *line = nullptr;
    return fd;
}

static void line_close(struct line **line) {
    if (*line) {
        close(line_leave(line));
    }
}

// NULL: see errno.
static struct line *line_open(struct http_tunnel *tunnel) {
    union resolver_address address = tunnel->proxies.addresses[tunnel->proxy];
    bool v6 = address.any.sa_family == AF_INET6;
    *(v6 ? &address.v6.sin6_port : &address.v4.sin_port) = htons((uint16_t)atoi(tunnel->options.proxy->at.port));
    int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return nullptr;
    }
    struct line *line = memory_alloc(sizeof *line);
    bool started = connect(fd, &address.any, v6 ? sizeof address.v6 : sizeof address.v4) == 0 || errno == EINPROGRESS;
    int status = started ? socket_watch_init(&line->socket, tunnel->timer.loop, fd, on_line_ready) : -errno;
    if (status < 0) {
        close(fd);
        free(line);
        errno = -status;
        return nullptr;
    }
    line->tunnel = tunnel;
    socket_watch_want(&line->socket, UV_WRITABLE);
    return line;
}

// False: see errno. The first send also reports a connection that failed.
[[nodiscard]] static bool line_send(struct line *line) {
    ssize_t count =
        send(line->socket.fd, line->request.bytes + line->sent, line->request.length - line->sent, MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) {
        return false;
    }
    line->sent += count > 0 ? (size_t)count : 0;
    socket_watch_want(&line->socket, line->sent < line->request.length ? UV_WRITABLE : UV_READABLE);
    return true;
}

// Reads byte by byte, because what follows the head belongs to the destination. Returns 1 when the head is whole, 0 to
// wait, or -1.
static int line_read_head(struct line *line) {
    while (line->head.length < HTTP_ANSWER_HEADER_MAX_BYTES) {
        char byte;
        ssize_t count = recv(line->socket.fd, &byte, 1, 0);
        if (count <= 0) {
            return count < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
        }
        if (byte == '\r') {
            continue;
        }
        if (byte == '\n' && line->head.length > 0 && line->head.bytes[line->head.length - 1] == '\n') {
            return 1;
        }
        buffer_char(&line->head, byte);
    }
    return -1;
}

// ---- the end

void http_tunnel_cancel(struct http_tunnel *tunnel) {
    resolver_cancel(tunnel->wait);
    line_close(&tunnel->line);
    line_close(&tunnel->probe);
    struct closing *closing = closing_begin(free, tunnel, nullptr, nullptr);
    closing_handle(closing, &tunnel->timer);
    closing_handle(closing, &tunnel->probe_timer);
    closing_done(closing);
}

static void finish(struct http_tunnel *tunnel) {
    http_tunnel_cancel(tunnel); // its memory lasts until the loop has closed the timers
    tunnel->options.done(tunnel->options.arg, &tunnel->result);
}

// Notes why the current attempt failed. With a code, the destination is at fault, and else the proxy.
[[gnu::format(printf, 3, 4)]]
static void note(struct http_tunnel *tunnel, const char *code, const char *format, ...) {
    struct http_tunnel_result *result = &tunnel->result;
    result->failure = code ? HTTP_CONNECT : HTTP_PROXY;
    result->code = code;
    // An endpoint's owner can read its errors, and need not learn where the proxy is.
    int length = code ? snprintf(result->error, sizeof result->error, "the proxy ")
                      : snprintf(result->error, sizeof result->error, "the proxy at %.80s ",
                                 tunnel->options.proxy->at.authority);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(result->error + length, sizeof result->error - (size_t)length, format, arguments);
    va_end(arguments);
}

// An address that has used up a good part of the time is tried last from now on. So one that was left too little time
// comes first in the next tunnel.
static void remember_delay(const struct http_tunnel *tunnel) {
    if (tunnel->wait || clock_ms() - tunnel->attempt_ms < tunnel->options.timeout_ms / 10) {
        return;
    }
    if (tunnel->result.failure == HTTP_PROXY) {
        dead_addresses_add(&tunnel->proxies.addresses[tunnel->proxy], atoi(tunnel->options.proxy->at.port));
    } else if (tunnel->destinations.count > 0) {
        dead_addresses_add(&tunnel->destinations.addresses[tunnel->destination], atoi(tunnel->target.port));
    }
}

// Moves on to the next address of whichever was at fault. False: there is none, or no time.
static bool advance(struct http_tunnel *tunnel) {
    line_close(&tunnel->line);
    if (tunnel->result.failure != HTTP_PROXY) {
        return ++tunnel->destination < tunnel->destinations.count && clock_ms() < tunnel->due_ms;
    }
    line_close(&tunnel->probe);
    tunnel->heard = false;
    return ++tunnel->proxy < tunnel->proxies.count && clock_ms() < tunnel->due_ms;
}

static void go_on(struct http_tunnel *tunnel) {
    remember_delay(tunnel);
    if (advance(tunnel)) {
        attempt(tunnel);
    } else {
        finish(tunnel);
    }
}

// ---- the proxy's answer

// 0: it is not HTTP.
static int status_of(const char *head) {
    bool good =
        strncmp(head, "HTTP/1.", 7) == 0 && strlen(head) > 12 && head[8] == ' ' && strspn(head + 9, "0123456789") == 3;
    return good ? (int)strtol(head + 9, nullptr, 10) : 0;
}

static void answered(struct http_tunnel *tunnel, const char *head) {
    int status = tunnel->result.status = status_of(head);
    const struct http_target *target = &tunnel->target;
    if (status >= 200 && status <= 299) {
        tunnel->result.fd = line_leave(&tunnel->line);
        tunnel->result.failure = HTTP_OK;
        finish(tunnel);
        return;
    }
    tunnel->heard = true;
    // Smokescreen refuses a destination with 407, and tinyproxy a wrong password with 401.
    if (status == 403 || (status == 407 && strcasestr(head, "\nx-smokescreen-error:"))) {
        note(tunnel, CODE_PROXY_DENIED, "does not allow connections to %.100s, port %s (status %d)", target->host,
             target->port, status);
    } else if (status == 500 || (status >= 502 && status <= 504)) {
        note(tunnel, CODE_PROXY_UPSTREAM, "could not connect to %.100s, port %s (status %d)", target->host,
             target->port, status);
    } else if (status == 401 || status == 407) {
        note(tunnel, nullptr, "%s (status %d): put the right user and password into --proxy",
             *tunnel->options.proxy->login ? "refused the login" : "wants a login", status);
    } else if (status != 0) {
        note(tunnel, nullptr, "answered CONNECT with status %d: is --proxy an HTTP proxy?", status);
    } else {
        note(tunnel, nullptr, "does not answer in HTTP: is --proxy an HTTP proxy?");
    }
    if (tunnel->result.failure == HTTP_PROXY) {
        finish(tunnel); // the failure of another address would hide this answer
    } else {
        go_on(tunnel);
    }
}

static void on_line_ready(struct socket_watch *socket, int events, bool failed) {
    struct line *line = (struct line *)socket;
    struct http_tunnel *tunnel = line->tunnel;
    bool sending = line->sent < line->request.length;
    if (sending && line_send(line)) {
        return;
    }
    if (line == tunnel->probe) {
        tunnel->heard = tunnel->heard || !sending; // an answer or a close: either way it has read the request
        line_close(&tunnel->probe);
        return;
    }
    if (sending) {
        note(tunnel, nullptr, "cannot be reached: %s", strerror(errno));
        go_on(tunnel);
        return;
    }
    int state = line_read_head(line);
    if (state > 0) {
        answered(tunnel, buffer_cstr(&line->head));
    } else if (state < 0) {
        note(tunnel, nullptr, "gave no whole answer to CONNECT: is --proxy an HTTP proxy?");
        go_on(tunnel);
    }
}

// ---- attempts

static void on_probe_timer(uv_timer_t *timer) {
    struct http_tunnel *tunnel = timer->data;
    if (!tunnel->heard && !tunnel->probe && (tunnel->probe = line_open(tunnel))) {
        buffer_text(&tunnel->probe->request, "OPTIONS\r\n\r\n"); // names nothing that it could connect to
    }
}

static void on_timer(uv_timer_t *timer) {
    struct http_tunnel *tunnel = timer->data;
    uint64_t now = clock_ms();
    if (tunnel->heard && tunnel->destination + 1 >= tunnel->destinations.count && now < tunnel->due_ms) {
        uv_timer_start(timer, on_timer, tunnel->due_ms - now, 0); // the time for other proxies is not needed
        return;
    }
    if (tunnel->wait) {
        note(tunnel, nullptr, "cannot be reached: the name servers did not answer in time");
    } else if (tunnel->heard && tunnel->line->sent > 0) {
        note(tunnel, CODE_CONNECT_TIMEOUT, "did not connect to %.100s, port %s in time", tunnel->target.host,
             tunnel->target.port);
    } else {
        note(tunnel, nullptr, "does not answer");
    }
    go_on(tunnel);
}

static void authority_write(char *ret_text, size_t size, const char *host, const char *port) {
    snprintf(ret_text, size, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
}

static void request_write(struct http_tunnel *tunnel) {
    const struct http_proxy *proxy = tunnel->options.proxy;
    bool by_name = tunnel->destinations.count == 0;
    char address[INET6_ADDRSTRLEN], authority[sizeof tunnel->target.authority];
    resolver_address_text(by_name ? &tunnel->proxies.addresses[tunnel->proxy]
                                  : &tunnel->destinations.addresses[tunnel->destination],
                          address);
    authority_write(tunnel->result.peer, sizeof tunnel->result.peer, address,
                    by_name ? proxy->at.port : tunnel->target.port);
    authority_write(authority, sizeof authority, by_name ? tunnel->target.host : address, tunnel->target.port);
    struct buffer *request = &tunnel->line->request;
    buffer_format(request, "CONNECT %s HTTP/1.1\r\nHost: %s\r\n", authority, authority);
    if (*proxy->login) {
        buffer_format(request, "Proxy-Authorization: Basic %s\r\n", proxy->login);
    }
    buffer_text(request, "\r\n");
}

static void attempt(struct http_tunnel *tunnel) {
    while (!(tunnel->line = line_open(tunnel))) {
        note(tunnel, nullptr, "cannot be reached: %s", strerror(errno));
        if (!advance(tunnel)) {
            finish(tunnel);
            return;
        }
    }
    request_write(tunnel);
    // An address leaves half of the time to those that follow.
    bool last = tunnel->proxy + 1 >= tunnel->proxies.count && tunnel->destination + 1 >= tunnel->destinations.count;
    uint64_t now = clock_ms(), left_ms = tunnel->due_ms > now ? tunnel->due_ms - now : 0;
    uint64_t own_ms = last ? left_ms : left_ms / 2;
    tunnel->attempt_ms = now;
    uv_update_time(tunnel->timer.loop);
    uv_timer_start(&tunnel->timer, on_timer, own_ms, 0);
    uv_timer_start(&tunnel->probe_timer, on_probe_timer, MIN(own_ms / 4, PROBE_AFTER_MOST_MS), 0);
}

static void on_resolved(void *arg, const struct resolver_answer *answer, const struct error *error) {
    struct http_tunnel *tunnel = arg;
    tunnel->wait = nullptr;
    if (answer) {
        tunnel->proxies = *answer;
        dead_addresses_put_last(&tunnel->proxies, atoi(tunnel->options.proxy->at.port));
        attempt(tunnel);
    } else {
        note(tunnel, nullptr, "cannot be reached: %.140s", error->text);
        finish(tunnel);
    }
}

struct http_tunnel *http_tunnel_open(uv_loop_t *loop, const struct http_tunnel_options *options) {
    struct http_tunnel *tunnel = memory_alloc(sizeof *tunnel);
    tunnel->options = *options;
    tunnel->options.target = nullptr;
    tunnel->options.addresses = nullptr;
    tunnel->target = *options->target;
    tunnel->destinations = *options->addresses;
    dead_addresses_put_last(&tunnel->destinations, atoi(tunnel->target.port));
    tunnel->due_ms = clock_ms() + options->timeout_ms;
    tunnel->result.fd = -1;
    uv_timer_init(loop, &tunnel->timer);
    uv_timer_init(loop, &tunnel->probe_timer);
    tunnel->timer.data = tunnel->probe_timer.data = tunnel;
    uv_timer_start(&tunnel->timer, on_timer, options->timeout_ms, 0);
    tunnel->wait = resolver_lookup(options->resolver, options->proxy->at.host, true, on_resolved, tunnel);
    return tunnel;
}

bool http_tunnel_heard_proxy(const struct http_tunnel *tunnel) {
    return tunnel->heard;
}
