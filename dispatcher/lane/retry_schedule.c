#include "dispatcher/lane/retry_schedule.h"
#include <assert.h>
#include <string.h>

static const uint64_t default_delays_ms[] = {SETTINGS_RETRY_MS};
static const double jitter_share = 0.2;
constexpr int FAILURES_MOST = 30000; // jobs.attempts is a smallint

const struct retry_schedule retry_schedule_of_brokers = {
    .count = 6, .forever = true, .delay_ms = {500, 1000, 2000, 5000, 10000, 30000}};

void retry_schedule_default(struct retry_schedule *schedule) {
    schedule->forever = false;
    schedule->count = (int)(sizeof default_delays_ms / sizeof default_delays_ms[0]);
    memcpy(schedule->delay_ms, default_delays_ms, sizeof default_delays_ms);
}

void retry_schedule_from_settings(struct retry_schedule *schedule, const struct settings *settings) {
    retry_schedule_default(schedule);
    schedule->forever = settings->retry_forever;
    if (settings->retry.given) {
        schedule->count = settings->retry.count;
        memcpy(schedule->delay_ms, settings->retry.ms, sizeof schedule->delay_ms);
    }
}

bool retry_schedule_next(const struct retry_schedule *schedule, int failures, uint64_t after_ms, double unit,
                         uint64_t *ret_delay_ms) {
    assert(failures >= 1);
    if (failures > schedule->count && schedule->forever && schedule->count > 0 && failures < FAILURES_MOST) {
        failures = schedule->count;
    }
    if (failures > schedule->count) {
        return false;
    }
    double delay = (double)schedule->delay_ms[failures - 1] * (1 - jitter_share + 2 * jitter_share * unit);
    uint64_t delay_ms = (uint64_t)(delay + 0.5);
    *ret_delay_ms = delay_ms > after_ms ? delay_ms : after_ms;
    return true;
}
