#include "common/http/http_server.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>
#include <utlist.h>

#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include "common/http/http_listener.h"
#include "common/http/http_peers.h"

// A connection's states:
//
//   READING --request whole--> HANDLING --respond--> WRITING --written, keep-alive--> READING
//      |                          |                     |
//      | bad, slow                | take                | written, close
//      v                          v                     v
//   WRITING (the refusal)      (the taker's)        LINGERING --peer closed, or 2 s--> CLOSING --> freed
//
// One request at a time: while one is handled or its response is written nothing is read, so pipelining and slow
// readers are held back by TCP. LINGERING reads and drops what the client still sends: closing with unread bytes would
// send a reset, which can destroy the response on its way. Between requests a connection holds no parser.
//
// At the connection limit, a new client replaces a connection that is waiting for its client: the oldest one of the
// address with the most connections. So slow clients cannot lock others out. The new client gets 503 only if every
// connection is being handled.
//
// An idle connection outlasts the idle time of a load balancer, which answers 502 if we close one while it sends a
// request. A crowded server closes idle connections much sooner, so that vanished clients do not displace busy ones.
//
// To save system calls, a new connection is read at once (see DEFER_S in http_listener.c) and polled only if it stays
// open.

constexpr int MAX_CONNECTIONS = 1000;
// Connections beyond the cap that may be held for a moment to tell them 503; the rest are just closed.
constexpr int MAX_TURNED_AWAY = 64;
constexpr int REQUEST_TIMEOUT_MS = 10000;
constexpr int IDLE_TIMEOUT_MS = 4200000; // Google's load balancer waits 600 s, and AWS's can be set to 4,000 s
constexpr int CROWDED_IDLE_MS = 60000;
constexpr int WRITE_TIMEOUT_MS = 30000;
constexpr int LINGER_MS = 2000;
constexpr int READ_BYTES = 16384;

enum connection_state { READING, HANDLING, WRITING, LINGERING, CLOSING };

struct http_connection;

struct http_exchange {
    struct http_connection *connection;
};

struct http_connection {
    struct http_server *server;
    struct http_connection *prev, *next;
    struct http_peer_link link; // while it counts toward the limit
    uv_tcp_t *tcp;              // allocated separately for http_exchange_take; NULL once taken
    enum connection_state state;
    bool turned_away; // beyond the cap
    bool keep_alive;  // after the response that is written
    bool head_only;   // the request was HEAD
    bool feeding;     // connection_feed is on the stack and frees a taken connection
    uint64_t deadline_ms;
    struct http_parser *parser; // NULL between requests
    struct buffer rest;         // pipelined bytes that wait for the response before them
    struct buffer output;       // what the socket did not take at once
    size_t unsent;              // bytes of output left at the last check
    uv_write_t write;
    struct http_exchange exchange;
    union peer_address address;
    char peer[INET6_ADDRSTRLEN]; // formatted on first use
};

struct http_server {
    uv_loop_t *loop;
    http_handler *handle;
    http_refuser *refuse;
    void *arg;
    size_t max_connections;
    unsigned request_timeout_ms;
    unsigned idle_timeout_ms;
    unsigned write_timeout_ms;
    size_t connection_count; // without those turned away
    size_t turned_away_count;
    struct http_connection *connections;
    struct http_peers *peers;
    struct http_parser *spare_parser; // a request that is answered at once allocates none
    struct http_listener listener;
    uv_timer_t sweep;
    struct closing *closing;     // set by http_server_close
    char read_bytes[READ_BYTES]; // shared: what is read is used before the next read
};

static void connection_feed(struct http_connection *connection, const char *bytes, size_t length);
static void server_free_if_done(struct http_server *server);

// ---- response heads ----

