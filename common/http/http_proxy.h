// http_proxy: the settings of an outbound proxy: where it is, its login, and which hosts bypass it.
#pragma once
#include "common/base/config.h"
#include "common/http/http_target.h"
#include "common/net/egress.h"
#include "common/net/name_cache.h"

constexpr int HTTP_PROXY_LOGIN_MOST_BYTES = 1024;
constexpr int HTTP_PROXY_BYPASS_MOST = 128;

// Owns no memory. Zeroed: there is no proxy.
struct http_proxy {
    bool used;
    bool resolves; // it gets names instead of checked addresses
    struct http_target at;
    char login[HTTP_PROXY_LOGIN_MOST_BYTES / 3 * 4 + 8]; // "user:password" in base64; "": none
    bool bypass_all;
    size_t name_count, range_count;
    char names[HTTP_PROXY_BYPASS_MOST][256];
    struct egress_range ranges[HTTP_PROXY_BYPASS_MOST];
};

// From --proxy (NULL or "": none), --proxy-bypass and --proxy-resolves. ERROR_USAGE names the flag, never the password.
// If the URL is a followed value (rotation.h), *ret_proxy changes with it, and must stay in place.
[[nodiscard]] bool http_proxy_init(struct http_proxy *ret_proxy, const char *url, const struct config_list *bypass,
                                   bool resolves, struct error *ret_error);
// True if the proxy looks this host up, and we do not.
bool http_proxy_takes_name(const struct http_proxy *proxy, const struct http_target *target);
// True if a connection goes through the proxy. A range of the bypass list must hold all the addresses.
bool http_proxy_carries(const struct http_proxy *proxy, const struct http_target *target,
                        const struct resolver_answer *addresses);
// The name of a variable such as HTTPS_PROXY that is set although Rowbell was given no proxy, or NULL.
const char *http_proxy_ignored_variable(const struct http_proxy *proxy);
// Logs the proxy, or that such a variable is ignored.
void http_proxy_log(const struct http_proxy *proxy);
