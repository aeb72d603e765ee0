#include "portal/metrics.h"
#include "portal/routes.h"

static const struct metric table[PORTAL_METRIC_COUNT] = {
#define METRIC(kind, id, name, labels, help) {METRIC_##kind, name, labels, help},
#include "portal/metrics.def"
#undef METRIC
};

void portal_metrics_init(void) {
    static const char *const classes[] = {"2xx", "4xx", "5xx"};
    static const char *const reasons[] = {"token", "rate", "queue", "busy"};
    metrics_init(table, PORTAL_METRIC_COUNT);
    for (const struct route *route = routes; route->operation; route++) {
        for (size_t i = 0; i < sizeof classes / sizeof *classes; i++) {
            metric_add(METRIC_PORTAL_REQUESTS, route->operation, classes[i], 0);
        }
    }
    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        metric_add(METRIC_PORTAL_REFUSED, reasons[i], nullptr, 0);
    }
}