static const struct {
    int status;
    const char *reason;
} reasons[] = {
    {200, "OK"},
    {201, "Created"},
    {202, "Accepted"},
    {204, "No Content"},
    {301, "Moved Permanently"},
    {302, "Found"},
    {303, "See Other"},
    {304, "Not Modified"},
    {307, "Temporary Redirect"},
    {308, "Permanent Redirect"},
    {400, "Bad Request"},
    {401, "Unauthorized"},
    {403, "Forbidden"},
    {404, "Not Found"},
    {405, "Method Not Allowed"},
    {406, "Not Acceptable"},
    {408, "Request Timeout"},
    {409, "Conflict"},
    {410, "Gone"},
    {413, "Content Too Large"},
    {414, "URI Too Long"},
    {415, "Unsupported Media Type"},
    {417, "Expectation Failed"},
    {422, "Unprocessable Content"},
    {429, "Too Many Requests"},
    {431, "Request Header Fields Too Large"},
    {500, "Internal Server Error"},
    {501, "Not Implemented"},
    {502, "Bad Gateway"},
    {503, "Service Unavailable"},
    {504, "Gateway Timeout"},
    {505, "HTTP Version Not Supported"},
};

const char *http_status_reason(int status) {
    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        if (reasons[i].status == status) {
            return reasons[i].reason;
        }
    }
    return "";
}

