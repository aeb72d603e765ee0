#include "dispatcher/lane/headroom.h"
#include <math.h>

constexpr int RECENT_ANSWERS = 64;
constexpr int SKIPPED_ANSWERS = 32; // before a base: they may have met a cold cache, or more requests
constexpr int BASE_ANSWERS = 256;   // fewer suffice if they vary little
constexpr int ANSWERS_PER_SLOT =
    16; // the headroom changes slowly, because the recent mean lags behind it. It shrinks 3 times as fast

static void times_add(struct answer_times *times, double took_ms, int count_most) {
    times->count += times->count < count_most;
    double weight = 1.0 / times->count, off_ms = took_ms - times->mean_ms;
    times->mean_ms += weight * off_ms;
    times->variance = (1 - weight) * (times->variance + weight * off_ms * off_ms);
}

// True if the standard error of the mean is at most 5 %, or further answers would not lower it.
static bool is_measured(const struct answer_times *base) {
    return base->count == BASE_ANSWERS ||
           (base->count >= RECENT_ANSWERS && sqrt(base->variance / base->count) <= base->mean_ms / 20);
}

// True if `times` exceeds `other` by that share, 5 ms and so many standard errors. The greater variance counts, because
// rare long answers may be missing from either.
static bool is_longer(const struct answer_times *times, const struct answer_times *other, double share, double errors) {
    double error_ms = sqrt(fmax(times->variance, other->variance) / RECENT_ANSWERS);
    return times->mean_ms > (1 + share) * other->mean_ms + 5 + errors * error_ms;
}

void headroom_learn(struct headroom *headroom, double took_ms, int limit, bool may_grow, uint64_t now_ms) {
    struct answer_times *recent = &headroom->recent, *base = &headroom->base;
    headroom->first_ms = recent->count == 0 ? now_ms : headroom->first_ms;
    times_add(recent, took_ms, RECENT_ANSWERS);
    if (headroom->slots == 0) {
        // A request that began before the first answer is skipped too, however late it ends. The base begins anew then,
        // because it would lack long answers if only those were left out.
        if (recent->count <= SKIPPED_ANSWERS || took_ms > (double)(now_ms - headroom->first_ms)) {
            base->count = 0;
        } else {
            times_add(base, took_ms, BASE_ANSWERS);
        }
    }
    if (!is_measured(base)) {
        return;
    }
    // More headroom may cost more time: a quarter at first, and half in the end. With a fixed share, the headroom of a
    // receiver that became slower by just that share would waver for minutes.
    double share = 0.25 + 0.25 * headroom->slots / fmax(headroom->most, 1);
    bool has_sped_up = is_longer(base, recent, 0.25, 4); // the old base would hide a queue
    if (has_sped_up || is_longer(recent, base, share, 1.5)) {
        headroom->slots = has_sped_up ? 0 : fmax(headroom->slots - 3.0 / ANSWERS_PER_SLOT, 0);
        if (headroom->slots == 0) {
            base->count = recent->count = 0;
        }
    } else if (may_grow) {
        headroom->slots = fmin(headroom->slots + 1.0 / (headroom->cautious ? limit : ANSWERS_PER_SLOT), headroom->most);
    }
}

void headroom_cut(struct headroom *headroom, double kept) {
    headroom->slots = floor(headroom->slots * kept);
    headroom->cautious = true;
}
