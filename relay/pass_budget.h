// pass_budget: decides whether a relay can afford one pass for each commit, or must gather events. Pure.
//
// A relay that does not gather sleeps between its passes, so each writer wakes it with a NOTIFY. Such writers commit
// one at a time. Therefore the budget counts their commits too, and is empty while commits are slow (G8).
#pragma once
#include <stdbool.h>
#include <stdint.h>

// Zeroed memory is a valid start: commits count as slow until quick ones were seen.
struct pass_budget {
    uint64_t spent_ms; // past passes have used the budget up to this time
    uint8_t quick;     // a bit for each of the last eight commits that were timed
};

// Notes the time from a writer's last event until the pass that its NOTIFY has started. Its commit took no longer.
void pass_budget_time_commit(struct pass_budget *budget, double commit_ms);
// Charges a pass that has found events, and the commit before it. Returns false if the relay must gather.
bool pass_budget_spend(struct pass_budget *budget, unsigned pace_ms, uint64_t pass_ms, double commit_ms,
                       uint64_t now_ms);