// RFC 9110, section 5.6.7; not strftime, whose names follow the locale.
const char *http_date_now(void) {
    static time_t second;
    static char date[32];
    static const char days[][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static const char months[][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                     "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    time_t now = (time_t)(clock_wall_us() / 1000000);
    if (now != second) {
        struct tm utc;
        gmtime_r(&now, &utc);
        snprintf(date, sizeof date, "%s, %02u %s %04u %02u:%02u:%02u GMT", days[utc.tm_wday],
                 (unsigned)utc.tm_mday % 100, months[utc.tm_mon], (unsigned)(utc.tm_year + 1900) % 10000,
                 (unsigned)utc.tm_hour % 100, (unsigned)utc.tm_min % 100, (unsigned)utc.tm_sec % 100);
        second = now;
    }
    return date;
}

// ---- parsers ----

static struct http_parser *parser_take(struct http_server *server) {
    struct http_parser *parser = server->spare_parser;
    server->spare_parser = nullptr;
    return parser ? parser : http_parser_new();
}

static void parser_give_back(struct http_server *server, struct http_parser *parser) {
    if (!parser || server->spare_parser) {
        http_parser_free(parser);
        return;
    }
    http_parser_reset(parser);
    server->spare_parser = parser;
}

// ---- the end of a connection ----

// Stops counting the connection toward the limit. It is freed later.
static void connection_uncount(struct http_connection *connection) {
    struct http_server *server = connection->server;
    if (connection->link.peer) {
        http_peers_remove(server->peers, &connection->link);
        server->connection_count--;
    }
}

static void connection_free(struct http_connection *connection) {
    struct http_server *server = connection->server;
    DL_DELETE(server->connections, connection);
    if (connection->turned_away) {
        server->turned_away_count--;
    }
    connection_uncount(connection);
    parser_give_back(server, connection->parser);
    buffer_free(&connection->rest);
    buffer_free(&connection->output);
    free(connection);
    server_free_if_done(server);
}

static void on_tcp_closed(uv_handle_t *handle) {
    struct http_connection *connection = handle->data;
    free(handle);
    connection_free(connection);
}

static void connection_close(struct http_connection *connection) {
    assert(connection->state != HANDLING); // the handler owes an answer and holds the exchange
    if (connection->state == CLOSING) {
        return;
    }
    connection->state = CLOSING;
    connection_uncount(connection);
    uv_close((uv_handle_t *)connection->tcp, on_tcp_closed);
}

// ---- reading ----

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf) {
    struct http_connection *connection = handle->data;
    *ret_buf = uv_buf_init(connection->server->read_bytes, READ_BYTES);
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buf) {
    struct http_connection *connection = stream->data;
    if (count == 0) {
        return;
    }
    if (count < 0) {
        connection_close(connection);
    } else if (connection->state == READING) {
        connection_feed(connection, buf->base, (size_t)count);
    }
}

static void connection_read(struct http_connection *connection) {
    int error = uv_read_start((uv_stream_t *)connection->tcp, on_alloc, on_read);
    if (error != 0 && error != UV_EALREADY) {
        connection_close(connection);
    }
}

static void connection_linger(struct http_connection *connection) {
    uv_os_fd_t fd = -1;
    buffer_free(&connection->rest);
    connection->state = LINGERING;
    connection->deadline_ms = clock_ms() + LINGER_MS;
    if (uv_fileno((uv_handle_t *)connection->tcp, &fd) != 0 || shutdown(fd, SHUT_WR) != 0) {
        connection_close(connection);
        return;
    }
    connection_read(connection);
}

void http_refuse_in_text(struct http_exchange *exchange, int status) {
    char body[64];
    int length = snprintf(body, sizeof body, "%d %s\n", status, http_status_reason(status));
    http_exchange_respond(exchange, status, "text/plain; charset=utf-8", status == 503 ? "Retry-After: 1\r\n" : nullptr,
                          body, (size_t)length);
}

static void connection_refuse(struct http_connection *connection, int status) {
    connection->keep_alive = false;
    connection->head_only = false;
    connection->state = HANDLING;
    connection->server->refuse(&connection->exchange, status);
}

// Sends "100 Continue" if the client waits for it. If the write fails, the client continues after its own timeout.
static void connection_continue(struct http_connection *connection) {
    static char line[] = "HTTP/1.1 100 Continue\r\n\r\n";
    uv_buf_t buf = uv_buf_init(line, sizeof line - 1);
    if (http_parser_expects_continue(connection->parser)) {
        uv_try_write((uv_stream_t *)connection->tcp, &buf, 1);
    }
}

static void connection_feed(struct http_connection *connection, const char *bytes, size_t length) {
    struct http_server *server = connection->server;
    connection->feeding = true;
    while (connection->tcp && connection->state == READING && length > 0) {
        if (!connection->parser) {
            connection->parser = parser_take(server);
            connection->deadline_ms = clock_ms() + server->request_timeout_ms;
        }
        size_t consumed = 0;
        int status = 0;
        enum http_parse parse = http_parser_feed(connection->parser, bytes, length, &consumed, &status);
        bytes += consumed;
        length -= consumed;
        if (parse == HTTP_PARSE_BAD) {
            connection_refuse(connection, status);
        } else if (parse == HTTP_PARSE_MORE) {
            connection_continue(connection);
        } else {
            const struct http_request *request = http_parser_request(connection->parser);
            connection->state = HANDLING;
            connection->keep_alive = request->keep_alive;
            connection->head_only = strcmp(request->method, "HEAD") == 0;
            server->handle(server->arg, &connection->exchange, request);
        }
    }
    connection->feeding = false;
    if (!connection->tcp) {
        connection_free(connection);
    } else if (connection->state == HANDLING || connection->state == WRITING) {
        uv_read_stop((uv_stream_t *)connection->tcp);
        buffer_append(&connection->rest, bytes, length);
    } else if (connection->state == READING) {
        connection_read(connection);
    }
}

// Reads before polling starts, because the request has usually arrived.
static void connection_read_first(struct http_connection *connection, int fd) {
    struct http_server *server = connection->server;
    ssize_t count = recv(fd, server->read_bytes, READ_BYTES, 0);
    if (count > 0) {
        connection_feed(connection, server->read_bytes, (size_t)count);
    } else if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        connection_read(connection);
    } else {
        connection_close(connection);
    }
}

// ---- writing ----

static void connection_written(struct http_connection *connection) {
    parser_give_back(connection->server, connection->parser);
    connection->parser = nullptr;
    buffer_free(&connection->output);
    if (!connection->keep_alive || connection->server->listener.closed) {
        connection_linger(connection);
        return;
    }
    connection->state = READING;
    connection->deadline_ms = clock_ms() + connection->server->idle_timeout_ms;
    if (connection->feeding) { // it goes on with the pipelined bytes by itself
        return;
    }
    struct buffer rest = connection->rest;
    connection->rest = (struct buffer){0};
    connection_read(connection);
    if (rest.length > 0 && connection->state == READING) {
        connection_feed(connection, rest.bytes, rest.length);
    }
    buffer_free(&rest);
}

