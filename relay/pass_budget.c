#include "relay/pass_budget.h"
#include <sys/param.h>

enum {
    SLOW_COMMIT_MS = 4,
    QUICK_LEAST = 4,   // of eight. The other writers may have gone on working after their last event
    PASSES_A_PACE = 5, // at most
    TIME_SHARE = 5,    // passes and their commits take at most a fifth of the time
    BURST_PACES = 4,   // the budget of so many paces can be spent at once
};

void pass_budget_time_commit(struct pass_budget *budget, double commit_ms) {
    budget->quick = (uint8_t)(budget->quick << 1 | (commit_ms < SLOW_COMMIT_MS));
}

bool pass_budget_spend(struct pass_budget *budget, unsigned pace_ms, uint64_t pass_ms, double commit_ms,
                       uint64_t now_ms) {
    double took_ms = (double)pass_ms + MIN(MAX(commit_ms, 0), SLOW_COMMIT_MS);
    uint64_t charge_ms = MAX((uint64_t)(TIME_SHARE * took_ms), pace_ms / PASSES_A_PACE);
    uint64_t limit_ms = now_ms + BURST_PACES * (uint64_t)pace_ms;
    // Gathering would make one pass a pace too, so no pass costs more than that.
    budget->spent_ms = MIN(MAX(budget->spent_ms, now_ms) + MIN(charge_ms, pace_ms), limit_ms);
    return budget->spent_ms < limit_ms && __builtin_popcount(budget->quick) >= QUICK_LEAST;
}
