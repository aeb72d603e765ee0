// http_target: parses the URL of a webhook, a search engine, a callout or a key set.
//
// It accepts only URLs that all parsers read in the same way: printable ASCII, no backslash, no user, no fragment. The
// host is an IP address in its usual form (192.0.2.1, [2001:db8::1]) or a name that cannot be mistaken for an address.
// rowbell.url_problem has the same rules in SQL.
#pragma once
#include "common/base/error.h"

constexpr int HTTP_URL_MAX_BYTES = 2048;

struct http_target {
    char host[256]; // in lower case, without brackets
    char port[8];
    bool literal; // an IP address: there is nothing to look up
    bool secure;
    char authority[272];                   // for the Host header: no port where it is the scheme's own
    char origin[280];                      // scheme, host and port: what connections are kept by
    char resource[HTTP_URL_MAX_BYTES + 2]; // path and query: what a request asks for
};

// The scheme must be https, or http if allowed. An invalid URL is ERROR_USAGE, with the reason.
[[nodiscard]] bool http_target_parse(const char *text, bool allow_http, struct http_target *ret_target,
                                     struct error *ret_error);
[[nodiscard]] bool http_url_check(const char *url, bool allow_http, struct error *ret_error); // only validates
// Overwrites with asterisks each part of a text that quotes the target's path or query.
void http_target_hide_resource(const struct http_target *target, char *text);
