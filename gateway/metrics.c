#include "gateway/metrics.h"
#include <stddef.h>

const struct metric gateway_metrics[GATEWAY_METRIC_COUNT] = {
#define METRIC(kind, id, name, labels, help) {METRIC_##kind, name, labels, help},
#include "gateway/metrics.def"
#undef METRIC
};

static void start_series(int id, const char *const *values) {
    for (; *values; values++) {
        metric_add(id, *values, nullptr, 0);
    }
}
#define START_SERIES(id, ...) start_series(id, (const char *const[]){__VA_ARGS__, nullptr})

void gateway_metrics_init(void) {
    metrics_init(gateway_metrics, GATEWAY_METRIC_COUNT);
    START_SERIES(METRIC_STREAM_OPENED, "fresh", "ring", "log", "refused");
    START_SERIES(METRIC_AUTH, "admitted", "admitted_to_nothing", "refused", "unavailable");
    START_SERIES(METRIC_STREAM_DISCONNECTS, "client", "slow", "stalled", "drain", "grant_ended", "replay_failed",
                 "rewound");
    START_SERIES(METRIC_STREAM_REJECTED, "too_long", "version", "key", "signature", "damaged");
    START_SERIES(METRIC_STREAM_REFUSED, "not_ready", "full", "subject", "scopes", "address", "asking", "auth");
}
