// The resolver against a name server that does everything wrong.
#include "common/base/clock.h"
#include "common/db/db_target.h"
#include "common/net/resolver.h"
#include "common/net/search_list.h"
#include "tests/support/dns_server.h"
#include "tests/support/fixture.h"
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uv_loop_t loop;
static struct resolver *resolver;
static struct dns_server *server;

struct looked_up {
    int calls;
    size_t count;
    char first[64], error[500];
};

static void setup(void) {
    server = dns_server_start();
    ck_assert(resolver_set_servers(dns_server_address(server), nullptr));
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    resolver = resolver_get(&loop);
}

static void teardown(void) {
    resolver_release(resolver);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    dns_server_stop(server);
    ck_assert(resolver_set_servers(nullptr, nullptr));
}

static void on_looked_up(void *arg, const struct resolver_answer *answer, const struct error *error) {
    struct looked_up *result = arg;
    ck_assert((!answer) != (!error));
    result->calls++;
    result->count = answer ? answer->count : 0;
    snprintf(result->error, sizeof result->error, "%s", error ? error->text : "");
    if (answer) {
        const union resolver_address *first = &answer->addresses[0];
        bool v6 = first->any.sa_family == AF_INET6;
        inet_ntop(first->any.sa_family, v6 ? (const void *)&first->v6.sin6_addr : &first->v4.sin_addr, result->first,
                  sizeof result->first);
    }
}

static struct looked_up look_up(const char *host) {
    struct looked_up result = {0};
    resolver_lookup(resolver, host, false, on_looked_up, &result);
    ck_assert_int_eq(result.calls, 0); // never from inside
    while (result.calls == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    ck_assert_int_eq(result.calls, 1);
    return result;
}

static const struct {
    enum dns_action action;
    const char *addresses;
    size_t count;
    const char *first, *error; // the beginning of it
} answers[] = {
    {DNS_ANSWER, "192.0.2.1", 1, "192.0.2.1", ""},
    {DNS_ANSWER, "2001:db8::1 192.0.2.1 2001:db8::2", 3, "192.0.2.1", ""},
    {DNS_ANSWER, "2001:db8::1", 1, "2001:db8::1", ""},
    {DNS_TRUNCATED, "192.0.2.7", 1, "192.0.2.7", ""},
    {DNS_SPOOFED, "192.0.2.8", 1, "192.0.2.8", ""},
    {DNS_NO_AAAA, "192.0.2.9", 1, "192.0.2.9", ""},
    {DNS_NODATA, nullptr, 0, "", "dns nodata: name.example: the name has no address"},
    {DNS_NXDOMAIN, nullptr, 0, "", "dns nxdomain: name.example: there is no such name"},
    {DNS_SERVFAIL, nullptr, 0, "", "dns servfail: name.example: "},
    {DNS_REFUSED, nullptr, 0, "", "dns refused: name.example: "},
    {DNS_MALFORMED, nullptr, 0, "", "dns malformed: name.example: "},
    {DNS_SILENT, nullptr, 0, "", "dns timeout: name.example: "},
    {DNS_GARBAGE, nullptr, 0, "", "dns "}, // a timeout; with c-ares of Debian 13, malformed
};

START_TEST(each_answer_and_fault) {
    dns_server_set(server, "name.example", answers[_i].action, answers[_i].addresses, 60);
    struct looked_up result = look_up("name.example");
    ck_assert_str_eq(result.first, answers[_i].first);
    ck_assert_uint_eq(result.count, answers[_i].count);
    ck_assert_msg(strncmp(result.error, answers[_i].error, strlen(answers[_i].error)) == 0, "%s", result.error);
    ck_assert_int_eq(result.count > 0, result.error[0] == '\0');
    struct resolver_answer known;
    ck_assert_int_eq(resolver_peek(resolver, "name.example", &known), result.count > 0);
    ck_assert_uint_eq(resolver_wait_ms(resolver, "name.example"), 0);
    int asked = dns_server_count(server, "name.example");
    look_up("name.example"); // known, be it a fault
    ck_assert_int_eq(dns_server_count(server, "name.example"), asked);
}
END_TEST

START_TEST(a_closed_port_is_unreachable) {
    resolver_release(resolver);
    ck_assert(resolver_set_servers("127.0.0.1:1", nullptr));
    uv_run(&loop, UV_RUN_DEFAULT);
    resolver = resolver_get(&loop);
    struct looked_up result = look_up("name.example");
    ck_assert_str_eq(result.error, "dns unreachable: name.example: no name server can be reached");
}
END_TEST

START_TEST(many_addresses_are_bounded) {
    char addresses[1000] = "2001:db8::1";
    for (int i = 0; i < 60; i++) {
        snprintf(addresses + strlen(addresses), sizeof addresses - strlen(addresses), " 192.0.2.%d", i);
    }
    dns_server_set(server, "many.example", DNS_ANSWER, addresses, 60);
    ck_assert_uint_le(look_up("many.example").count, RESOLVER_MAX_ADDRESSES);
}
END_TEST

START_TEST(what_needs_no_name_server_asks_none) {
    static const char *const known[] = {"127.0.0.1", "::1", "::ffff:192.0.2.1", "localhost", "a.LocalHost"};
    dns_server_set(server, "*", DNS_ANSWER, "192.0.2.66", 60);
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        struct resolver_answer answer;
        ck_assert(resolver_peek(resolver, known[i], &answer));
        struct looked_up found = look_up(known[i]);
        ck_assert_str_eq(found.error, "");
    }
    static const char *const bad[] = {"", "a b", "a/b", "a:b", "%31", "no-such.invalid"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct looked_up found = look_up(bad[i]);
        ck_assert_str_ne(found.error, "");
    }
    char longest[300] = "";
    memset(longest, 'a', 255);
    struct looked_up found = look_up(longest);
    ck_assert_str_ne(found.error, "");
    ck_assert_int_eq(dns_server_count(server, "*"), 0);
}
END_TEST

