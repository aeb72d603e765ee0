// duty: which replica follows hints, so that the others need not race it. The one that holds a session lock is on
// duty. The others are in reserve: they look for work every DUTY_RESERVE_MS, and go on while they find full batches.
//
// This is a hint and never a right: any replica may claim at any time. So work waits at most DUTY_RESERVE_MS if the
// one on duty is stuck, and a replica that cannot ask for the lock is on duty.
#pragma once
#include "common/base/closing.h"
#include <uv.h>

constexpr int DUTY_RESERVE_MS = 700;
enum duty_kind { DUTY_RELAY, DUTY_APPENDER }; // the second key of LOCK_DUTY

struct db_conn;

struct duty {
    // The owner sets these before duty_start.
    enum duty_kind kind;
    void (*on_change)(void *arg, bool in_reserve); // at the start, a replica is on duty
    void *arg;

    struct db_conn *conn; // NULL until it starts
    uv_timer_t timer;
    bool in_flight, in_reserve;
    int holding_pid; // the session that got the lock; 0: none
};

// Borrows conn, which must be a session of its own. The duty's memory must live until conn has closed.
void duty_start(struct duty *duty, uv_loop_t *loop, struct db_conn *conn);
// Call before closing the connection. Accepts a zeroed duty that never started.
void duty_close(struct duty *duty, struct closing *closing);
