// metrics: ids of the gateway's metrics (metrics.def).
#pragma once
#include "common/base/metrics.h"

enum gateway_metric {
#define METRIC(kind, id, name, labels, help) METRIC_##id,
#include "gateway/metrics.def"
#undef METRIC
    GATEWAY_METRIC_COUNT
};

extern const struct metric gateway_metrics[GATEWAY_METRIC_COUNT];

// Registers them. Every series of a counter starts at 0, or Prometheus would miss its first increase.
void gateway_metrics_init(void);
