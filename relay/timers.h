// timers: when this relay fires the due timers. rowbell.timers_step (schema/timers/fire.sql) decides which.
//
// Writers never announce a timer. The relay takes a step beside each pass, at most ten times a second, and in the
// second of the next timer that it knows. While timers are due, steps follow each other with pauses, so that their
// events leave room for the others.
//
// A round through the due timers is one claim of a queue_scan, whose seqs are seconds since 1970.
#pragma once
#include "common/base/closing.h"
#include "common/queue/queue_scan.h"
#include <stdint.h>
#include <uv.h>

struct db_conn;

struct timers {
    // The owner sets these before timers_init.
    void (*on_fired)(void *arg);   // there are new events
    void (*on_drained)(void *arg); // not NULL: step only in timers_drain, and call this when no timer is due
    void *arg;

    struct db_conn *conn;
    uv_timer_t timer;
    bool in_flight;
    int step_size;
    uint64_t began_ms;       // the last step
    uint64_t rests_until_ms; // no step begins earlier
    struct queue_scan scan;
    struct scan_result round; // so far. more: it has found timers
    int64_t resume;           // the second at which the round goes on; 0 between rounds
    bool thorough;            // this round looks behind any number of locked timers
    uint64_t thorough_at_ms;  // the next such round begins no earlier
    int64_t gauges_from;      // no timer is known before this second
};

// Borrows conn. The memory of timers must live until conn has closed.
void timers_init(struct timers *timers, uv_loop_t *loop, struct db_conn *conn);
void timers_on_pass(struct timers *timers);
void timers_drain(struct timers *timers);
void timers_measure(struct timers *timers); // sets the gauges
void timers_close(struct timers *timers, struct closing *closing);
