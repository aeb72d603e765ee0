#include "cli/line/connect.h"
#include "cli/line/arguments.h"
#include "cli/line/progress.h"
#include "common/base/flags.h"
#include "common/base/memory.h"
#include "common/base/rotation.h"
#include "common/base/variables.h"
#include "common/db/db_blocking.h"
#include "common/db/db_error.h"
#include "common/db/db_server.h"
#include "common/db/db_session.h"
#include "common/db/db_target.h"
#include "common/db/db_url.h"
#include "common/db/schema_version.h"
#include "common/rules/sqlstates.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char expected_url[] = "expected postgres://user:password@host:5432/database";

bool cli_read_urls(struct cli *cli, struct error *ret_error) {
    char name[VARIABLE_SIZE];
    return option_given(cli, "database-url") || cli->url || cli->direct_url ||
           (variables_read("database-url", FLAG_SECRET, &cli->url, name, ret_error) &&
            variables_read("direct-database-url", FLAG_SECRET, &cli->direct_url, name, ret_error));
}

const char *cli_database_url(const struct cli *cli, bool direct) {
    const char *url = option_value(cli, "database-url");
    return url ? url : direct && cli->direct_url ? cli->direct_url : cli->url;
}

void cli_follow_urls(const struct cli *cli, const char **ret_url, const char **ret_direct_url) {
    const char *url = rotation_follow_variable("database-url", FLAG_SECRET, cli->url);
    const char *direct_url = rotation_follow_variable("direct-database-url", FLAG_SECRET, cli->direct_url);
    db_target_allow_rotation(url);
    db_target_allow_rotation(direct_url);
    *ret_url = url ? url : cli_database_url(cli, false);
    *ret_direct_url = direct_url ? direct_url : *ret_url;
}

const char *cli_message_shown(const char *text) {
    size_t name = strspn(text, "abcdefghijklmnopqrstuvwxyz_.");
    return strncmp(text, "rowbell", 7) == 0 && strncmp(text + name, ": ", 2) == 0 ? text + name + 2 : text;
}

static void print_notice(void *arg, const PGresult *result) {
    const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    fprintf(stderr, "rowbell: %s\n", message ? cli_message_shown(message) : "notice");
    const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
    if (hint) {
        fprintf(stderr, "  %s\n", hint);
    }
}

// ---- statements
//
// The connection may be a transaction pooler's, and then the server's process behind it is somebody else's a moment
// later. So nothing is set for the session and nothing is prepared: each statement goes out in a pipeline behind its
// settings, which are the transaction's, and the two have one Sync.

static const char settings_sql[] =
    "select pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true), "
    "pg_catalog.set_config('jit', 'off', true), pg_catalog.set_config('timezone', 'UTC', true), "
    "pg_catalog.set_config('enable_seqscan', 'off', true), pg_catalog.set_config('enable_bitmapscan', 'off', true), "
    "pg_catalog.set_config('plan_cache_mode', 'auto', true), pg_catalog.set_config('datestyle', 'ISO', true), "
    "pg_catalog.set_config('client_min_messages', 'warning', true), pg_catalog.set_config('row_security', 'off', true), "
    "pg_catalog.set_config('statement_timeout', '30s', true), pg_catalog.set_config('lock_timeout', '10s', true), "
    "pg_catalog.set_config('idle_in_transaction_session_timeout', '30s', true), "
    "pg_catalog.set_config('exit_on_error', 'off', true), " DB_NO_TRANSACTION_TIMEOUT("true");
static const char name_sql[] = "select pg_catalog.set_config('application_name', 'rowbell', true)";

[[nodiscard]] static bool send_all(PGconn *conn, const char *const *before, const char *sql, int value_count,
                                   const char *const *values) {
    if (!PQenterPipelineMode(conn)) {
        return false;
    }
    for (; *before; before++) {
        if (!PQsendQueryParams(conn, *before, 0, nullptr, nullptr, nullptr, nullptr, 0)) {
            return false;
        }
    }
    return PQsendQueryParams(conn, sql, value_count, nullptr, values, nullptr, nullptr, 0) && PQpipelineSync(conn);
}

// The result of the statement, or the first error; owned. NULL: the connection is lost.
static PGresult *run(PGconn *conn, const char *const *before, const char *sql, int value_count,
                     const char *const *values) {
    PGresult *kept = nullptr;
    bool synced = !send_all(conn, before, sql, value_count, values);
    while (!synced && PQstatus(conn) == CONNECTION_OK) {
        progress_await(conn);
        PGresult *result = PQgetResult(conn);
        ExecStatusType status = PQresultStatus(result);
        synced = result && status == PGRES_PIPELINE_SYNC;
        if (!result || synced || status == PGRES_PIPELINE_ABORTED) {
            PQclear(result);
        } else {
            PQclear(kept);
            kept = result;
        }
    }
    PQexitPipelineMode(conn);
    return kept;
}

