// queue_scan: decides which range of a queue the next claim covers. Pure. docs/internals/decisions/0003 has the
// reasons.
//
// Finished rows stay in a queue's index until vacuum removes them, and any old snapshot stops vacuum. A claim that
// starts at seq 0 reads all of them. So a claim is one of three:
//
//   seq  0 ............ cheap_below ..................... base ................. from .............>
//        | vacuumed: one step | finished rows: short steps | now and then a claim | most claims start
//        |<-------------------- a sweep ------------------>| starts at the base   | here
//
// `from` follows the work that claims find, and hints lower it. The base rises when a claim from there reads too much,
// and returns after a cheap sweep. Steps alternate with the other claims. Usually the base is 0, and there are no
// steps. Nothing here is a cursor: work that no hint names is found by a claim from the base, or by a sweep.
#pragma once
#include <stdint.h>

constexpr int SCAN_ENTRIES = 50000; // index entries that a claim should read at most
constexpr int SCAN_CHEAP_MS = 2;    // a claim that is faster has read far fewer
constexpr int SCAN_PAUSE_MS = 200;  // the defaults for struct queue_scan
constexpr int SCAN_REST_MOST_MS = 60000;

struct scan_range {
    int64_t lowest, highest;
};

// What the database counted during a transaction.
struct scan_cost {
    int64_t entries;  // read from the queue's index, finished rows included
    int64_t newest;   // the highest seq that has been assigned
    int64_t capacity; // the index is too small for more entries than this; 0: unknown
};

struct scan_result {
    int64_t next;          // the seq after the last one that the claim finished; INT64_MAX if it found nothing
    bool more;             // it stopped there, before the end of its range
    uint64_t took_ms;      // the claim's duration
    struct scan_cost cost; // only of a measured claim
};

// Zeroed memory is a valid start.
struct queue_scan {
    uint64_t pause_ms;     // the shortest pause between two claims from the base
    uint64_t rest_most_ms; // the longest pause between two sweeps from seq 0
    int64_t most_width;    // of a step
    int64_t most_seqs;     // a first sweep assumes that all finished rows are among so many of the newest seqs

    int64_t base;         // INT64_MAX after a timeout, until a claim from the base has been measured
    int64_t from;         // where the next claim starts
    int64_t hinted;       // the lowest seq that a hint has named since the latest claim began
    uint64_t base_at_ms;  // from then on, the next claim starts at the base
    uint64_t base_ms;     // how long the last such claim took
    uint64_t measured_ms; // when one was last measured; 0: never

    // The latest claim.
    struct scan_range range;
    enum { SCAN_GO_ON, SCAN_FROM_BASE, SCAN_STEP } kind;
    bool measured; // its result must have the cost

    struct sweep {
        uint64_t due_ms; // of the next sweep from seq 0
        bool wanted;     // work may wait between wanted_from and the base
        int64_t wanted_from, cheap_below, newest, capacity;
        int timeouts; // of first steps
        bool in_gap;  // the latest step was as wide as a step can be, and almost empty
        bool leaps;   // the step in flight crosses the rest of that gap
        int misses;   // leaps that landed among many finished rows
        bool under_way;
        struct scan_range step;
        int64_t first, width, entries;
        bool backlog;                   // the latest step found more work than it could take
        uint64_t step_ms;               // when it ended
        uint64_t search_ms, backlog_ms; // the time of the other steps, and of such steps
    } sweep;
};

// Work may wait from this seq on. INT64_MAX says nothing.
void queue_scan_hint(struct queue_scan *scan, int64_t lowest);
// The same for work that only a sweep must cover: a claim has just covered what is above the base.
void queue_scan_hint_below(struct queue_scan *scan, int64_t lowest);
// Hints may have been lost: the next claim starts at the base.
void queue_scan_recheck(struct queue_scan *scan);
// The database knows that nothing waits below `start` (rowbell.queue_start). No claim may be in flight.
void queue_scan_start_at(struct queue_scan *scan, int64_t start, uint64_t now_ms);
// Leaves the work up to `last` to a sweep, so that later work does not wait for it. No claim may be in flight.
void queue_scan_pass_over(struct queue_scan *scan, int64_t last);

// Begins a claim: sets scan->range, kind and measured. A claim that fails needs no other call, unless it timed out.
struct scan_range queue_scan_next(struct queue_scan *scan, uint64_t now_ms);
void queue_scan_done(struct queue_scan *scan, const struct scan_result *result, uint64_t now_ms);
void queue_scan_timed_out(struct queue_scan *scan);

uint64_t
queue_scan_due_ms(const struct queue_scan *scan); // when it wants a claim without a hint; 0: now, UINT64_MAX: never
uint64_t queue_scan_pause_ms(const struct queue_scan *scan,
                             uint64_t took_ms); // after a claim from the base that took so long
