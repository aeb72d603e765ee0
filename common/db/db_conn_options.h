// db_conn_options: what the owner of a connection (db_conn.h) asks of it.
#pragma once
#include "common/base/error.h"

struct db_conn;
struct db_statement;

enum db_schema_check {
    DB_CHECK_ALL,     // its owner, its tables and its version
    DB_CHECK_VERSION, // for a login that may read none of its tables
    DB_CHECK_NOTHING,
};

struct db_conn_options {
    const char *url;              // copied, like the next two
    const char *direct_url;       // the same database without a transaction pooler, or NULL
    const char *application_name; // "rowbell-relay"
    bool session;                 // needs a session (LISTEN, session locks). Uses direct_url if given;
                                  // a pooler is ERROR_USAGE. channels imply it
    bool pooled;                  // url leads to a transaction pooler for certain
    bool writes;                  // a standby, or a login that is read-only, is ERROR_READ_ONLY: it waits for
                                  // a server that takes writes
    bool strict;                  // a permanent statement error (db_error_is_lasting) ends the connection
                                  // with that error: for a process with --once
    bool on_demand;               // it rests until db_conn_want
    bool yields;                  // it disconnects, and waits, while a conn without this lacks a slot
    bool avoids_sorts;            // an index gives the order wherever one can
    bool generic_plans;           // PostgreSQL plans each statement once, whatever its parameters
    enum db_schema_check schema_check;
    unsigned statement_timeout_ms;    // 0: 30 s
    unsigned idle_session_timeout_ms; // 0: none. No effect behind a pooler
    unsigned keepalive_ms;            // a trivial query after this idle time; 0: 3 s
    const char *const *channels;      // to LISTEN on, NULL-terminated; static; may be NULL
    // Runs in each new session before on_up; may be NULL. If it returns a text, the session ends with that
    // text as ERROR_USAGE and SQLSTATE_NOT_ADMITTED.
    const struct db_statement *admission;
    const char *admission_value; // its first parameter, before db_conn_addresses; keeps
    void *arg;
    // Each may be NULL. on_up after every (re)connect, before any batch is accepted from elsewhere.
    void (*on_up)(void *arg, struct db_conn *conn);
    // Called once per outage, after the callbacks of the batches in flight. Called again if the error changes to one
    // that needs an operator: of the login, the schema, ERROR_READ_ONLY or ERROR_USAGE. Reconnecting always continues,
    // to survive a failover. first: no connection was ever established (a start with a wrong URL should fail, not
    // wait); unless strict, it is false for ERROR_EARLY, and if the server only has too many connections. ERROR_USAGE
    // means an invalid URL, or a pooler where a session is needed. ERROR_CANCELLED means that it rests, after
    // db_conn_release.
    void (*on_down)(void *arg, struct db_conn *conn, const struct error *error, bool first);
    void (*on_notify)(void *arg, const char *channel, const char *payload);
};