static const char *const *settings_of(const struct cli *cli) {
    static const char *const settings[] = {name_sql, settings_sql, nullptr};
    return settings + (cli->transaction_sets ? 2 : db_url_named(cli->conn));
}

// PostgreSQL only reports that the transaction is read-only. Another query finds the reason.
static void explain_read_only(struct cli *cli, struct error *error) {
    struct error why;
    static const char *const settings[] = {db_server_settings_sql, nullptr};
    if (strcmp(error->sqlstate, "25006") != 0 && strcmp(error->sqlstate, "0A000") != 0) {
        return;
    }
    if (PQtransactionStatus(cli->conn) != PQTRANS_IDLE) {
        PQclear(PQexec(cli->conn, "rollback"));
    }
    PGresult *server = run(cli->conn, settings, db_server_sql, 0, nullptr);
    if (PQresultStatus(server) == PGRES_TUPLES_OK && !db_server_gives(server, DB_WRITES, &why)) {
        *error = why;
    }
    PQclear(server);
}

[[nodiscard]] static bool take_result(struct cli *cli, PGresult *result, PGresult **ret_result,
                                      struct error *ret_error) {
    ExecStatusType status = PQresultStatus(result);
    if (status == PGRES_TUPLES_OK || status == PGRES_COMMAND_OK || status == PGRES_EMPTY_QUERY) {
        if (ret_result) {
            *ret_result = result;
        } else {
            PQclear(result);
        }
        return true;
    }
    if (PQstatus(cli->conn) == CONNECTION_BAD || !result) {
        error_set(ret_error, ERROR_CONNECT, "the connection to the database was lost: try again");
    } else {
        cli_error_from_result(result, ret_error);
        explain_read_only(cli, ret_error);
    }
    PQclear(result);
    return false;
}

bool cli_query(struct cli *cli, const struct db_statement *statement, int value_count, const char *const *values,
               PGresult **ret_result, struct error *ret_error) {
    return take_result(cli, run(cli->conn, settings_of(cli), statement->sql, value_count, values), ret_result,
                       ret_error);
}

bool cli_query_after(struct cli *cli, const char *setting, const struct db_statement *statement, int value_count,
                     const char *const *values, PGresult **ret_result, struct error *ret_error) {
    const char *const settings[] = {name_sql, settings_sql, setting, nullptr};
    PGresult *result = run(cli->conn, settings + db_url_named(cli->conn), statement->sql, value_count, values);
    return take_result(cli, result, ret_result, ret_error);
}

bool cli_query_brin(struct cli *cli, const struct db_statement *statement, int value_count, const char *const *values,
                    PGresult **ret_result, struct error *ret_error) {
    return cli_query_after(cli, "select pg_catalog.set_config('enable_bitmapscan', 'on', true)", statement, value_count,
                           values, ret_result, ret_error);
}

bool cli_call_unlogged(struct cli *cli, int64_t function_oid, const char *text, struct error *ret_error) {
    PQArgBlock argument = {.len = (int)strlen(text), .u.ptr = (void *)text};
    int answer = 0, answer_bytes = 0;
    PGresult *result = PQfn(cli->conn, (int)function_oid, &answer, &answer_bytes, true, &argument, 1);
    bool ok = PQresultStatus(result) == PGRES_COMMAND_OK;
    if (!ok && PQstatus(cli->conn) == CONNECTION_OK && result) {
        cli_error_from_result(result, ret_error);
    } else if (!ok) {
        error_set(ret_error, ERROR_CONNECT, "the connection to the database was lost: try again");
    }
    PQclear(result);
    return ok;
}

bool cli_script(struct cli *cli, const char *sql, struct error *ret_error) {
    return take_result(cli, PQexec(cli->conn, sql), nullptr, ret_error);
}

// ---- connecting

// Uses SHOW, because the search path may contain another current_setting().
[[nodiscard]] static bool read_search_path(struct cli *cli, struct error *ret_error) {
    PGresult *result = nullptr;
    if (!take_result(cli, PQexec(cli->conn, "show search_path"), &result, ret_error)) {
        return false;
    }
    cli->search_path = memory_copy_text(PQgetvalue(result, 0, 0));
    PQclear(result);
    return true;
}

[[nodiscard]] static bool check_schema(struct cli *cli, enum connect_for purpose, struct error *ret_error) {
    const char *const before[] = {settings_sql, sql_schema_check.sql, nullptr};
    PGresult *result = run(cli->conn, before, schema_version_sql, 0, nullptr);
    bool ok = PQresultStatus(result) == PGRES_TUPLES_OK;
    struct error sql_error = {0};
    if (!ok) {
        db_error_from_result(result, &sql_error);
    }
    bool usable = ((purpose == CONNECT_FOR_PUBLISH || purpose == CONNECT_FOR_APPLY) &&
                   strcmp(sql_error.sqlstate, "42501") == 0) ||
                  (purpose == CONNECT_FOR_DOCTOR && strcmp(sql_error.sqlstate, SCHEMA_IS_DISTURBED) == 0) ||
                  schema_version_check(ok ? result : nullptr, ok ? nullptr : &sql_error, ret_error);
    PQclear(result);
    return usable;
}

