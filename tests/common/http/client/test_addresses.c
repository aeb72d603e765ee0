// Hosts with several addresses, of which some are silent.
#include "common/net/dead_addresses.h"
#include "common/net/resolver.h"
#include "tests/common/http/client/world.h"
#include "tests/support/dns_server.h"
#include "tests/support/tls_server.h"
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const char *const allowed[] = {"127.0.0.0/8"};
static struct dns_server *dns;

static void set_up(void) {
    dns = dns_server_start();
    ck_assert(resolver_set_servers(dns_server_address(dns), nullptr));
}

static void tear_down(void) {
    dns_server_stop(dns);
}

// Opens a listener and fills its queue, so that the kernel drops further connections.
static void silence(const union resolver_address *address, int ret_fds[2]) {
    ret_fds[0] = socket(AF_INET, SOCK_STREAM, 0);
    ret_fds[1] = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(ret_fds[0], &address->any, sizeof address->v4), 0);
    ck_assert_int_eq(listen(ret_fds[0], 0), 0);
    ck_assert_int_eq(connect(ret_fds[1], &address->any, sizeof address->v4), 0);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = ret_fds[0], .events = POLLIN}, 1, -1), 1);
}

// Posts again if a stall of the machine has made the look-up time out.
static struct result post_resolved(struct http_call call) {
    struct result result;
    do {
        result = post(call);
    } while (strstr(result.outcome.error, "dns timeout"));
    return result;
}

// No address gets a share of the time for connecting, which is longer here than the test may take.
START_TEST(silent_addresses_are_overtaken_and_then_come_last) {
    constexpr int SILENT = 5;
    struct tls_server tls;
    tls_server_start(&tls, "DNS:hook.test");
    start(allowed, 1, tls.ca_file);
    dns_server_set(dns, "hook.test", DNS_ANSWER, "127.0.1.1 127.0.1.2 127.0.1.3 127.0.1.4 127.0.1.5 127.0.0.1", 60);
    struct resolver_answer answer = {.count = SILENT + 1};
    int fds[SILENT][2];
    char text[64];
    for (int i = 0; i < SILENT; i++) {
        snprintf(text, sizeof text, "127.0.1.%d", i + 1);
        uv_ip4_addr(text, tls.port, &answer.addresses[i].v4);
        silence(&answer.addresses[i], fds[i]);
    }
    uv_ip4_addr("127.0.0.1", 0, &answer.addresses[SILENT].v4);
    snprintf(text, sizeof text, "https://hook.test:%d/", tls.port);
    struct http_call call = usual;
    call.url = text;
    call.connect_ms = 10 * HANG_MS;
    struct result result = post_resolved(call);
    CHECK_FAILURE(result, HTTP_OK);
    snprintf(text, sizeof text, "127.0.0.1:%d", tls.port);
    ck_assert_str_eq(result.outcome.peer, text);
    ck_assert_uint_eq(dead_addresses_rank(&answer.addresses[0], tls.port + 1), 0);
    dead_addresses_put_last(&answer, tls.port);
    resolver_address_text(&answer.addresses[0], text);
    ck_assert_str_eq(text, "127.0.0.1");
    for (int i = 0; i < SILENT; i++) {
        close(fds[i][1]);
        close(fds[i][0]);
    }
    stop();
    tls_server_stop(&tls);
}
END_TEST

START_TEST(addresses_that_all_refuse_say_so) {
    start(allowed, 1, nullptr);
    dns_server_set(dns, "hook.test", DNS_ANSWER, "127.0.1.1 127.0.1.2", 60);
    struct http_call call = usual;
    call.url = url_to("hook.test", "/");
    struct result result = post_resolved(call);
    CHECK_FAILURE(result, HTTP_CONNECT);
    ck_assert_str_eq(result.outcome.code, "connection_refused");
    stop();
}
END_TEST

void addresses_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "addresses", 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, silent_addresses_are_overtaken_and_then_come_last);
    tcase_add_test(tcase, addresses_that_all_refuse_say_so);
}
