// db_conn: one PostgreSQL connection on a libuv loop that reconnects automatically.
//
// Happy path: db_conn_new starts connecting (host names are resolved off the loop), inspects the server (a pooler, a
// standby, the schema's owner and version), sets the session up, LISTENs, and calls on_up. Batches are written as they
// are sent; libpq's pipeline mode keeps any
// number in flight, answered in order. Failure: the connection is dropped, every batch in flight gets its callback
// with ERROR_CONNECT (or ERROR_TIMEOUT), on_down is called once, and after a backoff (100 ms growing to 5 s, with
// jitter) it tries again. A batch whose deadline passes drops the connection: a black-holed peer cannot hang a process.
//
// A batch is one or more statements that commit together: the statements between two protocol Syncs are one implicit
// transaction (PostgreSQL docs, 34.5.1.1), so there is no BEGIN, no COMMIT and nothing left open after an error. Each
// statement sees what those before it did; READ COMMITTED gives each a new snapshot.
//
// Every session sets: isolation, synchronous_commit, statement_timeout, lock_timeout, idle and TCP timeouts, jit,
// search_path = pg_catalog, pg_temp, time zone, client_min_messages. Behind any pooler the session may be shared, so
// these are sent with every batch as transaction-local settings, and nothing is prepared. db_setup detects a pooler at
// each connect. If direct_url is given, url is assumed to be a pooler.
#pragma once
#include "common/base/error.h"
#include "common/db/db_conn_options.h"
#include "common/db/db_statement.h"
#include <uv.h>

constexpr int DB_LINGER_MS = 60000; // for db_conn_release, so that work with pauses does not reconnect each time

// These three run no callback before they return.
struct db_conn *db_conn_new(uv_loop_t *loop, const struct db_conn_options *options);
// There is work: a resting conn connects like a new one, and an earlier release is cancelled.
void db_conn_want(struct db_conn *conn);
// There is no work: after this time it disconnects and rests. Repeating the call does not delay that.
void db_conn_release(struct db_conn *conn, unsigned after_ms);
// Every few seconds, one conn of the process checks the schema's version again, and all are dropped if it has changed.
// `report` is called, before on_down, for each conn that meets ERROR_OUTDATED.
void db_conn_on_outdated(void (*report)(void *arg, const struct error *error), void *arg);
bool db_conn_is_resting(const struct db_conn *conn);
bool db_conn_lacks_slot(const struct db_conn *conn); // its last try was refused because of too many connections
bool db_conn_is_read_only(void);    // a conn of this process is down, because the database takes no writes
const char *db_conn_shortage(void); // a static reason while any conn of this process lacks a slot, else NULL
bool db_conn_is_up(const struct db_conn *conn);
bool db_conn_is_pooled(const struct db_conn *conn);        // up, and without settings for the session
bool db_conn_is_starting(const struct db_conn *conn);      // its first try to connect has not ended
const char *db_conn_addresses(const struct db_conn *conn); // while it is up; see db_target_addresses
uint64_t db_conn_answered_ms(const struct db_conn *conn);  // clock_ms of the last answer; 0 before the first
int db_conn_backend_pid(const struct db_conn *conn);       // 0 when down
// In later turns of the loop batches in flight get ERROR_CANCELLED, then on_closed (may be NULL) is called, when the
// memory is gone; their args must live until then. on_up, on_down and on_notify are not called any more. Once only.
// NULL conn is allowed: on_closed is called at once.
void db_conn_close(struct db_conn *conn, void (*on_closed)(void *arg), void *arg);
// Drops the connection and reconnects, as if it had been lost: at once for the server, callbacks and on_down follow
// in the loop's next turn. No effect on a conn that is down.
void db_conn_reset(struct db_conn *conn, const char *reason);

// deadline_ms counts from here; 0: statement_timeout_ms and 5 s. done may be NULL.
void db_batch_send(struct db_batch *batch, unsigned deadline_ms, db_done *done, void *arg);
// The common case: a batch of one.
void db_query(struct db_conn *conn, const struct db_statement *statement, int value_count, const char *const *values,
              unsigned deadline_ms, db_done *done, void *arg);
