#include "gateway/auth/auth_request.h"
#include "common/base/clock.h"
#include "gateway/auth/auth_health.h"
#include "gateway/metrics.h"
#include <string.h>
#include <strings.h>

void auth_admit(struct auth_request *request, struct grant *grant, int64_t lasts_ms) {
    int64_t most_ms = request->max_age_ms;
    grant->end_ms = clock_ms() + (uint64_t)(lasts_ms > 0 && lasts_ms < most_ms ? lasts_ms : most_ms);
    bool sees_something = grant->count > 0 || grant->rule_count > 0 || grant->every_scope;
    metric_add(METRIC_AUTH, sees_something ? "admitted" : "admitted_to_nothing", nullptr, 1);
    auth_health_note_success();
    request->done(request, &(struct auth_answer){AUTH_ADMITTED, .grant = grant});
    grant_free(grant);
}

void auth_refuse(struct auth_request *request, int status, const char *problem) {
    metric_add(METRIC_AUTH, "refused", nullptr, 1);
    request->done(request, &(struct auth_answer){AUTH_REFUSED, .status = status, .problem = problem});
}

void auth_unavailable(struct auth_request *request) {
    metric_add(METRIC_AUTH, "unavailable", nullptr, 1);
    auth_health_note_failure(clock_ms());
    request->done(request, &(struct auth_answer){.verdict = AUTH_UNAVAILABLE});
}

bool auth_header_once(const struct http_request *request, const char *name, const char **ret_value) {
    *ret_value = nullptr;
    for (size_t i = 0; i < request->header_count; i++) {
        if (strcasecmp(request->headers[i].name, name) != 0) {
            continue;
        }
        if (*ret_value) {
            return false;
        }
        *ret_value = request->headers[i].value;
    }
    return true;
}

void auth_cookies(const struct http_request *request, struct buffer *ret_cookies) {
    for (size_t i = 0; i < request->header_count; i++) {
        if (strcmp(request->headers[i].name, "cookie") == 0) {
            buffer_text(ret_cookies, ret_cookies->length > 0 ? "; " : "");
            buffer_text(ret_cookies, request->headers[i].value);
        }
    }
}
