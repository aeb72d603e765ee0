// connect: the database connection of a command. It uses blocking libpq calls.
#pragma once
#include "cli/line/command.h"
#include "common/db/db_conn.h"

enum connect_for {
    CONNECT_FOR_WORK,    // needs a compatible schema; statements time out after 30 s
    CONNECT_FOR_PUBLISH, // the same, but needs no right to read our tables
    CONNECT_FOR_APPLY,   // as for publish, and --direct-database-url wins
    CONNECT_FOR_DOCTOR,  // the same, but accepts a damaged schema (common/db/schema_version.h)
    CONNECT_FOR_INIT,    // any schema or none
    CONNECT_FOR_MIGRATE, // any schema or none, no statement limit, --direct-database-url wins
};

// Sets cli->conn. Errors: ERROR_USAGE (no URL, or a malformed one), ERROR_CONNECT or ERROR_AUTH, ERROR_SCHEMA. Texts
// carry the remedy and never the URL, which may hold a password.
[[nodiscard]] bool cli_connect(struct cli *cli, enum connect_for purpose, struct error *ret_error);
// The part of cli_connect that reads the variables. It does so only once, because a file may be a pipe.
[[nodiscard]] bool cli_read_urls(struct cli *cli, struct error *ret_error);
void cli_disconnect(struct cli *cli);
// After cli_connect: the URL from the flag or the environment (a view), or NULL. direct: prefers DIRECT_DATABASE_URL to
// DATABASE_URL.
const char *cli_database_url(const struct cli *cli, bool direct);
// The same for a command that runs long: a URL from a file becomes a followed value (common/base/rotation.h).
void cli_follow_urls(const struct cli *cli, const char **ret_url, const char **ret_direct_url);

// These functions leave no session state, so they work through a transaction pooler. If the database is read-only, the
// error (ERROR_READ_ONLY) gives the reason.
//
// Runs one statement with text parameters. On success, the caller owns *ret_result.
[[nodiscard]] bool cli_query(struct cli *cli, const struct db_statement *statement, int value_count,
                             const char *const *values, PGresult **ret_result, struct error *ret_error);
// The same with bitmap scans allowed, which a BRIN index needs.
[[nodiscard]] bool cli_query_brin(struct cli *cli, const struct db_statement *statement, int value_count,
                                  const char *const *values, PGresult **ret_result, struct error *ret_error);
// Like cli_query, after a statement that changes a setting for the transaction, unless that is NULL.
[[nodiscard]] bool cli_query_after(struct cli *cli, const char *setting, const struct db_statement *statement,
                                   int value_count, const char *const *values, PGresult **ret_result,
                                   struct error *ret_error);
// Calls a function from text to int through libpq's fast path, whose argument the server never logs. Unlike the
// others, it needs an open transaction, which a pooler keeps on one session.
[[nodiscard]] bool cli_call_unlogged(struct cli *cli, int64_t function_oid, const char *text, struct error *ret_error);
// Runs several statements without parameters and discards their rows.
[[nodiscard]] bool cli_script(struct cli *cli, const char *sql, struct error *ret_error);
// Fills an error from a failed result: its message and hint, with a remedy where there is a usual one.
void cli_error_from_result(const PGresult *result, struct error *ret_error);

// Gives a change of the configuration the exit status of a wrong argument, if the database has refused its values.
// Returns false.
[[nodiscard]] bool cli_refusal(struct error *error);
// Returns a view of a message of the database, without a prefix such as "rowbell.publish: ", which only helps in SQL.
const char *cli_message_shown(const char *text);
