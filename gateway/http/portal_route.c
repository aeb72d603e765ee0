#include "gateway/http/portal_route.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/http/http_answer.h"
#include "common/http/portal_http.h"
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

constexpr int DEADLINE_MS = 45000; // above the portal's own deadlines, for a token's lookup and the request together
constexpr int CHECK_MS = 500;
constexpr int ANSWER_MOST_BYTES = 64 << 20;
constexpr int FAILURE_LOG_MS = 10000;

struct portal_route {
    uv_loop_t *loop;
    struct sockaddr_storage address;
    size_t open, open_most;
    uint64_t logged_ms;
    char read_bytes[16384]; // shared: what is read is used before the next read
};

struct forward {
    struct portal_route *route;
    struct http_exchange *exchange; // NULL once it is answered
    uv_tcp_t tcp;
    uv_timer_t check;
    uint64_t deadline_ms;
    bool is_poll;
    uv_connect_t connect;
    uv_write_t write;
    struct buffer request;
    struct buffer head; // the bytes of the answer, at least to the end of its head
    struct http_answer answer;
};

static void respond_problem(struct http_exchange *exchange, int status) {
    struct buffer json = {0};
    portal_problem_append(&json, status, nullptr);
    http_exchange_respond(exchange, status, PORTAL_PROBLEM_TYPE,
                          status == 503 ? "Cache-Control: no-store\r\nRetry-After: 1\r\n" : nullptr, json.bytes,
                          json.length);
    buffer_free(&json);
}

static void respond_unavailable(struct portal_route *route, struct http_exchange *exchange, const char *why) {
    if (route->logged_ms == 0 || clock_ms() - route->logged_ms >= FAILURE_LOG_MS) {
        route->logged_ms = clock_ms();
        log_warn("portal_not_reached", LOG_TEXT("error", why));
    }
    respond_problem(exchange, 503);
}

// The server writes the headers that are left out. http_answer has checked that each line ends with CRLF.
static void respond_answer(const struct forward *forward, struct http_exchange *exchange) {
    struct buffer headers = {0};
    const char *line = strstr(forward->head.bytes, "\r\n");
    for (const char *end; line && (end = strstr(line += 2, "\r\n")) && end > line; line = end) {
        if (strncasecmp(line, "date:", 5) != 0 && strncasecmp(line, "content-length:", 15) != 0 &&
            strncasecmp(line, "connection:", 11) != 0 && strncasecmp(line, "transfer-encoding:", 18) != 0) {
            buffer_append(&headers, line, (size_t)(end + 2 - line));
        }
    }
    const struct buffer *body = &forward->answer.body;
    http_exchange_respond(exchange, forward->answer.status, nullptr, headers.bytes, buffer_cstr(body), body->length);
    buffer_free(&headers);
}

static void forward_free(void *arg) {
    struct forward *forward = arg;
    buffer_free(&forward->request);
    buffer_free(&forward->head);
    http_answer_close(&forward->answer);
    free(forward);
}

// The portal must learn that the client of a waiting poll has gone, or it would lease events to it. And a gateway that
// stops must not wait for a poll: its client asks again after the 503.
static bool is_given_up(const struct forward *forward, const struct http_exchange *exchange) {
    return forward->is_poll && (http_exchange_is_abandoned(exchange) || http_exchange_is_draining(exchange));
}

// failure NULL: the answer is whole.
static void finish(struct forward *forward, const char *failure) {
    struct http_exchange *exchange = forward->exchange;
    if (!exchange) {
        return;
    }
    forward->exchange = nullptr;
    forward->route->open--;
    if (failure && is_given_up(forward, exchange)) {
        respond_problem(exchange, 503);
    } else if (failure) {
        respond_unavailable(forward->route, exchange, failure);
    } else {
        respond_answer(forward, exchange);
    }
    struct closing *closing = closing_begin(forward_free, forward, nullptr, nullptr);
    closing_handle(closing, &forward->tcp);
    closing_handle(closing, &forward->check);
    closing_done(closing);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf) {
    struct forward *forward = handle->data;
    *ret_buf = uv_buf_init(forward->route->read_bytes, sizeof forward->route->read_bytes);
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buf) {
    struct forward *forward = stream->data;
    if (count < 0) {
        finish(forward, uv_strerror((int)count));
        return;
    }
    if (forward->answer.status == 0) {
        buffer_append(&forward->head, buf->base, (size_t)count);
    }
    enum http_answer_state state = http_answer_read(&forward->answer, buf->base, (size_t)count);
    if (state != HTTP_ANSWER_MORE) {
        finish(forward, state == HTTP_ANSWER_DONE  ? nullptr
                        : state == HTTP_ANSWER_CUT ? "the answer is too large"
                                                   : forward->answer.reason);
    }
}

