// The forms of --proxy and --proxy-bypass, and the routes that follow.
#include "common/http/http_proxy.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <arpa/inet.h>
#include <string.h>

static struct http_proxy proxy;
static struct error error;

static bool init(const char *url, const char *bypass, bool resolves) {
    return http_proxy_init(&proxy, url, &(struct config_list){&bypass, 1}, resolves, &error);
}

START_TEST(proxy_urls_are_read_or_refused) {
    static const char *const good[][3] = {
        {"http://proxy.test:3128", "http://proxy.test:3128", ""},
        {" HTTP://Proxy.Test:3128/\r\n", "http://proxy.test:3128", ""},
        {"proxy:3128", "http://proxy:3128", ""},
        {"http://proxy", "http://proxy:80", ""},
        {"http://[::1]:8080", "http://[::1]:8080", ""},
        {"http://a:b@proxy:1", "http://proxy:1", "YTpi"},
        {"http://a@proxy:1", "http://proxy:1", "YTo="},
        {"a:%40%2f@proxy:1", "http://proxy:1", "YTpALw=="},
        {"http://a:@/@proxy:1", "http://proxy:1", "YTpALw=="},
    };
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        ck_assert_msg(init(good[i][0], "", false) && proxy.used, "%s: %s", good[i][0], error.text);
        ck_assert_str_eq(proxy.at.origin, good[i][1]);
        ck_assert_str_eq(proxy.login, good[i][2]);
    }
    static char long_login[2000];
    memset(long_login, 'x', sizeof long_login - 3);
    memcpy(long_login + sizeof long_login - 3, "@p", 3);
    const char *const bad[][2] = {
        {"https://a:hunter2@proxy", "only an HTTP proxy"},
        {"socks5h://proxy:1080", "only an HTTP proxy"},
        {"http://a:hunter2", "expected"},
        {"http://a:hunter2@", "expected"},
        {"http://proxy:3128/proxy.pac", "without a path"},
        {"http://proxy:99999", "expected"},
        {"http://one:1 http://two:2", "expected"},
        {"http://a:hunter2%@proxy", "%25"},
        {"http://a:hunter2%4@proxy", "%25"},
        {long_login, "1024 bytes"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        ck_assert_msg(!init(bad[i][0], "", false), "%.60s", bad[i][0]);
        ck_assert_msg(strstr(error.text, "--proxy: ") && strstr(error.text, bad[i][1]) &&
                          !strstr(error.text, "hunter2"),
                      "%s", error.text);
    }
    ck_assert(init(nullptr, "", false) && !proxy.used);
    ck_assert(init(" ", "*", false) && !proxy.used);
    ck_assert(!init(nullptr, "", true));
    ck_assert(!init("", "example.com", false));
}
END_TEST

// The host has one or two addresses.
static bool carries(const char *url, const char *first, const char *second) {
    struct http_target target;
    struct resolver_answer answer = {0};
    ck_assert(http_target_parse(url, true, &target, nullptr));
    for (const char *const *text = (const char *const[]){first, second, nullptr}; *text; text++) {
        union resolver_address *address = &answer.addresses[answer.count++];
        bool v6 = strchr(*text, ':') != nullptr;
        address->any.sa_family = v6 ? AF_INET6 : AF_INET;
        inet_pton(address->any.sa_family, *text, v6 ? (void *)&address->v6.sin6_addr : &address->v4.sin_addr);
    }
    return http_proxy_carries(&proxy, &target, &answer);
}

START_TEST(the_bypass_list_takes_domains_and_ranges) {
    ck_assert(init("proxy:1", "Example.com, .corp.test,*.lan 10.1.0.0/16,,[fd00::1]\n", false));
    ck_assert(!carries("https://example.com/", "192.0.2.1", nullptr));
    ck_assert(!carries("https://a.b.EXAMPLE.com:8443/", "192.0.2.1", nullptr));
    ck_assert(!carries("https://corp.test/", "192.0.2.1", nullptr));
    ck_assert(!carries("https://search.lan/", "192.0.2.1", nullptr));
    ck_assert(!carries("https://10.1.2.3/", "10.1.2.3", nullptr));
    ck_assert(!carries("https://other.test/", "10.1.2.3", "fd00::1"));
    ck_assert(carries("https://other.test/", "10.1.2.3", "192.0.2.1"));
    ck_assert(carries("https://other.test/", nullptr, nullptr));
    ck_assert(carries("https://badexample.com/", "192.0.2.1", nullptr));
    ck_assert(carries("https://example.com.other.test/", "192.0.2.1", nullptr));
    ck_assert(init("proxy:1", "*", false) && !carries("https://other.test/", "192.0.2.1", nullptr));
    static const char *const bad[] = {
        "example.com:443", "http://example.com", "10.1.2.3/8", "10.1.*", "a*.test", ".", "[]", "me:hunter2@proxy"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        ck_assert_msg(!init("proxy:1", bad[i], false), "%s", bad[i]);
        ck_assert_msg(strstr(error.text, "--proxy-bypass: ") && !strstr(error.text, "hunter2"), "%s", error.text);
    }
    char many[2 * HTTP_PROXY_BYPASS_MOST + 2] = "";
    for (size_t i = 0; i < sizeof many - 1; i++) {
        many[i] = i % 2 ? ',' : 'a';
    }
    ck_assert(init("proxy:1", many + 2, false));
    ck_assert(!init("proxy:1", many, false));
}
END_TEST

START_TEST(a_resolving_proxy_takes_only_foreign_names) {
    static const char *const ours[] = {"http://10.0.0.1/", "http://localhost/", "http://a.localhost/", "http://a.lan/"};
    struct http_target target;
    ck_assert(init("proxy:1", "lan", true));
    for (size_t i = 0; i < sizeof ours / sizeof *ours; i++) {
        ck_assert(http_target_parse(ours[i], true, &target, nullptr) && !http_proxy_takes_name(&proxy, &target));
    }
    ck_assert(http_target_parse("http://far.test/", true, &target, nullptr) && http_proxy_takes_name(&proxy, &target));
    ck_assert(init("proxy:1", "", false) && !http_proxy_takes_name(&proxy, &target));
}
END_TEST

void http_proxy_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "http_proxy", 10);
    tcase_add_test(tcase, proxy_urls_are_read_or_refused);
    tcase_add_test(tcase, the_bypass_list_takes_domains_and_ranges);
    tcase_add_test(tcase, a_resolving_proxy_takes_only_foreign_names);
}