START_TEST(one_look_up_serves_all_who_wait) {
    struct looked_up results[100] = {0};
    dns_server_set(server, "name.example", DNS_ANSWER, "192.0.2.1", 60);
    struct resolver_wait *second = nullptr;
    for (int i = 0; i < 100; i++) {
        struct resolver_wait *wait = resolver_lookup(resolver, "name.example", false, on_looked_up, &results[i]);
        second = i == 1 ? wait : second;
    }
    resolver_cancel(second);
    while (results[99].calls == 0) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    for (int i = 0; i < 100; i++) {
        ck_assert_int_eq(results[i].calls, i == 1 ? 0 : 1);
    }
    ck_assert_int_eq(dns_server_count(server, "name.example"), 1);
}
END_TEST

// 2,000 silent names, and one that answers: it waits for none of them.
START_TEST(silent_names_hold_up_no_other) {
    struct looked_up silent = {0};
    dns_server_set(server, "*.silent.example", DNS_SILENT, nullptr, 0);
    dns_server_set(server, "name.example", DNS_ANSWER, "192.0.2.1", 60);
    struct resolver_wait *waits[2000];
    for (int i = 0; i < 2000; i++) {
        char host[64];
        snprintf(host, sizeof host, "n%d.silent.example", i);
        waits[i] = resolver_lookup(resolver, host, false, on_looked_up, &silent);
    }
    struct looked_up found = look_up("name.example");
    ck_assert_str_eq(found.first, "192.0.2.1");
    ck_assert_int_eq(silent.calls, 0); // none of them is over
    for (int i = 0; i < 2000; i++) {
        resolver_cancel(waits[i]);
    }
}
END_TEST

START_TEST(one_who_waits_for_a_silent_name_may_cancel_while_another_answers) {
    struct looked_up silent = {0};
    dns_server_set(server, "silent.example", DNS_SILENT, nullptr, 0);
    dns_server_set(server, "name.example", DNS_ANSWER, "192.0.2.1", 60);
    struct resolver_wait *wait = resolver_lookup(resolver, "silent.example", false, on_looked_up, &silent);
    ck_assert_uint_gt(resolver_wait_ms(resolver, "silent.example"), 0);
    look_up("name.example");
    resolver_cancel(wait);
    ck_assert_int_eq(silent.calls, 0);
}
END_TEST

// Makes a file from a template for mkstemp.
static void file_write(char *path, const char *text) {
    int fd = mkstemp(path);
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
}

START_TEST(the_first_source_with_an_address_decides_for_both_families) {
    static const char *const cases[][2] = {
        {"four.test", "127.0.2.1"}, {"six.test", "::1"},      {"billing", "2001:db8::1"}, {"shop", "127.0.2.2"},
        {"bare", "127.0.2.3"},      {"failing", "127.0.2.4"}, {"refused", "127.0.2.5"},   {"lost", ""}};
    char path[] = "/tmp/rowbell-hosts-XXXXXX";
    file_write(path, "127.0.2.1 four.test\n::1 six.test\n");
    resolver_release(resolver);
    setenv("CARES_HOSTS", path, 1);
    setenv("LOCALDOMAIN", "none.test first.test second.test", 1);
    setenv("RES_OPTIONS", "ndots:1", 1);
    resolver = resolver_get(&loop);
    dns_server_set(server, "*", DNS_ANSWER, "127.0.0.66 2001:db8::66", 60);
    dns_server_set(server, "*.none.test", DNS_NXDOMAIN, nullptr, 60);
    dns_server_set(server, "billing.first.test", DNS_ANSWER, "2001:db8::1", 60);
    dns_server_set(server, "shop.first.test", DNS_ANSWER, "127.0.2.2", 60);
    dns_server_set(server, "bare.first.test", DNS_NODATA, nullptr, 60);
    dns_server_set(server, "bare.second.test", DNS_ANSWER, "127.0.2.3", 60);
    dns_server_set(server, "failing.first.test", DNS_SERVFAIL, nullptr, 60);
    dns_server_set(server, "failing.second.test", DNS_ANSWER, "127.0.2.4", 60);
    dns_server_set(server, "refused.first.test", DNS_REFUSED, nullptr, 60);
    dns_server_set(server, "refused.second.test", DNS_ANSWER, "127.0.2.5", 60);
    dns_server_set(server, "lost.first.test", DNS_SERVFAIL, nullptr, 60);
    dns_server_set(server, "lost.second.test", DNS_NXDOMAIN, nullptr, 60);
    dns_server_set(server, "lost", DNS_NXDOMAIN, nullptr, 60);
    struct looked_up result = look_up(cases[_i][0]);
    while (strstr(result.error, "dns timeout")) { // the machine has stalled
        result = look_up(cases[_i][0]);
    }
    unlink(path);
    ck_assert_str_eq(result.first, cases[_i][1]);
    ck_assert_msg(*result.first || strstr(result.error, "dns servfail"), "%s", result.error);
    ck_assert_uint_le(result.count, 1);
    ck_assert_int_eq(dns_server_count(server, "*"), 0);
}
END_TEST

