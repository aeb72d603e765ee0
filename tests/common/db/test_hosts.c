// Lists of hosts and the parameters of a URL, for processes (_i = 0) and for commands (_i = 1).
#include "common/base/clock.h"
#include "common/db/db_blocking.h"
#include "common/db/db_target.h"
#include "common/net/resolver.h"
#include "tests/common/db/world.h"
#include "tests/support/cluster.h"
#include "tests/support/dns_server.h"
#include "tests/support/pgbouncer.h"
#include "tests/support/support.h"
#include <arpa/inet.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum : int { PROCESS, COMMAND };

static PGconn *pg;
static int listener; // the newest of silent_at

// A listener that never accepts. The kernel completes the connection, and then nothing answers.
static int silent_at(const char *address, int port) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    socklen_t size = sizeof at;
    inet_pton(AF_INET, address, &at.sin_addr);
    int fd = listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(bind(fd, (struct sockaddr *)&at, size) == 0 && listen(fd, 16) == 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&at, &size), 0);
    return ntohs(at.sin_port);
}

// The test's login and database, with these parameters.
[[gnu::format(printf, 1, 2)]]
static const char *url_with(const char *format, ...) {
    static char url[600];
    int length = snprintf(url, sizeof url, "user=%s password=%s dbname=%s ", PQuser(pg), PQpass(pg), PQdb(pg));
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(url + length, sizeof url - (size_t)length, format, arguments);
    va_end(arguments);
    return url;
}

// Returns the port of the server that was reached, or 0 and the error.
[[nodiscard]] static int reach(int who, const char *url, struct error *ret_error) {
    static const struct db_statement port_of_server = {"test_port", "select current_setting('port')"};
    int port = 0;
    *ret_error = (struct error){0};
    if (who == COMMAND) {
        PGconn *reached = db_blocking_connect(url, ret_error);
        port = reached ? (int)sql_int(reached, port_of_server.sql) : 0;
        PQfinish(reached);
        return port;
    }
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, url);
    options.schema_check = DB_CHECK_NOTHING;
    probe.conn = db_conn_new(&loop, &options);
    while (probe.ups + probe.downs == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    *ret_error = probe.down;
    port = probe.ups ? atoi(ask_text(&probe, &port_of_server, nullptr)) : 0;
    probe_close(&probe);
    return port;
}

static void expect_server(int who, const char *url, int port) {
    struct error error;
    int reached = reach(who, url, &error);
    ck_assert_msg(reached == port, "reached port %d, not %d: %s", reached, port, error.text);
}

static void expect_error(int who, const char *url, enum error_code code, const char *text) {
    struct error error;
    ck_assert_int_eq(reach(who, url, &error), 0);
    ck_assert_msg(error.code == code && strstr(error.text, text) && !strstr(error.text, "ter2"), "code %d: %s",
                  (int)error.code, error.text);
}

START_TEST(silent_and_refusing_hosts_are_passed_over) {
    pg = open_database();
    int silent = silent_at("127.0.0.1", 0), closed = support_port(), port = atoi(PQport(pg));
    expect_server(_i,
                  url_with("host=127.0.0.1,/no/such/folder,127.0.0.1,localhost port=%d,1,%d,%d connect_timeout=15",
                           silent, closed, port),
                  port);
    char ports[32];
    snprintf(ports, sizeof ports, "%d,%d", silent, port);
    setenv("PGHOSTADDR", "127.0.0.1,127.0.0.1", 1);
    setenv("PGPORT", ports, 1);
    setenv("PGCONNECT_TIMEOUT", "15", 1);
    expect_server(_i, url_with("%s", ""), port);
    unsetenv("PGHOSTADDR"); // the fixture connects once more
}
END_TEST

START_TEST(each_silent_host_has_its_own_time_and_is_named) {
    pg = open_database();
    int first = silent_at("127.0.0.1", 0), second = silent_at("127.0.0.1", 0);
    char text[200];
    snprintf(text, sizeof text,
             "no answer within 2000 ms from 127.0.0.1, port %d; no answer within 2000 ms from 127.0.0.1, port %d",
             first, second);
    uint64_t start_ms = clock_ms();
    expect_error(_i, url_with("host=127.0.0.1,127.0.0.1 port=%d,%d connect_timeout=2", first, second), ERROR_TIMEOUT,
                 text);
    ck_assert_uint_ge(clock_ms() - start_ms, 3900);
}
END_TEST

