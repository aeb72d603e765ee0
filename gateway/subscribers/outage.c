#include "gateway/subscribers/outage.h"
#include <sys/param.h>

constexpr int TURN_MS = 1000 / OUTAGE_CLIENTS_PER_S;
constexpr int DOUBLED_AFTER_MS = 20000;

void outage_begin(struct outage *outage, size_t streams, uint64_t now_ms) {
    outage->on = true;
    outage->since_ms = now_ms;
    outage->end_ms = now_ms + MIN(streams * TURN_MS, OUTAGE_SPREAD_MOST_MS);
}

uint64_t outage_next_retry_ms(struct outage *outage, uint64_t usual_ms, uint64_t now_ms) {
    uint64_t grown_ms = usual_ms + usual_ms * MIN(now_ms - outage->since_ms, DOUBLED_AFTER_MS) / DOUBLED_AFTER_MS;
    outage->booked_ms = MIN(MAX(outage->booked_ms, now_ms) + TURN_MS, now_ms + OUTAGE_RETRY_MOST_MS);
    return MAX(usual_ms, MIN(grown_ms + outage->booked_ms - now_ms, OUTAGE_RETRY_MOST_MS));
}
