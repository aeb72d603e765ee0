#include "gateway/report.h"
#include "gateway/metrics.h"
#include <stddef.h>

void report_write(struct report *report, uint64_t now_ms, struct buffer *out) {
    struct report_counts totals = {.resets = metric_total(METRIC_STREAM_RESETS),
                                   .refused = metric_value(METRIC_AUTH, "refused", nullptr),
                                   .deferred = metric_total(METRIC_STREAM_REFUSED)};
    uint64_t minute = now_ms / 60000;
    if (report->minute == 0) {
        report->minute = minute;
    }
    while (report->minute < minute) {
        report->at_minute[++report->minute % REPORT_MINUTES] = totals;
    }
    const struct report_counts *before = &report->at_minute[(minute + 1) % REPORT_MINUTES];
    buffer_format(out, "clients %.0f\nlag_seconds %.0f\nresets %.0f\nrefused %.0f\ndeferred %.0f\n",
                  metric_value(METRIC_STREAM_SUBSCRIBERS, nullptr, nullptr),
                  metric_value(METRIC_STREAM_LAG, nullptr, nullptr), totals.resets - before->resets,
                  totals.refused - before->refused, totals.deferred - before->deferred);
    buffer_format(out, "auth_failing_seconds %.0f\n", metric_value(METRIC_AUTH_FAILING, nullptr, nullptr));
}
