#include "common/base/backoff.h"
#include <assert.h>

static const double backoff_share = 0.2;

uint64_t jitter_ms(uint64_t value_ms, double share, double unit) {
    assert(share >= 0 && share <= 1);
    double factor = 1 - share + 2 * share * unit;
    return (uint64_t)((double)value_ms * factor + 0.5);
}

uint64_t backoff_next_ms(struct backoff *backoff, double unit) {
    assert(backoff->first_ms <= backoff->most_ms);
    uint64_t wait_ms = backoff->first_ms;
    for (uint32_t i = 0; i < backoff->failures && wait_ms < backoff->most_ms; i++) {
        wait_ms *= 2;
    }
    if (wait_ms > backoff->most_ms) {
        wait_ms = backoff->most_ms;
    }
    if (backoff->failures < UINT32_MAX) {
        backoff->failures++;
    }
    return jitter_ms(wait_ms, backoff_share, unit);
}

void backoff_reset(struct backoff *backoff) {
    backoff->failures = 0;
}