// A write that fails later shows as a failed read.
static void on_connect(uv_connect_t *connect, int error) {
    struct forward *forward = connect->data;
    uv_buf_t buf = uv_buf_init(forward->request.bytes, (unsigned)forward->request.length);
    error = error ? error : uv_write(&forward->write, connect->handle, &buf, 1, nullptr);
    error = error ? error : uv_read_start(connect->handle, on_alloc, on_read);
    if (error) {
        finish(forward, uv_strerror(error));
    }
}

static void on_check(uv_timer_t *timer) {
    struct forward *forward = timer->data;
    if (clock_ms() >= forward->deadline_ms || is_given_up(forward, forward->exchange)) {
        finish(forward, "no answer in time");
    }
}

// HEAD becomes GET, so that the answer has the length of its body. The server then leaves the body out.
static void request_write(const struct http_request *http, struct buffer *out) {
    static const char *const passed[] = {PORTAL_HEADERS};
    buffer_format(out, "%s ", strcmp(http->method, "HEAD") == 0 ? "GET" : http->method);
    for (const unsigned char *at = (const unsigned char *)http->path; *at; at++) {
        buffer_format(out, isalnum(*at) || strchr("/-._~", *at) ? "%c" : "%%%02X", *at);
    }
    buffer_format(out, "%s%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: %zu\r\n",
                  *http->query ? "?" : "", http->query, http->body_length);
    for (size_t i = 0; i < sizeof passed / sizeof *passed; i++) {
        const char *value = http_request_header(http, passed[i]);
        if (value) {
            buffer_format(out, "%s: %s\r\n", passed[i], value);
        }
    }
    buffer_text(out, "\r\n");
    buffer_append(out, http->body, http->body_length);
}

void portal_route_forward(const struct route_request *request) {
    struct portal_route *route = request->routes->portal;
    if (route->open >= route->open_most) {
        respond_unavailable(route, request->auth.exchange, "too many open requests");
        return;
    }
    route->open++;
    struct forward *forward = memory_alloc(sizeof *forward);
    forward->route = route;
    forward->exchange = request->auth.exchange;
    request_write(request->auth.http, &forward->request);
    http_answer_start(&forward->answer, ANSWER_MOST_BYTES);
    uv_tcp_init(route->loop, &forward->tcp);
    uv_timer_init(route->loop, &forward->check);
    forward->tcp.data = forward->check.data = forward->connect.data = forward;
    forward->is_poll = strcmp(strrchr(request->auth.http->path, '/') + 1, PORTAL_POLL) == 0;
    forward->deadline_ms = clock_ms() + DEADLINE_MS;
    uv_timer_start(&forward->check, on_check, CHECK_MS, CHECK_MS);
    int error = uv_tcp_connect(&forward->connect, &forward->tcp, (struct sockaddr *)&route->address, on_connect);
    if (error) {
        finish(forward, uv_strerror(error));
    }
}

bool portal_route_has(const char *path) {
    return strcmp(path, PORTAL_PATH) == 0 || strncmp(path, PORTAL_PATH "/", strlen(PORTAL_PATH "/")) == 0;
}

void portal_route_refuse(struct http_exchange *exchange, int status) {
    (status == 413 ? respond_problem : http_refuse_in_text)(exchange, status);
}

struct portal_route *portal_route_new(uv_loop_t *loop, const char *address, struct error *ret_error) {
    char host[64];
    int port;
    if (!config_parse_address(address, host, sizeof host, &port, ret_error)) {
        return nullptr;
    }
    struct portal_route *route = memory_alloc(sizeof *route);
    route->loop = loop;
    if (uv_ip4_addr(host, port, (struct sockaddr_in *)&route->address) != 0) {
        uv_ip6_addr(host, port, (struct sockaddr_in6 *)&route->address);
    }
    route->open_most = portal_requests_most();
    return route;
}
