#include "tests/gateway/auth/world.h"
#include "tests/support/support.h"
#include <arpa/inet.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

// ---- the gateway ----

struct gateway gateway_told_all(const char *const *extra) {
    const char *arguments[40] = {"--log-level", "debug"};
    for (size_t i = 0; extra[i]; i++) {
        arguments[2 + i] = extra[i];
    }
    return gateway_start(arguments);
}

struct sse_client *open_as(const struct gateway *gateway, const char *target, const char *format, ...) {
    char *headers = malloc(100000);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(headers, 100000, format, arguments);
    va_end(arguments);
    struct sse_client *client = sse_open(gateway->port, target, headers);
    free(headers);
    return client;
}

int status_of(struct sse_client *client) {
    return atoi(sse_wait(client, "\r\n\r\n", SOON_MS) + strlen("HTTP/1.1 "));
}

void wait_closed(struct sse_client *client, unsigned deadline_ms) {
    wait_for(stream_is_closed, client, deadline_ms, "the end of the stream");
}

bool has(struct sse_client *client, const char *text) {
    return strstr(sse_bytes(client), text) != nullptr;
}

void check_come_again(struct sse_client *client) {
    ck_assert_int_eq(status_of(client), 200);
    wait_closed(client, SOON_MS);
    ck_assert(has(client, "Content-Type: text/event-stream"));
    const char *body = strstr(sse_bytes(client), "\r\n\r\n") + 4;
    ck_assert_msg(strncmp(body, "retry: ", 7) == 0 && strcmp(strchr(body, '\n'), "\n\n") == 0, "%s", body);
}

void check_sees_only(const struct gateway *gateway, struct sse_client *client, const char *own, const char *foreign) {
    char quoted[100];
    char key[40];
    static int round;
    ck_assert_int_eq(status_of(client), 200);
    sse_wait(client, ": rowbell\n\n", SOON_MS);
    snprintf(key, sizeof key, "own-%d-", ++round);
    snprintf(quoted, sizeof quoted, "'%s'", foreign);
    int64_t filtered = append(quoted, "posts", "foreign-", 1);
    snprintf(quoted, sizeof quoted, "'%s'", own);
    append(quoted, "posts", key, 1);
    sse_wait(client, key, SOON_MS);
    ck_assert(!has(client, "foreign-"));
    char id[40];
    snprintf(id, sizeof id, "id: %" PRId64 "\n", filtered);
    ck_assert(!has(client, id)); // nor its position
    (void)gateway;
}

// ---- an application ----

struct app app = {.lock = PTHREAD_MUTEX_INITIALIZER};

void app_answer(int status, const char *body) {
    pthread_mutex_lock(&app.lock);
    app.status = status;
    snprintf(app.body, sizeof app.body, "%s", body);
    pthread_mutex_unlock(&app.lock);
}

static void *app_serve(void *arg) {
    for (;;) {
        int fd = accept(app.listener, nullptr, nullptr);
        if (fd < 0) {
            return nullptr;
        }
        char request[sizeof app.request];
        size_t length = 0;
        ssize_t got;
        do {
            got = recv(fd, request + length, sizeof request - 1 - length, 0);
            length += got > 0 ? (size_t)got : 0;
            request[length] = '\0';
        } while (got > 0 && !strstr(request, "\r\n\r\n"));
        pthread_mutex_lock(&app.lock);
        memcpy(app.request, request, length + 1);
        char *answer = nullptr;
        int size = asprintf(&answer,
                            "HTTP/1.1 %d X\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n"
                            "Connection: close\r\n\r\n%s",
                            app.status, strlen(app.body), app.body);
        bool silent = app.status == 0;
        pthread_mutex_unlock(&app.lock);
        atomic_fetch_add(&app.count, 1);
        if (!silent) {
            send(fd, answer, (size_t)size, MSG_NOSIGNAL);
            close(fd);
        }
        free(answer);
    }
}

void app_listen(void) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons((uint16_t)app.port)};
    socklen_t size = sizeof address;
    int yes = 1;
    app.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(app.listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    ck_assert_int_eq(bind(app.listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(app.listener, 100), 0);
    ck_assert_int_eq(pthread_create(&app.thread, nullptr, app_serve, nullptr), 0);
}

const char *app_start(const char *path) {
    static char url[100];
    app.port = support_port(); // it stays ours between app_stop and app_listen
    app_listen();
    snprintf(url, sizeof url, "http://127.0.0.1:%d%s", app.port, path);
    return url;
}

void app_stop(void) {
    shutdown(app.listener, SHUT_RDWR);
    pthread_join(app.thread, nullptr);
    close(app.listener);
}
