#include "dispatcher/lane/rate_limit.h"
#include <assert.h>
#include <limits.h>
#include <math.h>

static const double group_ms = 20;   // between groups, about
static const double ramp_first = 10; // in the first second
static const double ramp_seconds = 10;

void rate_limit_set(struct rate_limit *limit, double rate, uint64_t now_ms) {
    assert(rate >= 0);
    if (rate == limit->rate) {
        return;
    }
    *limit = (struct rate_limit){.rate = rate, .next_ms = (double)now_ms};
    if (rate == 0) {
        return;
    }
    double group = floor(rate * group_ms / 1000);
    limit->group = group > 1 ? (int)group : 1;
    // A whole number of groups a second, so that no second holds one too many.
    limit->interval_ms = limit->group > 1 ? 1000 / floor(rate / limit->group) : 1000 / rate;
}

void rate_limit_continue(struct rate_limit *limit, uint64_t now_ms, uint64_t idle_ms) {
    if (limit->rate == 0) {
        return;
    }
    double next_ms = (double)now_ms - (double)idle_ms + limit->interval_ms;
    if (next_ms > limit->next_ms) {
        limit->next_ms = next_ms;
    }
    limit->left = 0;
}

int rate_limit_allows(const struct rate_limit *limit, uint64_t now_ms) {
    if (limit->rate == 0) {
        return INT_MAX;
    }
    return (double)now_ms >= limit->next_ms ? limit->group : limit->left;
}

void rate_limit_take(struct rate_limit *limit, uint64_t now_ms, int count) {
    if (limit->rate == 0 || count <= 0) {
        return;
    }
    if ((double)now_ms < limit->next_ms && count <= limit->left) {
        limit->left -= count;
        return;
    }
    // Lost time is not made up, because some window would then hold too many.
    limit->next_ms = fmax(limit->next_ms, (double)now_ms + limit->interval_ms);
    limit->left = limit->group > count ? limit->group - count : 0;
}

uint64_t rate_limit_next_ms(const struct rate_limit *limit) {
    return limit->rate == 0 || limit->left > 0 ? 0 : (uint64_t)ceil(limit->next_ms);
}

void ramp_begin(struct ramp *ramp, uint64_t now_ms) {
    *ramp = (struct ramp){.began_ms = now_ms};
}

// Allowed since the start: the integral of ramp_first * 2^t, and one at once.
static double ramp_total(double seconds) {
    return 1 + ramp_first * (exp2(seconds) - 1);
}

int ramp_allows(const struct ramp *ramp, uint64_t now_ms) {
    if (!ramp->began_ms) {
        return INT_MAX;
    }
    double seconds = (double)(now_ms - ramp->began_ms) / 1000;
    if (seconds >= ramp_seconds) {
        return INT_MAX;
    }
    double allowed = floor(ramp_total(seconds) - ramp->taken);
    return allowed > 0 ? (int)allowed : 0;
}

void ramp_take(struct ramp *ramp, int count) {
    ramp->taken += count;
}

uint64_t ramp_next_ms(const struct ramp *ramp) {
    if (!ramp->began_ms) {
        return 0;
    }
    double seconds = log2((ramp->taken > 0 ? ramp->taken : 0) / ramp_first + 1);
    return ramp->began_ms + (uint64_t)(ceil(fmin(seconds, ramp_seconds) * 1000));
}
