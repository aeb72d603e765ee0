// db_conn_inside: private declarations shared by db_conn.c and db_setup.c.
#pragma once
#include "common/base/backoff.h"
#include "common/db/db_batch.h"
#include "common/db/db_conn.h"

struct db_target;
struct db_witness;

//   waiting --timer--> starting --socket--> connecting --handshake--> setting up --> up
//      ^                   |                     |                         |         |
//      +-------------------+---------------------+--------conn_drop--------+---------+
//   any but closing --db_conn_close--> closing
enum conn_state { STATE_WAITING, STATE_STARTING, STATE_CONNECTING, STATE_SETTING_UP, STATE_UP, STATE_CLOSING };

struct db_conn {
    uv_loop_t *loop;
    struct db_conn_options options; // url is owned and is the URL in use; direct_url is only tested for NULL
    struct db_target *target;
    bool pooled;        // each transaction may run in another server process: nothing may outlive it
    char *settings_sql; // run per session, or per batch if pooled; NULL before the set-up
    int server_pid;     // the process that answered first
    struct db_witness *witness;
    enum conn_state state;
    PGconn *pg;
    struct watch *watch;
    uv_timer_t timer; // waiting: the backoff; until up: the connect timeout; up: the next deadline
    uv_timer_t keepalive;
    uv_idle_t soon;        // runs deferred callbacks
    uint64_t timer_due_ms; // of the deadline that the timer is set for
    struct backoff backoff;
    struct db_batch_list in_flight;
    struct db_batch_list failed; // their callbacks are pending
    struct db_prepared_set prepared;
    uint64_t up_since_ms;
    uint64_t answered_ms;
    uint64_t sent_ms;
    bool ever_up;
    struct error refused;      // a statement error that makes the connection unusable, or ERROR_NONE
    struct error refusal_told; // the last one that was logged
    struct error fatal_notice; // a FATAL message that came between batches: the reason for the loss that follows
    // The pending call of on_down.
    bool down_owed;
    bool down_told; // in this outage
    struct error down_error;
    void (*on_closed)(void *arg);
    void *closed_arg;
};

void db_conn_drop(struct db_conn *conn, const struct error *why); // goes to `waiting`; copies why first
void db_conn_is_set_up(struct db_conn *conn);                     // the set-up's end

// ---- db_setup.c
void db_setup_start(struct db_conn *conn); // in `setting up`; ends with db_conn_is_set_up or db_conn_drop
void db_setup_stop(struct db_conn *conn);  // allowed in any state
