#include "common/http/http_proxy.h"
#include "common/base/base64.h"
#include "common/base/log.h"
#include "common/base/percent.h"
#include "common/base/rotation.h"
#include "common/net/resolver.h"
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static const char blanks[] = " \t\r\n";
static const char separators[] = ", \t\r\n";

// ---- the URL

// user:password, percent-encoded.
[[nodiscard]] static bool login_read(struct http_proxy *proxy, const char *text, size_t length,
                                     struct error *ret_error) {
    struct buffer plain = {0}, encoded = {0};
    buffer_append(&plain, text, length);
    bool ok =
        (percent_decode(plain.bytes, &plain.length) ||
         error_set(ret_error, ERROR_USAGE, "write a %% in the user or the password as %%25")) &&
        (plain.length <= HTTP_PROXY_LOGIN_MOST_BYTES ||
         error_set(ret_error, ERROR_USAGE, "user and password have more than %d bytes", HTTP_PROXY_LOGIN_MOST_BYTES));
    if (ok) {
        buffer_text(&plain, memchr(text, ':', length) ? "" : ":");
        base64_encode(&encoded, plain.bytes, plain.length);
        memcpy(proxy->login, encoded.bytes, encoded.length + 1);
        explicit_bzero(encoded.bytes, encoded.length);
    }
    explicit_bzero(plain.bytes, plain.capacity);
    buffer_free(&plain);
    buffer_free(&encoded);
    return ok;
}

