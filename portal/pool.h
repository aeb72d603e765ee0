// pool: a few database connections. Each runs one call at a time, and waiting calls start in the order of arrival.
// Polls wait in a line of their own, and the two lines take turns. So polls that wake together delay no page.
// The first connection is always open. Each further one opens when a call has to wait, and closes after an idle minute.
//
// After each connect, a connection is used only once its login has passed sql/login_check.sql.
#pragma once
#include "common/db/db_conn.h"
#include "portal/config.h"

struct pool_call {
    const struct db_statement *statement;
    int value_count;
    const char *values[5]; // borrowed until done is called
    uint64_t asked_ms;     // since when the client waits; after some seconds, the call fails instead of starting
    bool is_poll;
    db_done *done;
    void *arg;
    struct pool_call *prev, *next;
};

struct pool_listener {
    void *arg;
    void (*on_change)(void *arg, size_t usable);            // the number of usable connections has changed
    void (*on_fatal)(void *arg, const struct error *error); // the login is refused, or the start has failed
};

// Keeps config. Runs no callback before it returns.
struct pool *pool_new(uv_loop_t *loop, const struct portal_config *config, struct pool_listener listener);
// Keeps the call until its callback, which runs exactly once and in a later turn of the loop. Without a usable
// connection, the call fails and does not wait.
void pool_run(struct pool *pool, struct pool_call *call);
// Judges the result of sql/login_check.sql.
[[nodiscard]] bool pool_login_passes(const struct portal_config *config, const PGresult *result,
                                     struct error *ret_error);
struct db_conn *pool_first_conn(struct pool *pool); // a view, for --check
void pool_close(struct pool *pool);                 // no call may be open
