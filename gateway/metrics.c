#include "gateway/metrics.h"

const struct metric gateway_metrics[GATEWAY_METRIC_COUNT] = {
#define METRIC(kind, id, name, labels, help) {METRIC_##kind, name, labels, help},
#include "gateway/metrics.def"
#undef METRIC
};