START_TEST(a_silent_address_and_an_unknown_name_are_passed_over) {
    pg = open_database();
    int port = atoi(PQport(pg));
    silent_at("127.0.0.2", port);
    struct dns_server *dns = dns_server_start();
    dns_server_set(dns, "db.test", DNS_ANSWER, "127.0.0.2 127.0.0.1", 60);
    ck_assert(resolver_set_servers(dns_server_address(dns), nullptr));
    expect_server(PROCESS, url_with("host=gone.test,db.test port=%d connect_timeout=15", port), port);
    dns_server_stop(dns);
}
END_TEST

// As under Docker, whose answers have a TTL of ten minutes.
START_TEST(a_server_that_comes_back_at_another_address_is_found) {
    pg = open_database();
    struct tcp_proxy *former = tcp_proxy_start_at("127.0.0.2", PQhost(pg), atoi(PQport(pg)));
    struct dns_server *dns = dns_server_start();
    dns_server_set(dns, "db.test", DNS_ANSWER, "127.0.0.2", 600);
    ck_assert(resolver_set_servers(dns_server_address(dns), nullptr));
    struct probe probe = {0};
    // The URL's ports stay, so each address is tried with both.
    probe_up(&probe, url_with("host=db.test,db.test port=%d,%s", tcp_proxy_port(former), PQport(pg)));
    tcp_proxy_refuse(former);
    dns_server_set(dns, "db.test", DNS_ANSWER, PQhost(pg), 600);
    turn_until(&probe.ups, 2, HANG_MS, "the session at the new address");
    probe_close(&probe);
    tcp_proxy_stop(former);
    dns_server_stop(dns);
}
END_TEST

// Accepts one login, and then only listens until the client leaves.
static void *welcome_once(void *arg) {
    static const char welcome[] = "R\0\0\0\10\0\0\0\0Z\0\0\0\5I";
    char bytes[1000];
    int fd = accept(listener, nullptr, nullptr);
    bool open = read(fd, bytes, sizeof bytes) > 0 && write(fd, welcome, sizeof welcome - 1) > 0;
    while (open) {
        open = read(fd, bytes, sizeof bytes) > 0;
    }
    close(fd);
    return nullptr;
}

START_TEST(a_host_that_falls_silent_after_the_login_is_passed_over) {
    pg = open_database();
    int first = silent_at("127.0.0.1", 0);
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, nullptr, welcome_once, nullptr), 0);
    expect_server(PROCESS,
                  url_with("host=127.0.0.1,127.0.0.1 port=%d,%s sslmode=disable connect_timeout=0", first, PQport(pg)),
                  atoi(PQport(pg)));
    pthread_join(thread, nullptr);
}
END_TEST

// The second connection of the test for a pooler must not wait for the silent host again.
START_TEST(a_session_pooler_is_reached_behind_a_silent_host) {
    pg = open_database();
    const char *pooler = strrchr(pgbouncer_start("session", 5), ':') + 1;
    const char *url = url_with("host=127.0.0.1,127.0.0.1 port=%d,%d", silent_at("127.0.0.1", 0), atoi(pooler));
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, url);
    options.direct_url = url;
    options.session = true;
    probe.conn = db_conn_new(&loop, &options);
    turn_until(&probe.ups, 1, HANG_MS, "on_up");
    ck_assert_int_eq(probe.downs, 0);
    probe_close(&probe);
}
END_TEST

START_TEST(a_refused_login_ends_the_search) {
    char url[300];
    struct tcp_proxy *second = proxy_start(url, sizeof url);
    pg = fixture_connect();
    expect_error(_i,
                 url_with("password=hunter2 host=127.0.0.1,127.0.0.1 port=%s,%d", PQport(pg), tcp_proxy_port(second)),
                 ERROR_AUTH, "password authentication failed");
    ck_assert_int_eq(tcp_proxy_accepted(second), 0);
    tcp_proxy_stop(second);
}
END_TEST

