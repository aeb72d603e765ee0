// For the tests of authentication: clients with credentials, and an application that answers callouts.
#pragma once
#include "tests/gateway/world.h"
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#define SECRET "a secret of forty characters, not fewer!"

// A gateway with debug logging, to check that no secret is logged.
struct gateway gateway_told_all(const char *const *extra);
// With these header lines.
[[gnu::format(printf, 3, 4)]]
struct sse_client *open_as(const struct gateway *gateway, const char *target, const char *format, ...);
int status_of(struct sse_client *client);
void wait_closed(struct sse_client *client, unsigned deadline_ms);
bool has(struct sse_client *client, const char *text);
void check_come_again(struct sse_client *client); // 200, the stream's type, a retry, the end
// Checks that the client sees only its own scope. The foreign event is appended first, so it would arrive first.
void check_sees_only(const struct gateway *gateway, struct sse_client *client, const char *own, const char *foreign);

// Answers every request in its thread with what it was last told; keeps the last request's head.
extern struct app {
    int listener;
    int port;
    pthread_t thread;
    pthread_mutex_t lock;
    int status; // 0: nothing is answered, the connection stays open
    char body[8192];
    char request[32768];
    atomic_int count;
} app;
const char *app_start(const char *path); // its URL
void app_answer(int status, const char *body);
void app_stop(void);
void app_listen(void); // again, on the same port

void jwt_tests(Suite *suite);
void asked_tests(Suite *suite);
void health_tests(Suite *suite);
void isolation_tests(Suite *suite);
void configuration_tests(Suite *suite);
void row_tests(Suite *suite);
