#include "dispatcher/store/clock_watch.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include <math.h>

constexpr int WRONG_S = 60;

double clock_watch_offset_s(const struct clock_watch *watch) {
    int64_t wall_us = clock_wall_us();
    return (double)(wall_us - database_clock_us(&watch->clock, (int64_t)(clock_ns() / 1000), wall_us)) / 1e6;
}

void clock_watch_sample(struct clock_watch *watch, int64_t sent_us, int64_t database_us) {
    database_clock_sample(&watch->clock, sent_us, (int64_t)(clock_ns() / 1000), database_us);
    double offset_s = clock_watch_offset_s(watch);
    if (fabs(offset_s) > WRONG_S && fabs(offset_s - watch->reported_s) > WRONG_S) {
        log_warn("clock_wrong", LOG_INT("ahead_s", llround(offset_s)));
        watch->reported_s = offset_s;
    } else if (fabs(offset_s) <= WRONG_S && watch->reported_s != 0) {
        log_info("clock_right", LOG_INT("ahead_s", llround(offset_s)));
        watch->reported_s = 0;
    }
}
