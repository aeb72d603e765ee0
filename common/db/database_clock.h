// database_clock: estimates the database's time between samples. Pure: the caller passes the time.
//
// Everything that must agree between machines (signature timestamps, expiry of secrets, dates) uses this time, so that
// a machine with a wrong clock does no harm. A sample is taken at an unknown instant between the sending of a statement
// and its answer; the midpoint is accurate to half the round trip. The monotonic clock advances the estimate. It may
// drift by DRIFT_PPM, so newer samples eventually replace an accurate old one. Times are in microseconds.
#pragma once
#include <stdint.h>

struct database_clock {
    bool known;
    double ahead_us; // the database's time minus the monotonic one
    double error_us; // at sampled_us
    int64_t sampled_us;
};

// The send and answer times are monotonic. The other time is read from the database's clock.
void database_clock_sample(struct database_clock *clock, int64_t sent_us, int64_t answered_us, int64_t told_us);
// Returns microseconds since 1970, or fallback_us before the first sample.
int64_t database_clock_us(const struct database_clock *clock, int64_t monotonic_us, int64_t fallback_us);
// Returns the estimate for the current moment, in seconds.
int64_t database_clock_now_s(const struct database_clock *clock);