START_TEST(the_search_list_follows_resolv_conf) {
    static const char *const cases[][3] = {
        {"domain old\nsearch a.test\tb.test. # note\n", "db", "db.a.test. db.b.test. db. "},
        {"search a\n;search b\n", "db.eu", "db.eu. db.eu.a. "},
        {"search a\noptions rotate ndots:5", "db.eu", "db.eu.a. db.eu. "},
        {"search a\noptions ndots:5\n", "db.", "db. "},
        {"search a\ndomain b\noptions ndots:0\n", "db", "db. db.b. "},
    };
    char path[] = "/tmp/rowbell-resolv-XXXXXX", name[SEARCH_NAME_BYTES], names[1000] = "";
    struct search_list list;
    unsetenv("LOCALDOMAIN");
    unsetenv("RES_OPTIONS");
    file_write(path, cases[_i][0]);
    search_list_read(&list, path);
    unlink(path);
    for (size_t turn = 0; search_list_name(&list, cases[_i][1], turn, name); turn++) {
        snprintf(names + strlen(names), sizeof names - strlen(names), "%s ", name);
    }
    ck_assert_str_eq(names, cases[_i][2]);
}
END_TEST

// Nothing is connected to: each round is told that its first address was silent.
START_TEST(a_silent_address_of_the_database_comes_last) {
    struct resolver_answer answer = {.count = 2};
    uv_ip4_addr("127.0.2.1", 0, &answer.addresses[0].v4);
    uv_ip4_addr("127.0.2.2", 0, &answer.addresses[1].v4);
    struct db_target *target = db_target_new("postgres://db.test:1/app", DB_TARGET_PROCESS);
    for (int round = 0; round < 3; round++) {
        db_target_begin(target);
        ck_assert_int_eq(db_target_next(target), DB_TARGET_LOOK_UP);
        db_target_found(target, &answer);
        ck_assert_int_eq(db_target_next(target), DB_TARGET_TRY);
        db_target_silent(target, 1);
        ck_assert_ptr_nonnull(strstr(db_target_error(target)->text, round == 1 ? "127.0.2.2" : "127.0.2.1"));
    }
    db_target_free(target);
}
END_TEST

START_TEST(servers_are_read) {
    static const char *const good[] = {"192.0.2.53", "192.0.2.53:5353,192.0.2.54", "[2001:db8::53]:53", ""};
    static const char *const bad[] = {"name.example", "192.0.2.53:x"};
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        ck_assert_msg(resolver_set_servers(good[i], nullptr), "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct error error;
        ck_assert_msg(!resolver_set_servers(bad[i], &error), "%s", bad[i]);
        ck_assert_int_eq(error.code, ERROR_USAGE);
    }
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "resolver", 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, each_answer_and_fault, 0, (int)(sizeof answers / sizeof *answers));
    tcase_add_test(tcase, a_closed_port_is_unreachable);
    tcase_add_test(tcase, many_addresses_are_bounded);
    tcase_add_test(tcase, what_needs_no_name_server_asks_none);
    tcase_add_test(tcase, one_look_up_serves_all_who_wait);
    tcase_add_test(tcase, silent_names_hold_up_no_other);
    tcase_add_test(tcase, one_who_waits_for_a_silent_name_may_cancel_while_another_answers);
    tcase_add_loop_test(tcase, the_first_source_with_an_address_decides_for_both_families, 0, 8);
    tcase_add_loop_test(tcase, the_search_list_follows_resolv_conf, 0, 5);
    tcase_add_test(tcase, a_silent_address_of_the_database_comes_last);
    tcase_add_test(tcase, servers_are_read);
}

int main(void) {
    return suite_main("resolver", add_tests);
}
