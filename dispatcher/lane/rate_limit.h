// rate_limit: how many jobs may start now. Pure.
//
// A limit is a cadence: groups of equal size, equally far apart, so that no window of one second (of one interval, for
// less than one a second) ever holds more than the rate. Slow rates go one by one; quick ones in groups about 20 ms
// apart, to save rounds.
#pragma once
#include <stdint.h>

struct rate_limit {
    double rate;        // a second; 0: no limit
    double interval_ms; // between groups
    int group;
    double next_ms; // the next group may go from here on
    int left;       // of the group that began
};

// next_ms is kept where the rate is unchanged.
void rate_limit_set(struct rate_limit *limit, double rate, uint64_t now_ms);
// Another process sent the last job idle_ms ago.
void rate_limit_continue(struct rate_limit *limit, uint64_t now_ms, uint64_t idle_ms);
int rate_limit_allows(const struct rate_limit *limit, uint64_t now_ms); // INT_MAX without a limit
void rate_limit_take(struct rate_limit *limit, uint64_t now_ms, int count);
uint64_t rate_limit_next_ms(const struct rate_limit *limit); // when rate_limit_allows is above 0

// A ramp: 10 in the first second, twice as many in each that follows, no limit after 10 s.
struct ramp {
    uint64_t began_ms; // 0: none
    double taken;
};
void ramp_begin(struct ramp *ramp, uint64_t now_ms);
int ramp_allows(const struct ramp *ramp, uint64_t now_ms); // INT_MAX without a limit
void ramp_take(struct ramp *ramp, int count);
uint64_t ramp_next_ms(const struct ramp *ramp);