static void on_written(uv_write_t *write, int status) {
    struct http_connection *connection = write->data;
    if (connection->state == CLOSING) {
        return;
    }
    if (status != 0) {
        connection_close(connection);
    } else {
        connection_written(connection);
    }
}

// Takes output's memory.
static void connection_write(struct http_connection *connection, struct buffer output) {
    uv_stream_t *stream = (uv_stream_t *)connection->tcp;
    uv_buf_t buf = uv_buf_init(output.bytes, (unsigned)output.length);
    connection->state = WRITING;
    connection->deadline_ms =
        clock_ms() + (connection->server->closing ? LINGER_MS : connection->server->write_timeout_ms);
    connection->output = output;
    connection->unsent = output.length;
    int written = uv_try_write(stream, &buf, 1);
    if (written == UV_EAGAIN) {
        written = 0;
    }
    if (written >= 0 && (size_t)written == output.length) {
        connection_written(connection);
        return;
    }
    if (written >= 0) {
        buf = uv_buf_init(output.bytes + written, (unsigned)(output.length - (size_t)written));
        connection->write.data = connection;
        written = uv_write(&connection->write, stream, &buf, 1, on_written);
    }
    if (written < 0) {
        connection_close(connection);
    }
}

static void connection_respond(struct http_connection *connection, int status, const char *content_type,
                               const char *extra_headers, const char *body, size_t body_length) {
    struct http_server *server = connection->server;
    struct buffer output = {0};
    bool bodiless = status == 204 || status == 304 || status < 200; // RFC 9110, section 8.6
    if (server->listener.closed) {
        connection->keep_alive = false;
    }
    buffer_format(&output, "HTTP/1.1 %d %s\r\nDate: %s\r\n", status, http_status_reason(status), http_date_now());
    if (content_type) {
        buffer_format(&output, "Content-Type: %s\r\n", content_type);
    }
    if (!bodiless) {
        buffer_format(&output, "Content-Length: %zu\r\n", body_length);
    }
    if (extra_headers) {
        buffer_text(&output, extra_headers);
    }
    buffer_format(&output, "Connection: %s\r\n\r\n", connection->keep_alive ? "keep-alive" : "close");
    if (!bodiless && !connection->head_only) {
        buffer_append(&output, body, body_length);
    }
    connection_write(connection, output);
}

// ---- the handler's side ----

void http_exchange_respond(struct http_exchange *exchange, int status, const char *content_type,
                           const char *extra_headers, const char *body, size_t body_length) {
    assert(exchange->connection->state == HANDLING); // once only
    connection_respond(exchange->connection, status, content_type, extra_headers, body, body_length);
}

bool http_exchange_is_abandoned(const struct http_exchange *exchange) {
    uv_os_fd_t fd = -1;
    char byte;
    uv_fileno((const uv_handle_t *)exchange->connection->tcp, &fd);
    ssize_t count = recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR);
}

bool http_exchange_is_draining(const struct http_exchange *exchange) {
    return exchange->connection->server->listener.closed;
}

const char *http_exchange_peer(const struct http_exchange *exchange) {
    struct http_connection *connection = exchange->connection;
    const union peer_address *address = &connection->address;
    if (address->family == AF_INET) {
        inet_ntop(AF_INET, &address->in.sin_addr, connection->peer, sizeof connection->peer);
    } else if (IN6_IS_ADDR_V4MAPPED(&address->in6.sin6_addr)) { // of a dual-stack listener
        inet_ntop(AF_INET, address->in6.sin6_addr.s6_addr + 12, connection->peer, sizeof connection->peer);
    } else {
        inet_ntop(AF_INET6, &address->in6.sin6_addr, connection->peer, sizeof connection->peer);
    }
    return connection->peer;
}

uv_tcp_t *http_exchange_take(struct http_exchange *exchange) {
    struct http_connection *connection = exchange->connection;
    uv_tcp_t *tcp = connection->tcp;
    assert(connection->state == HANDLING);
    uv_read_stop((uv_stream_t *)tcp);
    tcp->data = nullptr;
    connection->tcp = nullptr;
    if (!connection->feeding) { // else when the handler returns, so that it may still look at the request
        connection_free(connection);
    }
    return tcp;
}

