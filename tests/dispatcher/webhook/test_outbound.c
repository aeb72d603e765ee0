// Every kind of outgoing request (webhooks, engines, key sets, callouts, commands) through a real proxy, and with a
// private authority as the only one.
#include "tests/dispatcher/world.h"
#include "tests/support/dns_server.h"
#include "tests/support/gateway.h"
#include "tests/support/search_fake.h"
#include "tests/support/support.h"
#include "tests/support/tinyproxy.h"
#include "tests/support/tls_server.h"
#include <openssl/pem.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>

static const char *out, *err;

[[gnu::format(printf, 1, 2)]]
static const char *text(const char *format, ...) {
    char *made = nullptr;
    va_list arguments;
    va_start(arguments, format);
    ck_assert_int_ge(vasprintf(&made, format, arguments), 0);
    va_end(arguments);
    return support_keep(made);
}

static int port_of(const char *url) {
    return atoi(strrchr(url, ':') + 1);
}

static void expect_run(const char *program, const char *const *arguments, int status, const char *part) {
    int actual = program_run(program, arguments, &out, &err);
    ck_assert_msg(actual == status && (strstr(out, part) || strstr(err, part)) && !strstr(err, "hunter"),
                  "status %d, looking for '%s':\n%.1000s%.1000s", actual, part, out, err);
}

static int add_index(PGconn *conn, const char *url) {
    sql_run(conn, text("select rowbell.add_index('search', '{posts.*}', null, '{\"target\": \"opensearch\", "
                       "\"allow_http\": true, \"url\": \"%s\"}')",
                       url));
    return (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'search'");
}

// ---- the proxy

START_TEST(an_outage_of_the_proxy_costs_no_attempt) { // G4
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    struct search_fake *engine = search_fake_start(FAKE_BULK, nullptr);
    webhook(conn, "w", receiver, ", \"retry\": [100]");
    add_index(conn, search_fake_url(engine));
    sql_run(conn, "insert into posts select generate_series(1, 5)");
    expect_run("rowbell-relay", WITH("--once"), 0, "");
    int port = support_port();
    setenv("ROWBELL_PROXY", text("http://me:hunter2@127.0.0.1:%d", port), 1);
    expect_run("rowbell-dispatcher", WITH("--once", "--allow-egress", "127.0.0.1"), 0, "Connection refused");

    struct tinyproxy tiny = tinyproxy_start(port, "BasicAuth me another");
    struct daemon *daemon = start(plain);
    daemon_wait_log(daemon, "refused the login", WAIT_MS);
    tinyproxy_stop(&tiny);
    ck_assert_int_eq(receiver_connections(receiver), 0);

    tiny = tinyproxy_start(port, "BasicAuth me hunter2");
    receiver_wait(receiver, 5, WAIT_MS);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    daemon_wait_log(daemon, "proxy_working", WAIT_MS);
    ck_assert_int_eq(search_fake_count(engine, "posts"), 5);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class <> 'delivered' or attempt > 1"),
                     0);
    ck_assert_int_eq(sql_int(conn, "select count(last_failure_at) from rowbell.subscription_state"), 0);
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(receiver_url(receiver))),
                     receiver_connections(receiver));
    int tunnels = tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(search_fake_url(engine)));
    ck_assert_int_gt(tunnels, 0);
    stop(daemon);
    ck_assert_ptr_null(strstr(daemon->log, "hunter"));
    search_fake_refuse(engine, "_mget", 401);
    expect_run("rowbell", WITH("index", "verify", "search", "--allow-egress", "127.0.0.1"), 1, "answered 401");
    ck_assert_int_gt(tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(search_fake_url(engine))), tunnels);
    tinyproxy_stop(&tiny);
}
END_TEST

// A receiver stands in for the proxy, and refuses CONNECT.
START_TEST(a_failing_proxy_is_asked_at_intervals) {
    PGconn *conn = fresh();
    struct receiver *proxy = receiver_start();
    receiver_answer(proxy, 407, nullptr, 0);
    queue(conn, webhook(conn, "w", receiver_start(), ""), 1);
    struct daemon *daemon = start(WITH("--allow-egress", "127.0.0.1", "--proxy", receiver_url(proxy)));
    int third = 0;
    for (int asked = 1; asked < 3;) { // a probe asks for a tunnel to the proxy itself
        receiver_wait(proxy, ++third + 1, WAIT_MS);
        asked += strcmp(receiver_get(proxy, third).path, receiver_get(proxy, 0).path) == 0;
    }
    ck_assert_uint_ge(receiver_get(proxy, third).at_ms - receiver_get(proxy, 0).at_ms, 1900);
    daemon_wait_log(daemon, "the proxy refuses the login", WAIT_MS);
    stop(daemon);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts"), 0);
}
END_TEST

