// docs/internals/decisions/0004-latency.md gives the reasons for these numbers.
#include "relay/pass_clock.h"
#include <sys/param.h>

constexpr int LONGEST_MS = 50;
constexpr int REST_FACTOR = 4;   // a rest is so many times the work
constexpr int JOBS_A_MS = 3;     // with more, each rest is longer than the one before
constexpr int MEMORY_PASSES = 8; // one stall changes the rest only by this part
constexpr int SILENCE_SHARE = 4; // a rest is at least this part of the silence before it
constexpr int NOTIFY_SHARE = 5;  // a pass for one commit costs at least this part of the longest rest
constexpr int BURST_RESTS = 4;   // so many of the longest rests may be owed
constexpr int SLOW_COMMIT_MS = 4;
constexpr int QUICK_LEAST = 4; // of eight. The other writers may have gone on working after their last event

// What a batch of any size costs the database after its pass: a claim and its results, and reading the rows.
static const double DELIVERY_MS = 0.5, READING_MS = 0.5;

static double rest_for(const struct pass_clock *clock, const struct pass_work *work, double commit_ms) {
    double later_ms = (work->jobs > 0 ? DELIVERY_MS : 0) + (work->reads_rows ? READING_MS : 0);
    double rest_ms = MAX(REST_FACTOR * ((double)work->took_ms + later_ms + commit_ms), (double)work->jobs / JOBS_A_MS);
    return MIN(rest_ms, 2.0 * clock->longest_ms);
}

struct pass_clock pass_clock_new(unsigned pace_ms) {
    return (struct pass_clock){.shortest_ms = pace_ms, .longest_ms = pace_ms > 0 ? MAX(pace_ms, LONGEST_MS) : 0};
}

void pass_clock_note(struct pass_clock *clock, const struct pass_work *work) {
    clock->earned_ms += (rest_for(clock, work, 0) - clock->earned_ms) / MEMORY_PASSES;
}

unsigned pass_clock_rest_ms(const struct pass_clock *clock, uint64_t silent_ms) {
    uint64_t rest_ms = MAX(MAX((uint64_t)clock->earned_ms, silent_ms / SILENCE_SHARE), clock->shortest_ms);
    return (unsigned)MAX(MIN(rest_ms, clock->longest_ms), 1);
}

bool pass_clock_affords(struct pass_clock *clock, const struct pass_work *work, bool was_roused, uint64_t now_ms) {
    if (was_roused) {
        clock->quick = (uint8_t)(clock->quick << 1 | (work->commit_ms < SLOW_COMMIT_MS));
    }
    uint64_t rest_ms = (uint64_t)rest_for(clock, work, MIN(MAX(work->commit_ms, 0), SLOW_COMMIT_MS));
    uint64_t charge_ms = MIN(MAX(rest_ms, clock->longest_ms / NOTIFY_SHARE), clock->longest_ms);
    uint64_t limit_ms = now_ms + BURST_RESTS * (uint64_t)clock->longest_ms;
    clock->spent_ms = MIN(MAX(clock->spent_ms, now_ms) + charge_ms, limit_ms);
    return clock->spent_ms < limit_ms && __builtin_popcount(clock->quick) >= QUICK_LEAST;
}
