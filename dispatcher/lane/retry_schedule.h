// retry_schedule: when a job that failed is tried again. Pure: no clock, no randomness of its own.
//
// A schedule of n delays allows n + 1 attempts; the first is made at once. By default (Standard Webhooks): at once,
// then after 5 s, 5 min, 30 min, 2 h, 5 h, 10 h, 14 h, 20 h, 24 h. A delay varies by 20 % either way, so that what
// failed together does not return together.
#pragma once
#include "common/rules/settings.h"
#include <stdint.h>

struct retry_schedule {
    int count;
    bool forever; // the last delay repeats, as long as attempts can be counted
    uint64_t delay_ms[OPTION_DELAYS_MOST];
};

extern const struct retry_schedule retry_schedule_of_brokers;
void retry_schedule_default(struct retry_schedule *schedule);
// Takes `retry` and `retry_forever`. Without `retry` the schedule is the default; an empty array means one attempt.
void retry_schedule_from_settings(struct retry_schedule *schedule, const struct settings *settings);

// After `failures` failed attempts (1 after the first): true and the delay, or false when the schedule is exhausted.
// after_ms, what the receiver asked for, is a floor and is not varied. unit is uniform in [0, 1).
bool retry_schedule_next(const struct retry_schedule *schedule, int failures, uint64_t after_ms, double unit,
                         uint64_t *ret_delay_ms);
