#include "gateway/auth/auth_health.h"

// FORGET_MS is above the longest pause between two reads of a JWK Set that fails.
constexpr int GRACE_MS = 10000;
constexpr int FORGET_MS = 120000;

static bool has_failed;
static uint64_t first_failure_ms, last_failure_ms;

static bool is_failing(uint64_t now_ms) {
    return has_failed && now_ms - last_failure_ms < FORGET_MS;
}

void auth_health_note_failure(uint64_t now_ms) {
    if (!is_failing(now_ms)) {
        first_failure_ms = now_ms;
    }
    has_failed = true;
    last_failure_ms = now_ms;
}

void auth_health_note_success(void) {
    has_failed = false;
}

uint64_t auth_health_failing_ms(uint64_t now_ms) {
    return is_failing(now_ms) && now_ms - first_failure_ms >= GRACE_MS ? now_ms - first_failure_ms : 0;
}
