// hint: limits the rate of queries caused by NOTIFY. Any login can NOTIFY any channel, so a notification is only a
// hint. Occasional hints cause a query at once. Frequent hints are merged into queries at a steady rate. No hint is
// lost. Pure.
#pragma once
#include <stdint.h>

struct hint_pace {
    unsigned every_ms; // the steady interval between queries
    unsigned burst;    // queries allowed without a delay
    uint64_t spent_ms; // past queries have used the budget up to this time
};

// Returns the earliest time for the next query: now_ms or later.
static inline uint64_t hint_due_ms(const struct hint_pace *pace, uint64_t now_ms) {
    uint64_t credit_ms = (uint64_t)pace->every_ms * pace->burst;
    return pace->spent_ms > now_ms + credit_ms ? pace->spent_ms - credit_ms : now_ms;
}

// Records a query caused by a hint.
static inline void hint_spend(struct hint_pace *pace, uint64_t now_ms) {
    pace->spent_ms = (pace->spent_ms > now_ms ? pace->spent_ms : now_ms) + pace->every_ms;
}
