// screening: decides when claims look for culprits, which are jobs whose data fails the statements of all jobs.
//
// A round that screens first tries the claim of each job alone, and sets culprits aside (schema/jobs/screening.sql).
// That is slower, so it starts with the second failed round within a minute, and ends 30 s after the last trouble.
#pragma once
#include "common/base/error.h"
#include <stdint.h>

// Zeroed memory with a lane is a valid start.
struct screening {
    const char *lane;
    uint64_t wary_until_ms; // another failure before this time starts it
    uint64_t until_ms;
    uint64_t quiet_until_ms; // a culprit that cannot be set aside is found in each round, but logged less often
};

struct culprit {
    int subscription_id;
    int64_t event_seq;
    const char *sqlstate;
    const char *state; // of the job now; NULL if it could not be set aside
};

bool screening_is_on(const struct screening *screening, uint64_t now_ms);
void screening_round_failed(struct screening *screening, const struct error *error, uint64_t now_ms);
void screening_found(struct screening *screening, const struct culprit *culprit, uint64_t now_ms); // also logs it