[[nodiscard]] static bool url_read(struct http_proxy *proxy, const char *url, struct error *ret_error) {
    size_t scheme = strspn(url, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789");
    if (strncasecmp(url, "http://", 7) == 0) {
        url += 7;
    } else if (strncmp(url + scheme, "://", 3) == 0) {
        return error_set(ret_error, ERROR_USAGE,
                         "only an HTTP proxy works, not SOCKS or TLS to the proxy: write http://host:port, which also "
                         "carries https");
    }
    const char *at = strrchr(url, '@');
    if (at && !login_read(proxy, url, (size_t)(at - url), ret_error)) {
        return false;
    }
    const char *host = at ? at + 1 : url;
    size_t length = strcspn(host, blanks);
    char plain[sizeof proxy->at.origin + 8];
    snprintf(plain, sizeof plain, "http://%.*s", (int)length, host);
    if (host[length + strspn(host + length, blanks)] || !http_target_parse(plain, true, &proxy->at, nullptr) ||
        strcmp(proxy->at.resource, "/") != 0) {
        return error_set(ret_error, ERROR_USAGE,
                         "expected http://host:port or http://user:password@host:port, without a path");
    }
    return true;
}

[[nodiscard]] static bool take_url(void *arg, const char *url, struct error *ret_error) {
    struct http_proxy *proxy = arg, next = *proxy;
    next.login[0] = '\0';
    if (!url_read(&next, url, ret_error)) {
        return false;
    }
    // "http://user" and "http://user:123" are the start of a URL with a login, and name no proxy.
    if (*proxy->login && !*next.login && strcmp(proxy->at.origin, next.at.origin) != 0) {
        return error_set(ret_error, ERROR_USAGE,
                         "the URL is cut off, or names another proxy and no login, which needs a restart");
    }
    *proxy = next;
    return true;
}

// ---- the bypass list

[[nodiscard]] static bool bypass_add(struct http_proxy *proxy, char *item, struct error *ret_error) {
    if (proxy->name_count + proxy->range_count == HTTP_PROXY_BYPASS_MOST) {
        return error_set(ret_error, ERROR_USAGE, "at most %d entries: use domains and ranges", HTTP_PROXY_BYPASS_MOST);
    }
    if (strcmp(item, "*") == 0) {
        proxy->bypass_all = true;
        return true;
    }
    size_t length = strlen(item);
    if (item[0] == '[' && item[length - 1] == ']') {
        item++ [length - 1] = '\0';
    }
    struct egress_policy range = {0};
    bool is_range = egress_policy_init(&range, &(struct config_list){(const char *[]){item}, 1}, nullptr);
    if (is_range) {
        proxy->ranges[proxy->range_count++] = range.allowed[0];
    }
    egress_policy_close(&range);
    if (is_range) {
        return true;
    }
    const char *name = item + (strncmp(item, "*.", 2) == 0 ? 2 : item[0] == '.');
    char url[300];
    struct http_target target;
    snprintf(url, sizeof url, "http://%s", name);
    if (strpbrk(name, ":/?") || !http_target_parse(url, true, &target, nullptr) || target.literal) {
        return error_set(ret_error, ERROR_USAGE,
                         "%.100s is not a name such as example.com, an address, or a range such as 10.1.0.0/16; leave "
                         "out schemes and ports",
                         strchr(item, '@') ? "an entry" : item);
    }
    memcpy(proxy->names[proxy->name_count++], target.host, sizeof target.host);
    return true;
}

[[nodiscard]] static bool bypass_read(struct http_proxy *proxy, const char *list, struct error *ret_error) {
    while (*(list += strspn(list, separators))) {
        char item[280];
        size_t length = strcspn(list, separators);
        snprintf(item, sizeof item, "%.*s", (int)length, list);
        if (!bypass_add(proxy, item, ret_error)) {
            return false;
        }
        list += length;
    }
    return true;
}

bool http_proxy_init(struct http_proxy *ret_proxy, const char *url, const struct config_list *bypass, bool resolves,
                     struct error *ret_error) {
    rotation_allow(url, take_url, ret_proxy);
    url = url ? url + strspn(url, blanks) : "";
    *ret_proxy = (struct http_proxy){.used = *url != '\0', .resolves = resolves};
    if (ret_proxy->used && !url_read(ret_proxy, url, ret_error)) {
        return error_wrap(ret_error, "--proxy");
    }
    for (size_t i = 0; i < bypass->count; i++) {
        if (!bypass_read(ret_proxy, bypass->items[i], ret_error)) {
            return error_wrap(ret_error, "--proxy-bypass");
        }
    }
    // Whoever sets these expects a proxy, and must not get direct connections.
    if (!ret_proxy->used && (resolves || ret_proxy->name_count + ret_proxy->range_count > 0)) {
        return error_set(ret_error, ERROR_USAGE, "--proxy-%s needs --proxy, the proxy's URL",
                         resolves ? "resolves" : "bypass");
    }
    return true;
}

// ---- routes

static bool is_in_domain(const char *host, const char *domain) {
    size_t length = strlen(host), tail = strlen(domain);
    return length >= tail && strcmp(host + length - tail, domain) == 0 &&
           (length == tail || host[length - tail - 1] == '.');
}

static bool bypasses_by_name(const struct http_proxy *proxy, const struct http_target *target) {
    for (size_t i = 0; i < proxy->name_count; i++) {
        if (is_in_domain(target->host, proxy->names[i])) {
            return true;
        }
    }
    return !proxy->used || proxy->bypass_all;
}

// localhost is known to be loopback, so the egress check sees it.
bool http_proxy_takes_name(const struct http_proxy *proxy, const struct http_target *target) {
    return proxy->resolves && !target->literal && !bypasses_by_name(proxy, target) &&
           !is_in_domain(target->host, "localhost");
}

bool http_proxy_carries(const struct http_proxy *proxy, const struct http_target *target,
                        const struct resolver_answer *addresses) {
    if (bypasses_by_name(proxy, target)) {
        return false;
    }
    const struct egress_policy ranges = {(struct egress_range *)proxy->ranges, proxy->range_count};
    for (size_t i = 0; i < addresses->count; i++) {
        char text[INET6_ADDRSTRLEN];
        resolver_address_text(&addresses->addresses[i], text);
        if (!egress_policy_lists(&ranges, text)) {
            return true;
        }
    }
    return addresses->count == 0;
}

// ---- at the start

const char *http_proxy_ignored_variable(const struct http_proxy *proxy) {
    static const char *const names[] = {"HTTPS_PROXY", "https_proxy", "HTTP_PROXY",
                                        "http_proxy",  "ALL_PROXY",   "all_proxy"};
    for (size_t i = 0; !proxy->used && !proxy->bypass_all && i < sizeof names / sizeof *names; i++) {
        const char *value = getenv(names[i]);
        if (value && *value) {
            return names[i];
        }
    }
    return nullptr;
}

void http_proxy_log(const struct http_proxy *proxy) {
    const char *ignored = http_proxy_ignored_variable(proxy);
    if (proxy->used) {
        log_info(
            "proxy_used", LOG_TEXT("proxy", proxy->at.origin),
            LOG_TEXT("names", proxy->resolves ? "the proxy resolves and checks them" : "resolved and checked here"));
    } else if (ignored) {
        log_warn("proxy_variable_ignored", LOG_TEXT("variable", ignored),
                 LOG_TEXT("remedy", "requests go out directly; for a proxy, set --proxy or ROWBELL_PROXY"));
    }
}
