// db_dial: opens a PostgreSQL connection on a libuv loop. It tries the places of a URL (db_target.h) in turn, each with
// its own time limit. Names go to resolver.h, so that nothing in this process ever waits for a name server.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>
#include <uv.h>

struct db_dial;

struct db_dial_options {
    const char *url; // copied, unless it is a followed value (rotation.h)
    void *arg;
    PQnoticeReceiver on_notice; // set on each connection
    // Exactly one of pg (takes) and error is set. The error never holds the password.
    void (*done)(void *arg, PGconn *pg, const struct error *error);
};

struct db_dial *db_dial_new(uv_loop_t *loop, const struct db_dial_options *options);
// Both call done once, possibly before they return. Only one call may be in progress.
void db_dial_start(struct db_dial *dial);
void db_dial_go_on(struct db_dial *dial, uint64_t waited_ms); // the place that done gave fell silent: try the rest
const char *db_dial_place(const struct db_dial *dial);        // a URL of only that place; a view
const char *db_dial_addresses(const struct db_dial *dial);    // see db_target_addresses
void db_dial_cancel(struct db_dial *dial);                    // done is not called any more
void db_dial_close(struct db_dial *dial, void (*on_closed)(void *arg), void *arg);

constexpr int DB_STALE_PASSWORD_MS = 30000;
// `report` is called each time that a dial of this process has had nothing but refusals of its password for that long,
// if only a restart can change the password.
void db_dial_on_stale_password(void (*report)(const struct error *refusal));