// Its proxy is down, or its name server is silent. One customer's name server stays silent.
START_TEST(a_dispatcher_without_a_way_out_stands_aside) { // G9
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    struct dns_server *good = dns_server_start(), *bad = dns_server_start();
    dns_server_set(good, "hook.test", DNS_ANSWER, "127.0.0.1", 300);
    dns_server_set(bad, "*", DNS_SILENT, nullptr, 0);
    dns_server_set(bad, "dead.test", DNS_SILENT, nullptr, 0);
    const char *retries = ", \"retry\": [2000, 4000, 8000, 8000, 8000, 8000, 8000, 8000, 8000, 8000]";
    webhooks(conn, "w", 2, text("http://hook.test:%d", port_of(receiver_url(receiver))), retries);
    webhooks(conn, "dead", 1, "http://dead.test", retries);
    queue_matching(conn, "%", 1);
    int port = support_port();
    struct daemon *broken =
        start(WITH("--lanes", "webhook", "--allow-egress", "127.0.0.1", "--dns-servers",
                   dns_server_address(_i ? bad : good), "--proxy", _i ? "" : text("127.0.0.1:%d", port)));
    daemon_wait_log(broken, _i ? "way out: no name server answers" : "way out: the proxy does not answer", WAIT_MS);
    wait_shards(conn, "64", WAIT_MS); // nobody else would serve them

    start(WITH("--lanes", "webhook", "--allow-egress", "127.0.0.1", "--dns-servers", dns_server_address(good)));
    receiver_wait(receiver, 2, WAIT_MS);
    wait_shards(conn, "64", WAIT_MS);

    struct tinyproxy tiny = tinyproxy_start(port, "");
    dns_server_set(bad, "*", DNS_NXDOMAIN, nullptr, 0);
    wait_shards(conn, "32 32", WAIT_MS);
    daemon_wait_log(broken, "lane_works_again", WAIT_MS);
    stop(broken);
    tinyproxy_stop(&tiny);
    dns_server_stop(good);
    dns_server_stop(bad);
}
END_TEST

START_TEST(an_endpoint_that_the_proxy_cannot_reach_fails) {
    PGconn *conn = fresh();
    struct tinyproxy tiny = tinyproxy_start(0, "");
    webhooks(conn, "w", 1, text("http://127.0.0.1:%d", support_port()), "");
    queue_matching(conn, "w%", 1);
    expect_run("rowbell-dispatcher",
               WITH("--once", "--allow-egress", "127.0.0.1", "--proxy", text("127.0.0.1:%d", tiny.port)), 0,
               "proxy_used");
    ck_assert_str_eq(sql_text(conn, "select class || ' ' || code from rowbell.attempts where attempt = 1"),
                     "connect proxy_upstream");
    tinyproxy_stop(&tiny);
}
END_TEST

START_TEST(the_test_of_a_subscription_takes_the_proxy) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    webhook(conn, "w", receiver, "");
    struct tinyproxy tiny = tinyproxy_start(0, "");
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    setenv("ROWBELL_PROXY", text("http://127.0.0.1:%d", tiny.port), 1);
    expect_run("rowbell", WITH("subscription", "test", "w"), 0, "200");
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(receiver_url(receiver))), 1);
    tinyproxy_stop(&tiny);
    expect_run("rowbell", WITH("subscription", "test", "w"), 1, "the proxy at 127.0.0.1");
    ck_assert_int_eq(receiver_count(receiver), 1);
    expect_run("rowbell", WITH("subscription", "test", "w", "--proxy-bypass", "127.0.0.0/8"), 0, "200");
    struct dns_server *dns = dns_server_start();
    setenv("ROWBELL_DNS_SERVERS", dns_server_address(dns), 1);
    webhooks(conn, "far", 1, "https://far.test", "");
    setenv("ROWBELL_PROXY_RESOLVES", "yes", 1);
    expect_run("rowbell", WITH("subscription", "test", "far1"), 1, "far.test is left to the proxy");
    ck_assert_int_eq(dns_server_count(dns, "far.test"), 0);
    dns_server_stop(dns);
}
END_TEST

