// report: what a gateway tells operators with each heartbeat. rowbell.gateway_reports reads it, for status, doctor and
// the console. Resets and refusals are those of the last ten minutes.
#pragma once
#include "common/base/buffer.h"
#include <stdint.h>

constexpr int REPORT_MINUTES = 10;

struct report_counts {
    double resets, refused, deferred;
};

// Zeroed at the start.
struct report {
    uint64_t minute;
    struct report_counts at_minute[REPORT_MINUTES]; // the totals when each of the last minutes began
};

// Appends lines of "name value", from the process's metrics.
void report_write(struct report *report, uint64_t now_ms, struct buffer *out);
