// low_water: decides where a claim starts in the index of waiting events. Pure.
//
// Events that were fanned out stay in that index until vacuum removes them, and any old snapshot stops vacuum. A claim
// that starts at the front reads all of them. The window lets it start later (docs/internals/decisions/0003 has the
// proof):
//
//   seq  0 ........... floor of A ........... floor of B ........... top ...........>
//          all done    | only the open        | only A and B can     | not examined
//                      | transaction A can    | add events here      | yet
//               low-water mark   add events here
//
// A claim starts above the top. If A or B has ended in the claim's snapshot, it starts above that writer's floor.
// The window is where this queue's scan goes on (common/queue/queue_scan.h), and never a cursor. A claim from the base
// finds the events that this relay skipped because they were locked, and that their holder did not fan out. If the
// window reaches below the base, steps cover the difference.
#pragma once
#include "common/queue/queue_scan.h"
#include <stdint.h>

constexpr int LOW_WATER_SAMPLES = 64;
constexpr int LOW_WATER_WRITERS = 128;

// The last value of the sequence, and a transaction id that was assigned after it was read. A writer gets its id before
// its first seq. So a transaction with this id or a higher one writes only above this seq.
struct low_water_sample {
    int64_t seq;
    uint64_t xid;
};

// Every transaction below xmax has ended, except those listed. If more are running than fit, xmax is the first id that
// does not fit.
struct low_water_snapshot {
    uint64_t xmax;
    int running_count;
    uint64_t running[LOW_WATER_WRITERS]; // ascending
};

struct low_water_window {
    int64_t top;     // 0: no window
    int64_t highest; // the claim ends here; only a step has a limit
    int writer_count;
    struct low_water_writer {
        uint64_t xid;
        int64_t floor;            // all events of this transaction are above it
    } writers[LOW_WATER_WRITERS]; // ascending
};

// What the claim of a pass found.
struct low_water_claim {
    int64_t lowest, highest; // claimed seqs; 0 if there were none
    bool full;               // a whole batch: more events may wait above highest
    bool unfinished;         // some claimed events were not fanned out
    double duration_ms;
    struct low_water_snapshot snapshot;
    struct scan_cost cost;
};

struct low_water {
    struct low_water_window window;
    struct queue_scan scan;
    bool needed; // a claim from the base is expensive, or there is a backlog
    uint64_t sampled_at_ms;
    struct low_water_sample samples[LOW_WATER_SAMPLES]; // oldest first
    int sample_count;
};

// What the next pass must do.
struct low_water_plan {
    struct low_water_window window;
    bool sample;  // take a sample first
    bool measure; // fill low_water_claim.cost
};

// Reads the text form of a pg_snapshot, "xmin:xmax:id,id".
struct low_water_snapshot low_water_snapshot_parse(const char *text);

void low_water_init(struct low_water *water, uint64_t sweep_every_ms); // the longest pause between two sweeps
void low_water_forget(struct low_water *water);                        // after each error and on each new connection
struct low_water_plan low_water_begin_pass(struct low_water *water, uint64_t now_ms);
void low_water_on_sample(struct low_water *water, const struct low_water_sample *sample, uint64_t now_ms);
void low_water_on_pass(struct low_water *water, const struct low_water_claim *claim, uint64_t now_ms);
struct low_water_window low_water_pending(const struct low_water *water); // where the gauges count
int64_t low_water_mark(const struct low_water *water); // no transaction can add an event at or below it
