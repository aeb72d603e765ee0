// Requests through an HTTP proxy: a real tinyproxy, or the scripted peer in the role of one.
#include "common/net/resolver.h"
#include "tests/common/http/client/world.h"
#include "tests/support/dns_server.h"
#include "tests/support/loop.h"
#include "tests/support/support.h"
#include "tests/support/tinyproxy.h"
#include "tests/support/tls_server.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

static const char *const allowed[] = {"127.0.0.0/30"};
static struct http_proxy proxy;
static struct dns_server *dns;

static void proxy_set(const char *login_and_host, int port, const char *bypass, bool resolves) {
    char url[200];
    snprintf(url, sizeof url, "http://%s:%d", login_and_host, port);
    ck_assert(http_proxy_init(&proxy, url, &(struct config_list){&bypass, 1}, resolves, nullptr));
}

// Of the addresses of a name, all but 127.0.0.1 refuse connections.
static void start_proxied(const char *ca_file) {
    dns = dns_server_start();
    dns_server_set(dns, "hook.test", DNS_ANSWER, "127.0.0.2 127.0.0.1", 60);
    dns_server_set(dns, "proxy.test", DNS_ANSWER, "127.0.0.77 127.0.0.1", 60);
    dns_server_set(dns, "half.test", DNS_ANSWER, "127.0.0.1 127.0.0.77", 60);
    dns_server_set(dns, "inner.test", DNS_ANSWER, "127.0.0.9", 60);
    ck_assert(resolver_set_servers(dns_server_address(dns), nullptr));
    start_with(allowed, 1, (struct http_client_options){.idle_ms = KEEP_IDLE_MS, .proxy = &proxy, .ca_file = ca_file});
}

static void stop_proxied(void) {
    stop();
    dns_server_stop(dns);
}

static const char *url_at(const char *scheme_and_host, int port) {
    static char url[100];
    snprintf(url, sizeof url, "%s:%d/hook", scheme_and_host, port);
    return url;
}

START_TEST(a_tunnel_leads_to_a_checked_address_and_is_kept) {
    struct tinyproxy tiny = tinyproxy_start(0, "BasicAuth me hunter2");
    proxy_set("me:hun%74er2@proxy.test", tiny.port, "", false);
    start_proxied(nullptr);
    for (int i = 0; i < 3; i++) {
        struct result result = post_to(url_to("hook.test", "/hook"));
        CHECK_FAILURE(result, HTTP_OK);
        ck_assert_int_eq(result.outcome.status, 200);
        ck_assert_ptr_eq(strstr(result.outcome.peer, "127.0.0.1:"), result.outcome.peer);
        ck_assert_int_eq(atoi(result.outcome.peer + 10), server.port);
    }
    ck_assert_ptr_nonnull(strstr(server.last_request, "POST /hook HTTP/1.1\r\nHost: hook.test:"));
    ck_assert_ptr_null(strcasestr(server.last_request, "proxy-"));
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "127.0.0.1", server.port), server.connections);
    ck_assert_int_lt(server.connections, 3);
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "hook.test", server.port), 0);
    tinyproxy_stop(&tiny);
    stop_proxied();
}
END_TEST

START_TEST(tls_in_a_tunnel_is_verified_against_the_name) {
    struct tls_server tls;
    tls_server_start(&tls, "DNS:hook.test");
    struct tinyproxy tiny = tinyproxy_start(0, "");
    proxy_set("127.0.0.1", tiny.port, "", false);
    start_proxied(tls.ca_file);
    struct result result = post_to(url_at("https://127.0.0.1", tls.port));
    CHECK_FAILURE(result, HTTP_TLS);
    ck_assert_pstr_eq(result.outcome.code, "certificate_wrong_name");
    result = post_to(url_at("https://hook.test", tls.port));
    CHECK_FAILURE(result, HTTP_OK);
    ck_assert_str_eq(result.response_head, "ok");
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "127.0.0.1", tls.port), 2);
    stop_proxied();
    tinyproxy_stop(&tiny);
    tls_server_stop(&tls);
}
END_TEST

START_TEST(the_egress_check_comes_before_the_proxy) {
    start_proxied(nullptr);
    proxy_set("127.0.0.1", server.port, "", _i);
    CHECK_FAILURE(post_to("http://127.0.0.9/hook"), HTTP_EGRESS_DENIED);
    CHECK_FAILURE(post_to("http://[::1]/hook"), HTTP_EGRESS_DENIED);
    if (!proxy.resolves) {
        CHECK_FAILURE(post_to("http://inner.test/hook"), HTTP_EGRESS_DENIED);
    }
    ck_assert_int_eq(server.connections, 0);
    stop_proxied();
}
END_TEST

