// sweep: keeps the statements on a queue short while vacuum is held back. Pure. docs/decisions/0003 has the reasons.
//
// Finished rows stay in a queue's index until vacuum removes them, and any old snapshot stops vacuum. A statement that
// starts at seq 0 reads all of them. So claims start at the base, which rises whenever a claim from there reads too
// much. The seqs below the base are swept in steps, which alternate with the other claims:
//
//   seq  0 ................... cheap_below ......................... base .............>
//          vacuumed: one step  |  finished rows: many short steps    |  ordinary claims
//
// A sweep starts at once if work may wait below the base, and now and then from seq 0. If a sweep is cheap, the base
// goes down to where it started. Usually the base is 0, and there are no steps.
#pragma once
#include <stdbool.h>
#include <stdint.h>

enum {
    SWEEP_ENTRIES = 50000,     // index entries that a statement should read at most
    SWEEP_REST_MOST_MS = 60000 // the default for sweep.rest_most_ms
};

struct sweep_range {
    int64_t lowest, highest;
};

// What the database counted during a transaction.
struct sweep_walk {
    int64_t entries; // read from the queue's index, finished rows included
    int64_t newest;  // the highest seq that has been assigned
};

// Zeroed memory is a valid start.
struct sweep {
    uint64_t rest_most_ms; // the longest pause between two sweeps from seq 0
    int64_t base;          // INT64_MAX after a timeout, until the next claim from the base has been measured
    int64_t cheap_below, newest;
    int timeouts;    // of first steps
    uint64_t due_ms; // of the next sweep from seq 0
    bool wanted;     // work may wait between wanted_from and the base
    int64_t wanted_from;

    // The sweep that is under way.
    bool under_way;
    bool stepping; // the latest statement is a step
    struct sweep_range step;
    int64_t first, width, entries;
    bool backlog;                   // the latest step found more work than it could take
    uint64_t step_ms;               // when it ended
    uint64_t search_ms, backlog_ms; // the time of the other steps, and of such steps
};

// Work may wait from this seq on. Returns where a claim may start; a sweep will cover the seqs below that.
int64_t sweep_clamp(struct sweep *sweep, int64_t lowest);
uint64_t sweep_due_ms(const struct sweep *sweep); // when the next step is due; 0: now, UINT64_MAX: never

// Call this before each claim. If it returns true, the claim must cover only sweep->step.
bool sweep_begin(struct sweep *sweep, uint64_t now_ms);
// Call this after a step, and regularly after a claim from the base. stopped_at is the first seq that the claim did not
// finish, or INT64_MAX if it reached the end of its range.
void sweep_end(struct sweep *sweep, const struct sweep_walk *walk, int64_t stopped_at, uint64_t now_ms);
// A step or a claim from the base timed out. The next claim that is no step must start at the base, and be reported.
void sweep_timed_out(struct sweep *sweep);
