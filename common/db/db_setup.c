// The happy path: one batch without side effects reads the backend's pid, whether the server allows writes, and the
// schema's owner and version. A second one sets the session up (settings, LISTEN, admission).
//
// A pooler announces an invented pid in the handshake. If that pid differs from the backend's, other clients may share
// the backend, and no test can rule that out. So nothing is set for the session or prepared: each batch carries its
// settings.
//
// LISTEN and session locks cannot be limited to a transaction. They are safe behind a pooler in session mode, so a
// connection that needs them and uses --direct-database-url looks for signs of a shared backend:
// - Another connection (a witness) gets our backend. One address may lead to several poolers, and a witness at another
//   pooler sees nothing. So several witnesses connect, one after the other.
// - One of our own batches gets another backend. Every batch tests that first, for as long as the connection lasts.
//
// A pooler that passes both keeps our LISTEN, advisory locks and two rowbell.* variables on its backends, but no
// setting that affects the application. Dispatchers end such a backend if it holds their locks and is idle for 10 s.
#include "common/db/db_setup.h"
#include "common/db/db_row.h"
#include "common/db/db_server.h"
#include "common/db/db_session.h"
#include "common/db/db_url.h"
#include "common/db/schema_version.h"
#include "common/rules/sqlstates.h"
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int WITNESSES = 10;
enum : int { LOOK_SETTINGS, LOOK_SERVER, LOOK_OWNER, LOOK_VERSION }; // places in setup->statements

static const char past_it[] = "LISTEN and session locks need a session of their own";

// ---- questions

static void statement_add(struct db_setup *setup, struct db_batch *batch, int index, const char *sql) {
    setup->statements[index] = (struct db_statement){nullptr, sql};
    db_batch_add(batch, &setup->statements[index], 0, nullptr);
}

const char *db_setup_version_sql(const struct db_setup *setup) {
    return setup->options->schema_check == DB_CHECK_ALL ? schema_version_sql : schema_version_public_sql;
}

static void look_ask(struct db_setup *setup, struct db_batch *batch) {
    statement_add(setup, batch, LOOK_SETTINGS, db_server_settings_sql);
    statement_add(setup, batch, LOOK_SERVER, db_server_sql);
    if (setup->options->schema_check == DB_CHECK_ALL) {
        statement_add(setup, batch, LOOK_OWNER, sql_schema_check.sql);
    }
    if (setup->options->schema_check != DB_CHECK_NOTHING) {
        statement_add(setup, batch, LOOK_VERSION, db_setup_version_sql(setup));
    }
}

static void session_ask(struct db_setup *setup, struct db_batch *batch) {
    const char *const *channels = setup->options->channels;
    if (!setup->pooled) {
        statement_add(setup, batch, 0, setup->settings_sql);
    }
    for (int i = 0; channels && channels[i]; i++) {
        assert(i < DB_SETUP_MAX_CHANNELS);
        char *quoted = PQescapeIdentifier(setup->pg, channels[i], strlen(channels[i]));
        buffer_format(&setup->listens[i], "listen %s", quoted ? quoted : "");
        PQfreemem(quoted);
        statement_add(setup, batch, 1 + i, setup->listens[i].bytes);
    }
    if (setup->options->admission) {
        setup->admission = (struct db_statement){nullptr, setup->options->admission->sql};
        db_batch_add(batch, &setup->admission, DB_VALUES(setup->options->admission_value, setup->addresses));
    }
}

void db_setup_ask(struct db_setup *setup, struct db_batch *batch) {
    if (setup->stage == SETUP_LOOK) {
        look_ask(setup, batch);
    } else {
        session_ask(setup, batch);
    }
}

// ---- answers

static enum db_setup_next backend_is_shared(struct error *ret_error) {
    error_set(ret_error, ERROR_USAGE,
              "--direct-database-url leads to a transaction pooler: give an address that bypasses it, since %s",
              past_it);
    return DB_SETUP_FAILED;
}

static void settings_make(struct db_setup *setup, const PGresult *server) {
    struct db_conn_options options = *setup->options;
    if (db_url_named(setup->pg)) {
        options.application_name = nullptr;
    }
    setup->settings_sql = db_session_settings_sql(&options, setup->pooled);
    if (!setup->pooled) {
        return;
    }
    const char **next = setup->prelude;
    if (!db_server_reads_committed(server)) {
        *next++ = db_session_isolation_sql;
    }
    *next++ = setup->settings_sql;
    if (options.session) {
        // SQL cannot raise an error, but a failing cast does, and the server's log shows its text.
        snprintf(setup->guard_sql, sizeof setup->guard_sql,
                 "select (case when pg_backend_pid() <> %d then 'Rowbell needs a session of its own' end)::int",
                 setup->server_pid);
        *next = setup->guard_sql;
    }
}

