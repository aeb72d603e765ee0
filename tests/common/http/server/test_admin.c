// The admin endpoint: /healthz, /readyz and /metrics.
#include "common/base/clock.h"
#include "common/base/metrics.h"
#include "common/daemon/admin_endpoint.h"
#include "tests/common/http/server/world.h"
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

static void set_gauge(void *arg) {
    metric_set(0, nullptr, nullptr, 7);
}

static void expect_admin(int port, const char *request, const char *status_line, const char *part) {
    struct client client = client_open(port);
    client_send(&client, request);
    client_send(&client, " HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    client_wait(&client, nullptr, 1);
    ck_assert_msg(strncmp(client.got.bytes, status_line, strlen(status_line)) == 0, "%s: %s", request,
                  client.got.bytes);
    ck_assert_msg(strstr(client.got.bytes, part), "%s: %s", request, client.got.bytes);
    client_close(&client);
}

START_TEST(admin_says_how_the_process_is) {
    static const struct metric table[] = {{METRIC_GAUGE, "rowbell_test", "", "A gauge"}};
    struct error error = {0};
    metrics_init(table, 1);
    uv_loop_init(&loop);
    struct admin_endpoint *admin = admin_endpoint_new(&loop, "127.0.0.1:0", &error);
    ck_assert_msg(admin, "%s", error.text);
    int port = atoi(strrchr(admin_endpoint_address(admin), ':') + 1);
    expect_admin(port, "GET /healthz", "HTTP/1.1 200 OK\r\n", "\r\n\r\nok\n");
    expect_admin(port, "GET /readyz", "HTTP/1.1 503 Service Unavailable\r\n", "\r\n\r\nstarting\n");
    admin_endpoint_set_ready(admin, nullptr);
    expect_admin(port, "GET /readyz", "HTTP/1.1 200 OK\r\n", "\r\n\r\nready\n");
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n", "\nrowbell_working 1\n");
    admin_endpoint_set_working(admin, false);
    expect_admin(port, "GET /readyz", "HTTP/1.1 200 OK\r\n", "\r\n\r\nready\n");
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n", "\nrowbell_working 0\n");
    admin_endpoint_set_working(admin, true);
    admin_endpoint_set_ready(admin, "database: not connected");
    expect_admin(port, "GET /readyz?x", "HTTP/1.1 503 Service Unavailable\r\n", "\r\n\r\ndatabase: not connected\n");
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n", "\nrowbell_working 0\n");
    expect_admin(port, "GET /healthz", "HTTP/1.1 200 OK\r\n", "\r\n\r\nok\n");
    admin_endpoint_on_scrape(admin, set_gauge, nullptr);
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n",
                 "\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n");
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n", "\nrowbell_test 7\n");
    expect_admin(port, "GET /metrics", "HTTP/1.1 200 OK\r\n", "_installation_info{installation=\"unknown\"} 1\n");
    expect_admin(port, "HEAD /metrics", "HTTP/1.1 200 OK\r\n", "Connection: close\r\n\r\n");
    expect_admin(port, "POST /metrics", "HTTP/1.1 405 Method Not Allowed\r\n", "\r\nAllow: GET, HEAD\r\n");
    expect_admin(port, "GET /", "HTTP/1.1 404 Not Found\r\n", "/healthz");
    expect_admin(port, "POST /nothing", "HTTP/1.1 404 Not Found\r\n", "/healthz");
    admin_endpoint_close(admin);
    uint64_t until_ms = clock_ms() + HANG_MS;
    while (uv_loop_alive(&loop) && clock_ms() < until_ms) {
        turn();
    }
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    metrics_free();
}
END_TEST

void admin_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "admin", 60);
    tcase_add_test(tcase, admin_says_how_the_process_is);
}