// ---- deadlines ----

// A response may take long to send, as long as its reader takes some of it now and then.
static bool connection_still_sends(struct http_connection *connection) {
    size_t before = connection->unsent;
    connection->unsent = uv_stream_get_write_queue_size((uv_stream_t *)connection->tcp);
    return connection->unsent < before && !connection->server->closing;
}

static void connection_expire(struct http_connection *connection) {
    if (connection->state == READING && connection->parser) {
        connection_refuse(connection, 408);
    } else if (connection->state == WRITING && connection_still_sends(connection)) {
        connection->deadline_ms = clock_ms() + connection->server->write_timeout_ms;
    } else {
        connection_close(connection);
    }
}

// Three quarters full, or lately out of descriptors.
static bool server_is_crowded(const struct http_server *server, uint64_t now_ms) {
    return server->connection_count * 4 > server->max_connections * 3 ||
           http_listener_has_shed(&server->listener, now_ms);
}

static bool connection_is_due(const struct http_connection *connection, uint64_t now_ms) {
    const struct http_server *server = connection->server;
    bool idle = connection->state == READING && !connection->parser && connection->keep_alive;
    if (idle && server_is_crowded(server, now_ms) &&
        now_ms + server->idle_timeout_ms >= connection->deadline_ms + CROWDED_IDLE_MS) {
        return true;
    }
    return connection->state != HANDLING && connection->state != CLOSING && now_ms >= connection->deadline_ms;
}

// One timer checks all deadlines. It stops one tick after the last connection has closed.
static void on_sweep(uv_timer_t *timer) {
    struct http_server *server = timer->data;
    uint64_t now_ms = clock_ms();
    struct http_connection *next = nullptr;
    if (!server->connections) {
        uv_timer_stop(timer);
    }
    for (struct http_connection *connection = server->connections; connection; connection = next) {
        next = connection->next;
        if (connection_is_due(connection, now_ms)) {
            connection_expire(connection);
        }
    }
}

static void sweep_start(struct http_server *server) {
    unsigned shortest = server->request_timeout_ms;
    if (server->idle_timeout_ms < shortest) {
        shortest = server->idle_timeout_ms;
    }
    if (server->write_timeout_ms < shortest) {
        shortest = server->write_timeout_ms;
    }
    unsigned period = shortest / 4 > 1000 ? 1000 : shortest / 4 + 1;
    if (!uv_is_active((uv_handle_t *)&server->sweep)) {
        uv_timer_start(&server->sweep, on_sweep, period, period);
    }
}

// ---- accepting ----

static struct http_connection *connection_of(const struct http_peer_link *link) {
    return (struct http_connection *)((char *)link - offsetof(struct http_connection, link));
}

static bool waits_for_its_client(const struct http_peer_link *link) {
    enum connection_state state = connection_of(link)->state;
    return state == READING || state == WRITING || state == LINGERING;
}

// Returns false if the server is full and no connection can be closed.
static bool server_make_room(struct http_server *server) {
    struct http_peer_link *victim = nullptr;
    if (server->connection_count < server->max_connections) {
        return true;
    }
    victim = http_peers_victim(server->peers, waits_for_its_client);
    if (victim) {
        connection_close(connection_of(victim));
    }
    return victim != nullptr;
}

// An address with more than half of the allowed connections loses its oldest waiting one.
static void server_bound_peer(struct http_server *server, struct http_connection *connection) {
    struct http_peer_link *oldest = nullptr;
    if (http_peers_held(&connection->link) > server->max_connections / 2 + 1) {
        oldest = http_peers_oldest(&connection->link, waits_for_its_client);
    }
    if (oldest && oldest != &connection->link) {
        connection_close(connection_of(oldest));
    }
}

