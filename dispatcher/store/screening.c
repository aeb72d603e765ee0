#include "dispatcher/store/screening.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/db/db_error.h"
#include "dispatcher/metrics.h"
#include <string.h>

constexpr int WARY_MS = 60000;
constexpr int SCREEN_MS = 30000;

bool screening_is_on(const struct screening *screening, uint64_t now_ms) {
    return now_ms < screening->until_ms;
}

// Any error of a statement counts, because the database decides whose fault it is.
void screening_round_failed(struct screening *screening, const struct error *error, uint64_t now_ms) {
    if ((error->code != ERROR_SQL && error->code != ERROR_TIMEOUT) || db_error_is_transient_conflict(error)) {
        return;
    }
    if (now_ms < screening->wary_until_ms) {
        screening->until_ms = now_ms + SCREEN_MS;
    }
    screening->wary_until_ms = now_ms + WARY_MS;
}

#define LOG_CULPRIT(screening, culprit)                                                                                \
    LOG_TEXT("lane", (screening)->lane), LOG_INT("subscription_id", (culprit)->subscription_id),                       \
        LOG_INT("seq", (culprit)->event_seq), LOG_TEXT("sqlstate", (culprit)->sqlstate)

void screening_found(struct screening *screening, const struct culprit *culprit, uint64_t now_ms) {
    screening->until_ms = now_ms + SCREEN_MS;
    if (culprit->state && strcmp(culprit->state, "poisoned") == 0) {
        metric_add(METRIC_JOBS_POISONED, screening->lane, "rejected", 1);
        log_error("job_poisoned", LOG_CULPRIT(screening, culprit), LOG_TEXT("class", "rejected"));
    } else if (culprit->state || now_ms >= screening->quiet_until_ms) {
        screening->quiet_until_ms = now_ms + SCREEN_MS;
        log_warn("job_refused", LOG_CULPRIT(screening, culprit),
                 LOG_TEXT("state", culprit->state ? culprit->state : "ready"));
    }
}
