// outage: the pace at which a gateway that cannot read the log sends its clients away. Pure: time is given.
//
// The gateway cannot know whether the others have the same fault. If they work, its clients should reach them soon. If
// they do not, all clients are refused again and again, and need authorization when the database is back. So a few
// clients get a short delay, and a crowd gets one that makes it return at about OUTAGE_CLIENTS_PER_S.
#pragma once
#include <stddef.h>
#include <stdint.h>

constexpr int OUTAGE_CLIENTS_PER_S = 500;
constexpr int OUTAGE_SPREAD_MOST_MS = 12000; // all streams end within this time, however many they are
constexpr int OUTAGE_RETRY_MOST_MS = 20000;  // before the jitter

struct outage {
    bool on;
    uint64_t since_ms;
    uint64_t end_ms;    // when the last open stream must end
    uint64_t booked_ms; // when the clients that were sent away will have had their turns
};

void outage_begin(struct outage *outage, size_t streams, uint64_t now_ms);
// The delay for one more client, without jitter. usual_ms is --retry.
uint64_t outage_next_retry_ms(struct outage *outage, uint64_t usual_ms, uint64_t now_ms);
