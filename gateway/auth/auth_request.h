// auth_request: a request that waits for a decision about access, and the three ways to answer it.
#pragma once
#include "common/http/http_server.h"
#include "gateway/auth/grant.h"

enum auth_verdict { AUTH_UNAVAILABLE, AUTH_REFUSED, AUTH_ADMITTED }; // unavailable: the client should try again later

struct auth_answer {
    enum auth_verdict verdict;
    int status;                // with AUTH_REFUSED: 401 or 403
    const char *problem;       // with AUTH_REFUSED: one line for the client; static
    const struct grant *grant; // with AUTH_ADMITTED; view
};

struct auth_request {
    struct http_exchange *exchange;
    const struct http_request *http; // valid until the exchange is answered
    char *ticket;                    // from the query, or NULL
    // Called exactly once, possibly from inside auth_check. It may free the request.
    void (*done)(struct auth_request *request, const struct auth_answer *answer);
    int64_t max_age_ms; // set by auth_check
};

// The one request of --check to the server on which a method depends.
struct auth_trial {
    // Called once, unless the method stops first. `problem` says what has failed and what to do, or is NULL; a view.
    void (*done)(void *arg, const char *problem);
    void *arg;
};

// Takes the grant. It ends after lasts_ms (0: the credential has no end), and at the latest after --auth-max-age.
void auth_admit(struct auth_request *request, struct grant *grant, int64_t lasts_ms);
void auth_refuse(struct auth_request *request, int status, const char *problem);
void auth_unavailable(struct auth_request *request);

// *ret_value is NULL if the header is absent. Returns false if it occurs twice: a proxy may have checked the other one.
[[nodiscard]] bool auth_header_once(const struct http_request *request, const char *name, const char **ret_value);
// Joins all Cookie headers (RFC 6265, 5.4) into an empty buffer.
void auth_cookies(const struct http_request *request, struct buffer *ret_cookies);