START_TEST(key_sets_and_callouts_take_the_proxy) {
    fresh();
    struct receiver *application = receiver_start();
    const char *url = receiver_url(application);
    receiver_answer(application, 403, nullptr, 0);
    struct tinyproxy tiny = tinyproxy_start(0, "");
    setenv("ROWBELL_PROXY", text("http://127.0.0.1:%d", tiny.port), 1);
    struct gateway gateway = gateway_start(WITH("--auth", "callout", "--callout-url", url));
    const char *body;
    ck_assert_int_eq(http_get(text("http://127.0.0.1:%d/events", gateway.port), &body), 403);
    ck_assert_int_eq(tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(url)), 1);
    gateway = gateway_start(WITH("--auth", "jwt", "--jwt-jwks", url));
    daemon_wait_log(gateway.daemon, "status 403", WAIT_MS);
    ck_assert_int_ge(tinyproxy_tunnels(&tiny, "127.0.0.1", port_of(url)), 2);
    tinyproxy_stop(&tiny);
}
END_TEST

START_TEST(proxy_variables_are_ignored_aloud) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    queue(conn, webhook(conn, "w", receiver, ""), 1);
    const char *dead = text("http://me:hunter2@127.0.0.1:%d", support_port());
    setenv("HTTPS_PROXY", dead, 1);
    setenv("http_proxy", dead, 1);
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    expect_run("rowbell-dispatcher", WITH("--once"), 0, "proxy_variable_ignored");
    ck_assert_int_eq(receiver_count(receiver), 1);
    expect_run("rowbell", WITH("subscription", "test", "w"), 0, "HTTPS_PROXY is ignored");
    struct gateway gateway = gateway_start(WITH("--auth", "callout", "--callout-url", receiver_url(receiver)));
    daemon_wait_log(gateway.daemon, "variable=HTTPS_PROXY", WAIT_MS);
    expect_run("rowbell-dispatcher", WITH("--once", "--proxy-bypass", "*"), 0, "");
    ck_assert_ptr_null(strstr(err, "proxy_variable_ignored"));
}
END_TEST

START_TEST(bad_outbound_settings_stop_the_start) {
    fresh();
    expect_run("rowbell-dispatcher", WITH("--check", "--proxy", "socks5://a:hunter2@p:1"), 2, "only an HTTP proxy");
    expect_run("rowbell-gateway", WITH("--check", "--auth", "none", "--proxy-resolves"), 2, "needs --proxy");
    expect_run("rowbell-dispatcher", WITH("--check", "--ca-only"), 2, "needs --ca-file");
    expect_run("rowbell-gateway", WITH("--check", "--auth", "none", "--auth-ca-only"), 2, "needs --auth-ca");
    expect_run("rowbell", WITH("subscription", "test", "w", "--ca-only"), 2, "needs --ca-file");
}
END_TEST

// ---- a private authority

// Gives this process and its children an empty folder of the system's authorities. The machine's own is not touched.
static void own_system_authorities(void) {
    if (unshare(CLONE_NEWNS) != 0 || mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
        mount("none", "/etc/ssl/certs", "tmpfs", 0, nullptr) != 0) {
        fixture_skip("needs a mount namespace");
    }
}

static void system_trusts(const char *ca_file) {
    FILE *file = fopen(ca_file, "r");
    ck_assert_ptr_nonnull(file);
    X509 *certificate = PEM_read_X509(file, nullptr, nullptr, nullptr);
    fclose(file);
    const char *names[] = {"ca-certificates.crt", text("%08lx.0", X509_subject_name_hash(certificate))};
    for (size_t i = 0; i < 2; i++) {
        file = fopen(text("/etc/ssl/certs/%s", names[i]), "w");
        ck_assert(file && PEM_write_X509(file, certificate) == 1);
        fclose(file);
    }
    X509_free(certificate);
}

// Without a hashed directory, as on Red Hat. tests/release/archive tries each usual path and each client.
START_TEST(the_file_of_the_system_counts_beside_a_private_one) {
    static struct tls_server public, private;
    tls_server_start(&public, "IP:127.0.0.1");
    tls_server_start(&private, "DNS:localhost");
    webhooks(fresh(), "public", 1, text("https://127.0.0.1:%d", public.port), "");
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    setenv("SSL_CERT_FILE", public.ca_file, 1);
    expect_run("rowbell", WITH("subscription", "test", "public1", "--ca-file", private.ca_file), 0, "verified");
    setenv("SSL_CERT_FILE", "/no/such/file", 1);
    expect_run("rowbell", WITH("subscription", "test", "public1"), 1, "SSL_CERT_FILE names no readable file");
    tls_server_stop(&public);
    tls_server_stop(&private);
}
END_TEST

