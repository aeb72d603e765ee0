#include "tests/common/http/server/world.h"
#include "common/base/clock.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

uv_loop_t loop;
struct http_server *server;
struct http_exchange *waiting;
uv_tcp_t *taken;
int handled;
bool closed;

constexpr int TURN_MS = 20;
constexpr int TURN_NS = TURN_MS * 1000000;
static uint64_t turned_ns = 1000000000000;

// The linker sends calls of clock_ms here.
uint64_t turned_ms(void) __asm__("__wrap_clock_ms");
uint64_t turned_ms(void) {
    return turned_ns / 1000000;
}

void skip_ms(uint64_t ms) {
    turned_ns += ms * 1000000;
}

void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    struct buffer body = {0};
    handled++;
    if (strcmp(request->path, "/later") == 0) {
        waiting = exchange;
        return;
    }
    if (strcmp(request->path, "/stream") == 0) {
        taken = http_exchange_take(exchange);
        ck_assert_str_eq(request->path, "/stream"); // still readable until the handler returns
        return;
    }
    if (strcmp(request->path, "/big") == 0) {
        size_t length = (size_t)atoi(request->query);
        char *bytes = malloc(length);
        memset(bytes, 'x', length);
        http_exchange_respond(exchange, 200, "text/plain", nullptr, bytes, length);
        free(bytes);
        return;
    }
    buffer_format(&body, "%s %s?%s %s %.*s", request->method, request->path, request->query,
                  http_exchange_peer(exchange), (int)request->body_length, request->body);
    http_exchange_respond(exchange, 200, "text/plain", "X-Extra: 1\r\n", body.bytes, body.length);
    buffer_free(&body);
}

void start_server(struct http_server_options options) {
    struct error error = {0};
    uv_loop_init(&loop);
    options.listen = !options.listen ? "127.0.0.1:0" : options.listen;
    options.handle = handle;
    server = http_server_new(&loop, &options, &error);
    ck_assert_msg(server, "%s", error.text);
}

void on_closed(void *arg) {
    closed = true;
}

// Waits until the loop or fd (-1: none) has something to do, and turns the loop.
static void turn_or(int fd) {
    struct pollfd fds[2] = {{.fd = uv_backend_fd(&loop), .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    int timeout_ms = uv_backend_timeout(&loop);
    uint64_t began_ns = clock_ns();
    poll(fds, 2, timeout_ms < 0 || timeout_ms > TURN_MS ? TURN_MS : timeout_ms);
    uv_run(&loop, UV_RUN_NOWAIT);
    uint64_t took_ns = clock_ns() - began_ns;
    turned_ns += took_ns < TURN_NS ? took_ns : TURN_NS;
}

void turn(void) {
    turn_or(-1);
}

void settle(void) {
    struct pollfd backend = {.fd = uv_backend_fd(&loop), .events = POLLIN};
    for (int quiet = 0; quiet < 2; quiet++) {
        uv_run(&loop, UV_RUN_NOWAIT);
        if (poll(&backend, 1, 0) > 0) {
            quiet = -1;
        }
    }
}

void stop_server(void) {
    uint64_t until_ms = clock_ms() + HANG_MS;
    http_server_close(server, on_closed, nullptr);
    while (!closed && clock_ms() < until_ms) {
        turn();
    }
    ck_assert_msg(closed, "the server is not closed in time");
    while (uv_loop_alive(&loop) && clock_ms() < until_ms) {
        turn();
    }
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}

struct client client_open(int port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    struct client client = {.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    ck_assert_msg(client.fd >= 0, "socket: %s", strerror(errno));
    ck_assert_int_eq(connect(client.fd, (struct sockaddr *)&address, sizeof address), 0);
    fcntl(client.fd, F_SETFL, O_NONBLOCK);
    return client;
}

void client_read(struct client *client) {
    char bytes[65536];
    ssize_t count;
    while ((count = read(client->fd, bytes, sizeof bytes)) > 0) {
        buffer_append(&client->got, bytes, (size_t)count);
    }
    if (count == 0 || errno == ECONNRESET) {
        client->ended = true;
    }
}

void client_send(struct client *client, const char *text) {
    ck_assert_int_eq(send(client->fd, text, strlen(text), MSG_NOSIGNAL), (int)strlen(text));
}

static int times(const char *text, const char *part) {
    int count = 0;
    for (const char *at = text; (at = strstr(at, part)); at += strlen(part)) {
        count++;
    }
    return count;
}

void client_wait(struct client *client, const char *text, int count) {
    uint64_t until_ms = clock_ms() + HANG_MS;
    do {
        turn_or(client->fd);
        client_read(client);
        if (!text ? client->ended : times(buffer_cstr(&client->got), text) >= count) {
            return;
        }
    } while (clock_ms() < until_ms);
    ck_abort_msg("no %s in time; got: %.500s", !text ? "close" : text, buffer_cstr(&client->got));
}

void client_close(struct client *client) {
    close(client->fd);
    buffer_free(&client->got);
}

void expect_refusal(const char *bytes, size_t length, const char *status_line) {
    struct client client = client_open(http_server_port(server));
    for (size_t at = 0; at < length;) { // in pieces: the refusal comes early, and a reset would fail the next piece
        size_t piece = length - at < 10000 ? length - at : 10000;
        ssize_t sent = send(client.fd, bytes + at, piece, MSG_NOSIGNAL);
        ck_assert_msg(sent > 0 || errno == EAGAIN, "send: %s", strerror(errno));
        at += sent > 0 ? (size_t)sent : 0;
        settle();
    }
    client_wait(&client, nullptr, 1);
    ck_assert_msg(strncmp(buffer_cstr(&client.got), status_line, strlen(status_line)) == 0, "%s instead of %s",
                  buffer_cstr(&client.got), status_line);
    ck_assert_ptr_nonnull(strstr(client.got.bytes, "\r\nConnection: close\r\n"));
    client_close(&client);
}