static void connection_new(void *arg, int fd, const union peer_address *address) {
    struct http_server *server = arg;
    bool turned_away = !server_make_room(server);
    if (turned_away && server->turned_away_count >= MAX_TURNED_AWAY) {
        close(fd);
        return;
    }
    struct http_connection *connection = memory_alloc(sizeof *connection);
    connection->server = server;
    connection->exchange.connection = connection;
    connection->state = READING;
    connection->turned_away = turned_away;
    connection->deadline_ms = clock_ms() + server->request_timeout_ms;
    connection->address = *address;
    connection->tcp = memory_alloc(sizeof *connection->tcp);
    connection->tcp->data = connection;
    DL_PREPEND(server->connections, connection);
    if (turned_away) {
        server->turned_away_count++;
    } else {
        server->connection_count++;
        http_peers_add(server->peers, &connection->link, (const struct sockaddr *)address);
        server_bound_peer(server, connection);
    }
    sweep_start(server);
    uv_tcp_init(server->loop, connection->tcp);
    if (uv_tcp_open(connection->tcp, fd) != 0) {
        close(fd);
        connection_close(connection);
        return;
    }
    if (turned_away) {
        connection_refuse(connection, 503);
    } else {
        connection_read_first(connection, fd);
    }
}

// ---- the server ----

struct http_server *http_server_new(uv_loop_t *loop, const struct http_server_options *options,
                                    struct error *ret_error) {
    struct http_server *server = memory_alloc(sizeof *server);
    if (!http_listener_open(&server->listener, loop, options->listen, connection_new, server, ret_error)) {
        free(server);
        return nullptr;
    }
    server->loop = loop;
    server->handle = options->handle;
    server->refuse = options->refuse ? options->refuse : http_refuse_in_text;
    server->arg = options->arg;
    server->max_connections = options->max_connections > 0 ? options->max_connections : MAX_CONNECTIONS;
    server->request_timeout_ms = options->request_timeout_ms > 0 ? options->request_timeout_ms : REQUEST_TIMEOUT_MS;
    server->idle_timeout_ms = options->idle_timeout_ms > 0 ? options->idle_timeout_ms : IDLE_TIMEOUT_MS;
    server->write_timeout_ms = options->write_timeout_ms > 0 ? options->write_timeout_ms : WRITE_TIMEOUT_MS;
    server->peers = http_peers_new(server->max_connections);
    uv_timer_init(loop, &server->sweep);
    server->sweep.data = server;
    return server;
}

int http_server_listener(const struct http_server *server) {
    return server->listener.fd;
}

int http_server_port(const struct http_server *server) {
    return server->listener.port;
}

const char *http_server_address(const struct http_server *server) {
    return server->listener.address;
}

static void server_free(void *arg) {
    struct http_server *server = arg;
    http_parser_free(server->spare_parser);
    http_peers_free(server->peers);
    free(server);
}

// The timers close last, because the remaining connections need their deadlines.
static void server_free_if_done(struct http_server *server) {
    if (server->closing && !server->connections && !uv_is_closing((uv_handle_t *)&server->sweep)) {
        closing_handle(server->closing, &server->listener.pause);
        closing_handle(server->closing, &server->sweep);
        closing_done(server->closing);
    }
}

void http_server_pause(struct http_server *server) {
    if (server->listener.closed) {
        return;
    }
    http_listener_close(&server->listener);
    for (struct http_connection *connection = server->connections; connection; connection = connection->next) {
        if (connection->state == READING && !connection->parser) {
            connection_close(connection);
        }
    }
}

void http_server_close(struct http_server *server, void (*on_closed)(void *arg), void *arg) {
    if (!server) {
        if (on_closed) {
            on_closed(arg);
        }
        return;
    }
    assert(!server->closing);
    http_server_pause(server);
    server->closing = closing_begin(server_free, server, on_closed, arg);
    uint64_t latest_ms = clock_ms() + LINGER_MS;
    for (struct http_connection *connection = server->connections; connection; connection = connection->next) {
        if (connection->state == READING || connection->state == LINGERING) {
            connection_close(connection);
        } else if (connection->deadline_ms > latest_ms) {
            connection->deadline_ms = latest_ms;
        }
    }
    server_free_if_done(server);
}
