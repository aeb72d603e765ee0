// pass_clock: how much time a relay leaves between its passes. Pure.
//
// A pass sets work in motion: its own, and that of the later stages. Much of that work does not depend on the number of
// events, so each pass must be paid for with a rest of several times its work. A relay that keeps up with these rests
// sleeps between its passes, and each writer wakes it with a NOTIFY. One that falls behind gathers events.
//
// Writers that notify commit one at a time. So their commits count too, and a relay gathers while they are slow (G8).
#pragma once
#include <stdint.h>

struct pass_work {
    uint64_t took_ms;
    int64_t jobs;
    bool reads_rows;  // a job is a builder's or an index's
    double commit_ms; // from the capture of the newest event until the pass began
};

struct pass_clock {
    unsigned shortest_ms, longest_ms; // of a rest
    double earned_ms;                 // the rest that passes have needed lately
    uint64_t spent_ms;                // the passes of single commits are paid for at this time
    uint8_t quick;                    // a bit for each of the last eight commits that were timed
};

// pace_ms is the shortest rest; with 0, there is none. Commits count as slow until quick ones were seen.
struct pass_clock pass_clock_new(unsigned pace_ms);
// Notes a pass that has found events.
void pass_clock_note(struct pass_clock *clock, const struct pass_work *work);
// The rest of a relay that gathers, and whose passes have found nothing for silent_ms.
unsigned pass_clock_rest_ms(const struct pass_clock *clock, uint64_t silent_ms);
// Charges a pass of a relay that does not gather. Returns false if it must begin to. was_roused: a writer's NOTIFY has
// started the pass, so that writer's commit took no longer than commit_ms.
bool pass_clock_affords(struct pass_clock *clock, const struct pass_work *work, bool was_roused, uint64_t now_ms);