START_TEST(a_proxy_that_resolves_gets_the_name) {
    start_proxied(nullptr);
    proxy_set("me:hunter2@127.0.0.1", server.port, "", true);
    ck_assert_uint_eq(http_client_wait_ms(client, "http://far.test/hook"), 0);
    CHECK_FAILURE(post_to("http://far.test/hook"), HTTP_OK);
    ck_assert_int_eq(server.requests, 2);
    server.script.answer = "HTTP/1.1 502 Bad Gateway\r\n\r\n";
    CHECK_FAILURE(post_to("https://far.test/hook"), HTTP_CONNECT);
    ck_assert_str_eq(server.last_request, "CONNECT far.test:443 HTTP/1.1\r\nHost: far.test:443\r\n"
                                          "Proxy-Authorization: Basic bWU6aHVudGVyMg==\r\n\r\n");
    ck_assert_int_eq(dns_server_count(dns, "far.test"), 0);
    stop_proxied();
}
END_TEST

START_TEST(only_the_bypass_list_goes_around_a_dead_proxy) {
    proxy_set("127.0.0.1", support_port(), "other.test, inner.test", false);
    start_proxied(nullptr);
    struct result result = post_to(url_to("hook.test", "/"));
    CHECK_FAILURE(result, HTTP_PROXY);
    ck_assert_ptr_nonnull(strstr(result.outcome.error, "Connection refused"));
    ck_assert_uint_gt(result.outcome.proxy_pause_ms, 0);
    CHECK_FAILURE(post_to(url_to("inner.test", "/")), HTTP_EGRESS_DENIED);
    proxy_set("gone.test", 3128, "", false);
    CHECK_FAILURE(post_to(url_to("hook.test", "/")), HTTP_PROXY);
    ck_assert_int_eq(server.connections, 0);
    proxy_set("gone.test", 3128, "hook.test", false);
    CHECK_FAILURE(post_to(url_to("hook.test", "/")), HTTP_OK);
    stop_proxied();
}
END_TEST

START_TEST(refusals_of_tinyproxy_are_told_apart) {
    int closed = support_port();
    char config[100];
    snprintf(config, sizeof config, "BasicAuth me hunter2\nConnectPort %d", closed);
    struct tinyproxy tiny = tinyproxy_start(0, config);
    start_proxied(nullptr);
    static const char *const logins[] = {"127.0.0.1", "me:hunter3@half.test"};
    for (size_t i = 0; i < 2; i++) {
        proxy_set(logins[i], tiny.port, "", false);
        struct result result = post_to(url_to("127.0.0.1", "/"));
        CHECK_FAILURE(result, HTTP_PROXY);
        ck_assert_msg(strstr(result.outcome.error, "login") && !strstr(result.outcome.error, "hunter"), "%s",
                      result.outcome.error);
    }
    proxy_set("me:hunter2@127.0.0.1", tiny.port, "", false);
    struct result result = post_to(url_to("127.0.0.1", "/"));
    CHECK_FAILURE(result, HTTP_CONNECT);
    ck_assert_pstr_eq(result.outcome.code, "proxy_denied");
    result = post_to(url_at("http://127.0.0.1", closed));
    CHECK_FAILURE(result, HTTP_CONNECT);
    ck_assert_pstr_eq(result.outcome.code, "proxy_upstream");
    ck_assert_int_eq(result.outcome.status, 0);
    ck_assert_int_eq(server.connections, 0);
    tinyproxy_stop(&tiny);
    stop_proxied();
}
END_TEST

