// clock_watch: keeps the database's time for this process, and logs when the machine's clock is more than a minute off.
#pragma once
#include "common/db/database_clock.h"

struct clock_watch {
    struct database_clock clock;
    double reported_s; // the offset that was logged last; 0 while the clock is right
};

// Seconds by which the machine's clock is ahead of the database's; 0 before the first sample.
double clock_watch_offset_s(const struct clock_watch *watch);
// An answer has just brought the database's time. Its request was sent at sent_us (monotonic).
void clock_watch_sample(struct clock_watch *watch, int64_t sent_us, int64_t database_us);
