// relay_wake: wakes a sleeping relay. A direct connection LISTENs on `rowbell_events` and holds the awake lock, which
// tells writers that they need not NOTIFY. It also asks for the duty.
//
// Behind a transaction pooler there is no LISTEN and no lock, and the relay polls. A probe, sent on another connection,
// checks that LISTEN delivers. The lock is taken only after a probe has arrived. The log and rowbell_listen_working
// show the result.
//
// A commit that waits for a synchronous standby sends no NOTIFY (schema/base/notify.sql). On such a server the relay
// polls more often, and sends the hints that those commits have left for dispatchers.
#pragma once
#include "common/base/error.h"
#include <uv.h>

struct db_conn;
struct relay_wake;

struct relay_wake_options {
    const char *url, *direct_url; // the second may be NULL
    unsigned probe_every_ms;
    void *arg;
    void (*on_wake)(void *arg);                               // a writer's NOTIFY
    void (*on_synchronous)(void *arg, bool synchronous);      // whether the server has synchronous standbys; repeated
    void (*on_duty)(void *arg, bool in_reserve);              // NULL: always on duty
    void (*on_asleep)(void *arg);                             // answers relay_wake_set_awake(false), later
    void (*on_refused)(void *arg, const struct error *error); // direct_url does not give a session
};

struct relay_wake *relay_wake_new(uv_loop_t *loop, const struct relay_wake_options *options);
void relay_wake_set_awake(struct relay_wake *wake, bool awake);
// Starts probing. Keeps sender, the connection for passes, until the next call.
void relay_wake_probe_from(struct relay_wake *wake, struct db_conn *sender);
void relay_wake_close(struct relay_wake *wake, void (*on_closed)(void *arg), void *arg);