static const struct {
    struct script script;
    const char *code; // NULL: the proxy is at fault
} proxy_answers[] = {
    {{.answer = "HTTP/1.1 503 Service Unavailable\r\n\r\n"}, "proxy_upstream"},
    {{.answer = "HTTP/1.0 504 Gateway Timeout\n\n"}, "proxy_upstream"},
    {{.answer = "HTTP/1.1 407 Rejected\r\nX-Smokescreen-Error: denied\r\n\r\n"}, "proxy_denied"},
    {{.answer = "HTTP/1.1 405 Method Not Allowed\r\n\r\n"}, nullptr},
    {{.answer = "HTTP/1.1 429 Too Many Requests\r\n\r\n"}, nullptr},
    {{.answer = "HTTP/1.1 2000 OK\r\n\r\n"}, nullptr},
    {{.answer = "SSH-2.0-OpenSSH\r\n\r\n"}, nullptr},
    {{.answer = "HTTP/1.1 200 OK\r\n", .then = THEN_CLOSE}, nullptr},
    {{.answer = "HTTP/1.1 200 OK\r\nX: ", .then = THEN_FLOOD, .filler = "x"}, nullptr},
    {{.then = THEN_RESET}, nullptr},
};

START_TEST(each_answer_to_connect_has_its_culprit) {
    start_proxied(nullptr);
    proxy_set("127.0.0.1", server.port, "", false);
    server.script = proxy_answers[_i].script;
    struct result result = post_to("http://127.0.0.2:81/");
    CHECK_FAILURE(result, proxy_answers[_i].code ? HTTP_CONNECT : HTTP_PROXY);
    ck_assert_pstr_eq(result.outcome.code, proxy_answers[_i].code);
    ck_assert_int_ge(server.connections, 1);
    stop_proxied();
}
END_TEST

// A listener whose queue is full, so that the kernel drops what comes next.
static int black_hole(void) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(bind(fd, (struct sockaddr *)&at, size) == 0 && listen(fd, 0) == 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&at, &size), 0);
    ck_assert_int_eq(connect(socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&at, size), 0);
    return ntohs(at.sin_port);
}

// _i: the deadline of the call ends first.
START_TEST(a_silent_destination_is_told_from_a_silent_proxy) {
    struct tinyproxy tiny = tinyproxy_start(0, "");
    proxy_set("half.test", tiny.port, "", false);
    start_proxied(nullptr);
    struct http_call call = usual;
    call.url = url_at("http://127.0.0.1", black_hole());
    unsigned *limit_ms = _i ? &call.deadline_ms : &call.connect_ms;
    struct result result;
    *limit_ms = 250;
    do { // on a stalled machine the proxy really is too slow for a short limit
        *limit_ms *= 2;
        ck_assert_uint_lt(*limit_ms, HANG_MS / 2);
        result = post(call);
    } while (result.outcome.failure == HTTP_PROXY);
    ck_assert(result.outcome.failure == HTTP_CONNECT || (_i && result.outcome.failure == HTTP_TIMEOUT));
    ck_assert_double_ge(result.outcome.total_ms, *limit_ms * 0.9);
    kill(tiny.pid, SIGSTOP);
    ck_assert_int_eq(waitpid(tiny.pid, nullptr, WUNTRACED), tiny.pid);
    CHECK_FAILURE(post(call), HTTP_PROXY);
    tinyproxy_stop(&tiny);
    stop_proxied();
}
END_TEST

START_TEST(closing_ends_a_tunnel_that_is_being_opened) {
    start_proxied(nullptr);
    proxy_set("127.0.0.1", server.port, "", false);
    server.script.answer = nullptr;
    struct result result = {0};
    struct http_call call = usual;
    call.url = "http://127.0.0.2:81/";
    http_client_send(client, &call, on_done, &result);
    loop_turn_until(&loop, &server.requests, 1, HANG_MS, "CONNECT");
    stop_proxied();
    CHECK_FAILURE(result, HTTP_CANCELLED);
}
END_TEST

void proxy_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "proxy", 60);
    tcase_add_test(tcase, a_tunnel_leads_to_a_checked_address_and_is_kept);
    tcase_add_test(tcase, tls_in_a_tunnel_is_verified_against_the_name);
    tcase_add_loop_test(tcase, the_egress_check_comes_before_the_proxy, 0, 2);
    tcase_add_test(tcase, a_proxy_that_resolves_gets_the_name);
    tcase_add_test(tcase, only_the_bypass_list_goes_around_a_dead_proxy);
    tcase_add_test(tcase, refusals_of_tinyproxy_are_told_apart);
    add_long_loop_test(tcase, each_answer_to_connect_has_its_culprit, 0,
                       (int)(sizeof proxy_answers / sizeof *proxy_answers));
    tcase_add_loop_test(tcase, a_silent_destination_is_told_from_a_silent_proxy, 0, 2);
    tcase_add_test(tcase, closing_ends_a_tunnel_that_is_being_opened);
}