// A command may wait for an engine or a person between two statements. The setting is for the session, so it is made
// only if no pooler is in between: a pooler announces an invented process ID.
[[nodiscard]] static bool allow_idling(struct cli *cli, struct error *ret_error) {
    char sql[200];
    snprintf(sql, sizeof sql,
             "select pg_catalog.set_config('idle_session_timeout', '0', false) "
             "where pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d",
             PQbackendPID(cli->conn));
    return PQserverVersion(cli->conn) < 140000 || cli_script(cli, sql, ret_error); // migrate refuses older servers
}

bool cli_connect(struct cli *cli, enum connect_for purpose, struct error *ret_error) {
    if (!cli_read_urls(cli, ret_error)) {
        return false;
    }
    // A pooler may limit the long statements of a migration, and cannot keep the lock of an apply.
    const char *url = cli_database_url(cli, purpose == CONNECT_FOR_MIGRATE || purpose == CONNECT_FOR_APPLY);
    if (!url) {
        return error_set(ret_error, ERROR_USAGE, "no database given: set DATABASE_URL or give --database-url (%s)",
                         expected_url);
    }
    cli->conn = db_blocking_connect(url, ret_error);
    if (!cli->conn) {
        if (ret_error->code == ERROR_TIMEOUT) {
            ret_error->code = ERROR_CONNECT;
            error_wrap(ret_error, "the database did not answer in time");
        }
        size_t length = strlen(ret_error->text);
        if (ret_error->code == ERROR_USAGE) {
            return false; // of the URL itself
        }
        snprintf(ret_error->text + length, sizeof ret_error->text - length,
                 ret_error->code == ERROR_AUTH ? ": check user, password and database name in %s"
                                               : ": is PostgreSQL running, and is %s right?",
                 cli->url_origin ? cli->url_origin : "--database-url or DATABASE_URL");
        return false;
    }
    PQsetNoticeReceiver(cli->conn, print_notice, nullptr);
    cli->transaction_sets = purpose == CONNECT_FOR_MIGRATE;
    return allow_idling(cli, ret_error) && read_search_path(cli, ret_error) &&
           (purpose == CONNECT_FOR_MIGRATE || purpose == CONNECT_FOR_INIT || check_schema(cli, purpose, ret_error));
}

void cli_disconnect(struct cli *cli) {
    // If a client disconnects inside a transaction, a pooler must close the server connection.
    PGTransactionStatusType status = PQtransactionStatus(cli->conn);
    if (status == PQTRANS_INTRANS || status == PQTRANS_INERROR) {
        PQclear(PQexec(cli->conn, "rollback"));
    }
    PQfinish(cli->conn);
    cli->conn = nullptr;
    free(cli->search_path);
    cli->search_path = nullptr;
}

// Remedies for errors whose message is not enough.
static const struct remedy {
    const char *sqlstate;
    const char *text;
} remedies[] = {
    {"42501",
     "use a login with the necessary rights: to publish, the owner of the table and a member of rowbell_publish; for the rest, a "
     "member of rowbell_operator"},
    {"42883", "the schema is older than this program: run rowbell migrate"},
    {SQLSTATE_TABLE_BUSY, "wait until it ends and try again"},
    {"55P03", "another transaction holds the lock: wait until it ends and try again"},
    {"57014", "the statement took too long and was ended"},
};

// Rowbell's own refusals name the right that is missing, and general advice would contradict them.
static bool is_own_refusal(const PGresult *result, const char *sqlstate) {
    const char *origin = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    return strcmp(sqlstate, "42501") == 0 && origin && strcmp(origin, "exec_stmt_raise") == 0;
}

void cli_error_from_result(const PGresult *result, struct error *ret_error) {
    db_error_from_result(result, ret_error);
    const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
    // PostgreSQL's own hint for a missing function speaks of type casts, which is no help here.
    if ((!hint && !is_own_refusal(result, ret_error->sqlstate)) || strcmp(ret_error->sqlstate, "42883") == 0) {
        for (size_t i = 0; i < sizeof remedies / sizeof *remedies; i++) {
            if (strcmp(ret_error->sqlstate, remedies[i].sqlstate) == 0) {
                hint = remedies[i].text;
            }
        }
    }
    struct error plain = *ret_error;
    error_set(ret_error, plain.code, "%s%s%s", cli_message_shown(plain.text), hint ? ": " : "", hint ? hint : "");
    memcpy(ret_error->sqlstate, plain.sqlstate, sizeof plain.sqlstate);
}

bool cli_refusal(struct error *error) {
    if (strncmp(error->sqlstate, "22", 2) == 0) {
        error->code = ERROR_USAGE;
    }
    return false;
}
