// metrics: ids of the portal's metrics (metrics.def).
#pragma once
#include "common/base/metrics.h"

enum portal_metric {
#define METRIC(kind, id, name, labels, help) METRIC_##id,
#include "portal/metrics.def"
#undef METRIC
    PORTAL_METRIC_COUNT
};

// Registers them. Every series of a counter starts at 0, or Prometheus would miss its first increase.
void portal_metrics_init(void);