START_TEST(target_session_attrs_chooses_among_the_hosts) {
    struct cluster *primary = cluster_new(), *standby = cluster_new();
    cluster_start_primary(primary);
    cluster_start_standby(standby, primary);
    struct cluster *const primary_first[] = {primary, standby}, *const standby_first[] = {standby, primary};
    for (int who = PROCESS; who <= COMMAND; who++) {
        expect_server(who, clusters_url(primary_first, 2, "prefer-standby"), cluster_port(standby));
        expect_server(who, clusters_url(primary_first, 1, "prefer-standby"), cluster_port(primary));
        expect_server(who, clusters_url(standby_first, 2, "read-write"), cluster_port(primary));
        expect_server(who, clusters_url(standby_first, 2, "any"), cluster_port(standby));
        expect_error(who, clusters_url(standby_first, 1, "primary"), ERROR_CONNECT, "hot standby");
    }
}
END_TEST

START_TEST(load_balance_hosts_shuffles_the_hosts) {
    if (PQlibVersion() < 160000) {
        fixture_skip("needs libpq 16");
    }
    struct db_target *target = db_target_new("host=a,b,c load_balance_hosts=random", DB_TARGET_PROCESS);
    unsigned seen = 0;
    for (int round = 0; round < 200; round++) {
        db_target_begin(target);
        ck_assert_int_eq(db_target_next(target), DB_TARGET_LOOK_UP);
        seen |= 1u << (*db_target_name(target) - 'a');
    }
    ck_assert_uint_eq(seen, 7);
    db_target_free(target);
}
END_TEST

START_TEST(a_parameter_is_obeyed_or_refused) {
    static const struct {
        const char *parameters;
        enum error_code code;
        const char *text;
    } cases[] = {
        {"gssencmode=require", ERROR_CONNECT, "GSSAPI encryption required"},
        {"gssencmode=often", ERROR_USAGE, "gssencmode"},
        {"connect_timeout=soon", ERROR_USAGE, "connect_timeout=5"},
        {"connect_timeout=99999999999", ERROR_USAGE, "connect_timeout=5"},
        {"replication=database", ERROR_USAGE, "remove the parameter replication"},
        {"port=1,2", ERROR_USAGE, "one for each host"},
        {"hostaddr=127.0.0.1,127.0.0.1", ERROR_USAGE, "one address for each host"},
        {"password='it\\'s \\\\ wrong'", ERROR_AUTH, "password authentication failed"},
    };
    pg = open_database();
    setenv("KRB5CCNAME", "/no/such/file", 1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        expect_error(_i, url_with("host=127.0.0.1 port=%s %s", PQport(pg), cases[i].parameters), cases[i].code,
                     cases[i].text);
    }
    expect_error(_i, "postgres://a@localhost:1/x", ERROR_CONNECT, "at \"localhost\" (127.0.0.1), port 1 failed");
    expect_error(_i, "postgres://a:hun@ter2@127.0.0.1:1/x", ERROR_USAGE, "malformed");
    expect_server(_i, url_with("host=127.0.0.1 port=%s connect_timeout=30s replication=off", PQport(pg)),
                  atoi(PQport(pg)));
    setenv("PGGSSENCMODE", "require", 1);
    expect_error(_i, url_with("host=127.0.0.1 port=%s", PQport(pg)), ERROR_CONNECT, "GSSAPI encryption required");
    unsetenv("PGGSSENCMODE");
}
END_TEST

void hosts_tests(Suite *suite) {
    TCase *hosts = loop_case(suite, "hosts", 60);
    add_long_loop_test(hosts, silent_and_refusing_hosts_are_passed_over, PROCESS, COMMAND + 1);
    tcase_add_loop_test(hosts, each_silent_host_has_its_own_time_and_is_named, PROCESS, COMMAND + 1);
    add_long_test(hosts, a_silent_address_and_an_unknown_name_are_passed_over);
    tcase_add_loop_test(hosts, a_refused_login_ends_the_search, PROCESS, COMMAND + 1);
    tcase_add_test(hosts, load_balance_hosts_shuffles_the_hosts);
    tcase_add_loop_test(hosts, a_parameter_is_obeyed_or_refused, PROCESS, COMMAND + 1);
    TCase *slow = with_loop(suite_long_case(suite, "hosts_long", 120));
    tcase_add_test(slow, a_server_that_comes_back_at_another_address_is_found);
    tcase_add_test(slow, a_host_that_falls_silent_after_the_login_is_passed_over);
    tcase_add_test(slow, a_session_pooler_is_reached_behind_a_silent_host);
    tcase_add_test(slow, target_session_attrs_chooses_among_the_hosts);
}