bool db_setup_guard_failed(const PGresult *result, struct error *ret_error) {
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    if (!sqlstate || strcmp(sqlstate, "22P02") != 0) {
        return false;
    }
    backend_is_shared(ret_error);
    return true;
}

[[nodiscard]] static enum db_setup_next session_choose(struct db_setup *setup, const PGresult *server,
                                                       struct error *ret_error) {
    const struct db_conn_options *options = setup->options;
    setup->server_pid = db_server_pid(server);
    setup->primary_started_us = db_server_primary_started_us(server);
    setup->pooled = options->pooled || setup->server_pid != PQbackendPID(setup->pg);
    setup->stage = SETUP_SESSION;
    settings_make(setup, server);
    if (!setup->pooled) {
        return DB_SETUP_ASK;
    }
    if (!options->session) {
        return DB_SETUP_DONE;
    }
    if (options->direct_url) {
        return DB_SETUP_OPEN_WITNESS;
    }
    error_set(ret_error, ERROR_USAGE,
              "a connection pooler answers at --database-url, and %s: give --direct-database-url, an address that "
              "leads past it (or the same again, if the pooler keeps a session for each client)",
              past_it);
    return DB_SETUP_FAILED;
}

[[nodiscard]] static enum db_setup_next look_answered(struct db_setup *setup, const struct db_reply *reply,
                                                      const struct error *error, struct error *ret_error) {
    const struct db_conn_options *options = setup->options;
    enum db_need need = options->writes ? DB_WRITES : options->channels ? DB_LISTENS : DB_READS;
    if (error) {
        *ret_error = *error;
        if (options->schema_check == DB_CHECK_NOTHING) {
            error_wrap(ret_error, "inspect the server");
        } else if (options->schema_check == DB_CHECK_VERSION && strcmp(error->sqlstate, "42501") == 0) {
            error_set(ret_error, ERROR_SCHEMA,
                      "this login may not call Rowbell's functions (%s): grant usage on schema rowbell to %s; "
                      "`rowbell migrate` restores the right to the functions",
                      error->text, PQuser(setup->pg));
        } else {
            (void)schema_version_check(nullptr, error, ret_error); // names the cause, such as a missing schema
        }
        return DB_SETUP_FAILED;
    }
    if (!db_server_gives(reply->results[LOOK_SERVER], need, ret_error) ||
        (options->schema_check != DB_CHECK_NOTHING &&
         !schema_version_check(reply->results[reply->count - 1], nullptr, ret_error))) {
        return DB_SETUP_FAILED;
    }
    return session_choose(setup, reply->results[LOOK_SERVER], ret_error);
}

enum db_setup_next db_setup_answer(struct db_setup *setup, const struct db_reply *reply, const struct error *error,
                                   struct error *ret_error) {
    if (setup->stage == SETUP_LOOK) {
        return look_answered(setup, reply, error, ret_error);
    }
    if (error) {
        *ret_error = *error;
        error_wrap(ret_error, "set the session up");
        return DB_SETUP_FAILED;
    }
    const char *refusal = setup->options->admission ? db_text(reply->results[reply->count - 1], 0, 0) : nullptr;
    if (refusal) {
        error_set(ret_error, ERROR_USAGE, "%s", refusal);
        memcpy(ret_error->sqlstate, SQLSTATE_NOT_ADMITTED, sizeof SQLSTATE_NOT_ADMITTED);
        return DB_SETUP_FAILED;
    }
    return DB_SETUP_DONE;
}

enum db_setup_next db_setup_witnessed(struct db_setup *setup, int pid, struct error *ret_error) {
    if (pid == setup->server_pid) {
        return backend_is_shared(ret_error);
    }
    // A missing answer proves nothing: a session pooler may have no backend left for a witness.
    return pid && ++setup->witnesses < WITNESSES ? DB_SETUP_OPEN_WITNESS : DB_SETUP_ASK;
}

// ---- life cycle

void db_setup_init(struct db_setup *setup, const struct db_conn_options *options, PGconn *pg, const char *addresses) {
    *setup = (struct db_setup){.options = options, .pg = pg, .addresses = addresses, .stage = SETUP_LOOK};
}

void db_setup_close(struct db_setup *setup) {
    free(setup->settings_sql);
    for (int i = 0; i < DB_SETUP_MAX_CHANNELS; i++) {
        buffer_free(&setup->listens[i]);
    }
    *setup = (struct db_setup){0};
}
