#include "dispatcher/lane/health.h"
#include "common/base/backoff.h"
#include <math.h>
#include <string.h>
#include <sys/param.h>

void health_init(struct health *health, int max_in_flight, bool failing, uint64_t now_ms) {
    *health = (struct health){
        .state = failing ? HEALTH_FAILING : HEALTH_WELL, .max_in_flight = max_in_flight, .concurrency = max_in_flight};
    health_probe_now(health, now_ms);
}

int health_concurrency(const struct health *health) {
    return health->state == HEALTH_WELL ? (int)health->concurrency : 1;
}

bool health_accepts_nothing(const struct health *health) {
    return health->turned_away == HEALTH_TURNED_AWAY;
}

int health_allows(const struct health *health, uint64_t now_ms) {
    return health->state == HEALTH_WELL ? ramp_allows(&health->ramp, now_ms) : now_ms >= health->probe_ms;
}

uint64_t health_next_ms(const struct health *health) {
    return health->state == HEALTH_WELL ? ramp_next_ms(&health->ramp) : health->probe_ms;
}

void health_sent(struct health *health, int count) {
    if (health->state == HEALTH_FAILING && count > 0) {
        health->state = HEALTH_PROBING;
    }
    ramp_take(&health->ramp, count);
}

void health_probe_now(struct health *health, uint64_t now_ms) {
    health->probe_ms = now_ms;
    health->probe_wait_ms = HEALTH_PROBE_FIRST_MS;
}

void health_split(struct health *health) {
    health->was_split = health->state == HEALTH_WELL;
}

bool health_may_blame_event(const struct attempt_outcome *outcome) {
    const char *code = outcome->code ? outcome->code : "";
    bool broke_off = strcmp(code, CODE_CONNECTION_CLOSED) == 0 || strcmp(code, CODE_INVALID_ANSWER) == 0;
    bool threw = outcome->class == CLASS_HTTP_5XX && outcome->status != 503 && outcome->after_ms == 0;
    return threw || broke_off || outcome->class == CLASS_TIMEOUT;
}

// Other 5xx answers may be about the job, not about the load.
static bool is_overload(const struct attempt_outcome *outcome) {
    return outcome->class == CLASS_TIMEOUT || outcome->class == CLASS_CONNECT || outcome->status == 429 ||
           outcome->status == 503;
}

static void on_answered(struct health *health, int in_flight) {
    if (in_flight * 2 < (int)health->concurrency) {
        return; // the concurrency is not the limit
    }
    double step = health->ramp.began_ms ? 1 : 1 / health->concurrency;
    health->concurrency = fmin(health->concurrency + step, health->max_in_flight);
}

static void on_fault(struct health *health, const struct attempt_outcome *outcome, uint64_t now_ms, double unit) {
    if (health->state == HEALTH_FAILING) {
        return; // this attempt began earlier, so it is not the probe
    }
    if (health->excuses > 0 && health_may_blame_event(outcome) && !is_overload(outcome)) {
        health->excuses--;
    } else if (health->state == HEALTH_PROBING || ++health->faults >= HEALTH_FAULTS) {
        health->probe_wait_ms = health->state == HEALTH_PROBING ? MIN(health->probe_wait_ms * 2, HEALTH_PROBE_MOST_MS)
                                                                : HEALTH_PROBE_FIRST_MS;
        uint64_t wait_ms = jitter_ms(health->probe_wait_ms, 0.2, unit);
        health->probe_ms = now_ms + (outcome->within_ms > 0 ? MIN(wait_ms, outcome->within_ms) : wait_ms);
        health->state = HEALTH_FAILING;
        health->was_split = false;
        health->excuses = 0;
    } else if (!health->batches && is_overload(outcome) && now_ms >= health->shrink_ms) {
        health->concurrency = fmax(health->concurrency / 2, 1);
        health->shrink_ms = now_ms + (uint64_t)fmax(outcome->total_ms, 0) + 1;
    }
}

void health_learn(struct health *health, const struct attempt_outcome *outcome, int in_flight, uint64_t now_ms,
                  double unit) {
    if (outcome->of_destination) { // the broker has answered
        health->faults = 0;
        health->state = HEALTH_WELL;
        return;
    }
    if (attempt_class_is_fault(outcome->class) || outcome->status == 429 ||
        (health->batches && outcome->verdict == VERDICT_RETRY)) {
        on_fault(health, outcome, now_ms, unit);
        return;
    }
    bool is_delivered = outcome->verdict == VERDICT_DELIVERED;
    if (!is_delivered && !outcome->is_declined && outcome->class != CLASS_HTTP_4XX && outcome->class != CLASS_ABORTED) {
        return; // no request reached the receiver
    }
    bool is_turned_away = outcome->status == 401 || outcome->status / 100 == 3;
    health->turned_away = is_turned_away ? MIN(health->turned_away + 1, HEALTH_TURNED_AWAY) : 0;
    health->faults = 0;
    if (health->batches) {
        health->state = HEALTH_WELL;
    } else if (health->state != HEALTH_WELL) {
        health->state = HEALTH_WELL;
        health->concurrency = 1;
        ramp_begin(&health->ramp, now_ms);
    } else {
        if (is_delivered && health->was_split) {
            health->excuses = HEALTH_EXCUSES;
            health->was_split = false;
        }
        on_answered(health, in_flight);
    }
}