START_TEST(the_test_of_a_subscription_reads_the_variables_of_authorities) {
    static struct tls_server server;
    tls_server_start(&server, "IP:127.0.0.1");
    webhooks(fresh(), "w", 1, text("https://127.0.0.1:%d", server.port), "");
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    setenv("ROWBELL_CA_ONLY", "yes", 1);
    expect_run("rowbell", WITH("subscription", "test", "w1"), 2, "needs --ca-file");
    setenv("ROWBELL_CA_FILE", server.ca_file, 1);
    expect_run("rowbell", WITH("subscription", "test", "w1"), 0, "verified against --ca-file in");
    setenv("ROWBELL_CA_FILE", "/no/such/file", 1);
    expect_run("rowbell", WITH("subscription", "test", "w1"), 2, "ROWBELL_CA_FILE: ");
    expect_run("rowbell", WITH("subscription", "test", "w1", "--ca-file", server.ca_file), 0, "verified");
    tls_server_stop(&server);
}
END_TEST

// _i: only the private authority is trusted.
START_TEST(a_private_authority_can_be_the_only_one) {
    own_system_authorities();
    PGconn *conn = fresh();
    static struct tls_server public, private;
    tls_server_start(&public, "IP:127.0.0.1");
    tls_server_start(&private, "DNS:localhost");
    system_trusts(public.ca_file);
    const char *public_url = text("https://127.0.0.1:%d", public.port);
    webhooks(conn, "public", 1, public_url, "");
    webhooks(conn, "private", 1, text("https://localhost:%d", private.port), "");
    queue_matching(conn, "p%1", 1);
    setenv("ROWBELL_ALLOW_EGRESS", "127.0.0.1", 1);
    const char *only = _i ? "--ca-only" : nullptr;
    expect_run("rowbell-dispatcher", WITH("--once", "--ca-file", private.ca_file, only), 0, "");
    ck_assert_str_eq(sql_text(conn, "select string_agg(class, ' ' order by subscription_id) from rowbell.attempts "
                                    "where attempt = 1"),
                     _i ? "tls delivered" : "delivered delivered");
    expect_run("rowbell", WITH("subscription", "test", "public1", "--ca-file", private.ca_file, only), _i, "tls");

    int index = add_index(conn, public_url);
    queue(conn, index, 1);
    // The server is no engine and leaves its requests unanswered, so --once could retry them for minutes.
    struct daemon *indexer =
        daemon_start("rowbell-dispatcher", WITH("--lanes", "index", "--ca-file", private.ca_file, only));
    sql_wait(conn, HANG_MS, text("select count(*) from rowbell.attempts where subscription_id = %d", index));
    daemon_signal(indexer, SIGKILL);
    daemon_wait_exit(indexer, HANG_MS);
    ck_assert_str_eq(
        sql_text(
            conn,
            text(
                "select count(*) filter (where code = 'certificate_untrusted') > 0 from rowbell.attempts where subscription_id = %d",
                index)),
        _i ? "t" : "f");

    // The server's answer is neither a grant nor a key set, so there is always an error to look at.
    only = _i ? "--auth-ca-only" : nullptr;
    const char *body;
    struct gateway gateway =
        gateway_start(WITH("--auth", "callout", "--callout-url", public_url, "--auth-ca", private.ca_file, only));
    http_get(text("http://127.0.0.1:%d/events", gateway.port), &body);
    daemon_wait_log(gateway.daemon, "callout_failed", WAIT_MS);
    ck_assert_int_eq(strstr(gateway.daemon->log, "certificate") != nullptr, _i);
    gateway_kill(&gateway);
    gateway = gateway_start(WITH("--auth", "jwt", "--jwt-jwks", public_url, "--auth-ca", private.ca_file, only));
    daemon_wait_log(gateway.daemon, "jwks_unavailable", WAIT_MS);
    ck_assert_int_eq(strstr(gateway.daemon->log, "certificate") != nullptr, _i);
    gateway_kill(&gateway);
    tls_server_stop(&public);
    tls_server_stop(&private);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "outbound", 120);
    add_long_test(tcase, an_outage_of_the_proxy_costs_no_attempt);
    add_long_test(tcase, a_failing_proxy_is_asked_at_intervals);
    add_long_loop_test(tcase, a_dispatcher_without_a_way_out_stands_aside, 0, 2);
    add_long_test(tcase, an_endpoint_that_the_proxy_cannot_reach_fails);
    tcase_add_test(tcase, the_test_of_a_subscription_takes_the_proxy);
    add_long_test(tcase, key_sets_and_callouts_take_the_proxy);
    add_long_test(tcase, proxy_variables_are_ignored_aloud);
    add_long_test(tcase, bad_outbound_settings_stop_the_start);
    add_long_loop_test(tcase, a_private_authority_can_be_the_only_one, 0, 2);
    add_long_test(tcase, the_test_of_a_subscription_reads_the_variables_of_authorities);
    add_long_test(tcase, the_file_of_the_system_counts_beside_a_private_one);
}

int main(void) {
    return suite_main("outbound", add_tests);
}
