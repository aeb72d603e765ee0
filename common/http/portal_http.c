#include "common/http/portal_http.h"
#include "common/http/http_server.h"
#include <string.h>
#include <sys/resource.h>

static_assert(HTTP_BODY_MAX_BYTES == 64 * 1024, "the answer 413 and openapi.json state this limit");

static const struct problem {
    int status; // 0: any other
    const char *code, *detail;
} problems[] = {
    {401, "invalid_token", "This link has expired or is not valid. Ask for a new one."},
    {404, "not_found", "There is nothing at this path. /openapi.json lists the API's routes."},
    {405, "method_not_allowed", "This path takes only the methods in the Allow header."},
    {408, "malformed", "The request did not arrive in time."},
    {413, "too_large", "The body is larger than 64 KiB."},
    {414, "too_large", "The URL is too long."},
    {429, "rate_limited", "You have sent too many requests. Try again in a moment."},
    {431, "too_large", "The headers are too large."},
    {500, "internal", "The request failed on our side, and changed nothing."},
    {503, "unavailable", "The service is not available. Try again in a moment."},
    {0, "malformed", "The request is not valid HTTP/1.1, or uses a feature that is not supported."},
};

void portal_problem_append(struct buffer *json, int status, const char *detail) {
    const struct problem *problem = problems;
    while (problem->status != 0 && problem->status != status) {
        problem++;
    }
    const char *sentence = detail ? detail : problem->detail;
    buffer_format(json, "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%d,\"code\":\"%s\",\"detail\":",
                  http_status_reason(status), status, problem->code);
    buffer_json_string(json, sentence, strlen(sentence));
    buffer_text(json, ",\"field\":null}");
}

size_t portal_requests_most(void) {
    struct rlimit limit = {.rlim_cur = 1024};
    getrlimit(RLIMIT_NOFILE, &limit);
    return limit.rlim_cur / 4 < PORTAL_CONNECTIONS ? limit.rlim_cur / 4 : PORTAL_CONNECTIONS;
}
