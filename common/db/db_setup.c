// The happy path: one batch without side effects reads the backend's pid, whether the server allows writes, and the
// schema's owner and version. Then the session is set up (settings, LISTEN). Behind a transaction pooler, each batch
// carries its settings instead.
//
// A pooler reports an invented pid in the handshake. If that pid differs from the backend's, we assume a transaction
// pooler, where session state would leak to other clients. A pooler in session mode is safe, so a connection that needs
// a session and uses --direct-database-url tests further. It and a second connection (the witness) take turns reading
// their backend's pid. If the pids are ever equal, or one changes, transactions share backends.
#include "common/db/db_setup.h"
#include "common/db/db_row.h"
#include "common/db/db_server.h"
#include "common/db/db_session.h"
#include "common/db/db_url.h"
#include "common/db/schema_version.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { SETUP_DEADLINE_MS = 10000, WITNESS_DEADLINE_MS = 2000, WITNESS_ROUNDS = 5 };
enum { LOOK_SETTINGS, LOOK_SERVER, LOOK_OWNER, LOOK_VERSION };

static const char past_it[] = "LISTEN and session locks need a session of their own";

// ---- questions

static void statement_add(struct db_setup *setup, struct db_batch *batch, int index, const char *sql) {
    setup->statements[index] = (struct db_statement){NULL, sql};
    db_batch_add(batch, &setup->statements[index], 0, NULL);
}

static void look_ask(struct db_setup *setup, struct db_batch *batch) {
    statement_add(setup, batch, LOOK_SETTINGS, db_server_settings_sql);
    statement_add(setup, batch, LOOK_SERVER, db_server_sql);
    if (!setup->options->skip_schema_check) {
        statement_add(setup, batch, LOOK_OWNER, sql_schema_check.sql);
        statement_add(setup, batch, LOOK_VERSION, schema_version_sql);
    }
}

static void listen_ask(struct db_setup *setup, struct db_batch *batch) {
    const char *const *channels = setup->options->channels;
    for (int i = 0; channels[i]; i++) {
        assert(i < DB_SETUP_MAX_CHANNELS);
        char *quoted = PQescapeIdentifier(setup->pg, channels[i], strlen(channels[i]));
        buffer_format(&setup->listens[i], "listen %s", quoted ? quoted : "");
        PQfreemem(quoted);
        statement_add(setup, batch, i, setup->listens[i].bytes);
    }
}

unsigned db_setup_ask(struct db_setup *setup, struct db_batch *batch) {
    static const struct db_statement ask_pid = {NULL, "select pg_catalog.pg_backend_pid()"};
    switch (setup->stage) {
    case SETUP_LOOK:
        look_ask(setup, batch);
        break;
    case SETUP_WITNESS_PID:
    case SETUP_OWN_PID:
        db_batch_add(batch, &ask_pid, 0, NULL);
        break;
    case SETUP_SETTINGS:
        statement_add(setup, batch, 0, setup->settings_sql);
        break;
    case SETUP_LISTEN:
        listen_ask(setup, batch);
        break;
    }
    return setup->stage == SETUP_WITNESS_PID ? WITNESS_DEADLINE_MS : SETUP_DEADLINE_MS;
}

// ---- answers

static void settings_make(struct db_setup *setup) {
    struct db_conn_options options = *setup->options;
    if (db_url_named(setup->pg)) {
        options.application_name = NULL;
    }
    setup->settings_sql = db_session_settings_sql(&options, setup->pooled);
}

static enum db_setup_next session_begin(struct db_setup *setup) {
    settings_make(setup);
    setup->stage = SETUP_SETTINGS;
    return DB_SETUP_ASK;
}

static enum db_setup_next session_choose(struct db_setup *setup, const PGresult *server, struct error *ret_error) {
    const struct db_conn_options *options = setup->options;
    setup->server_pid = db_server_pid(server);
    bool direct = setup->server_pid == PQbackendPID(setup->pg);
    setup->pooled = options->pooled || (!direct && !options->session);
    if (setup->pooled) {
        settings_make(setup);
        return db_server_reads_committed(server, ret_error) ? DB_SETUP_DONE : DB_SETUP_FAILED;
    }
    if (direct) {
        return session_begin(setup);
    }
    if (options->direct_url) {
        setup->stage = SETUP_WITNESS_PID;
        return DB_SETUP_ASK_WITNESS;
    }
    error_set(ret_error, ERROR_USAGE,
              "a connection pooler answers at --database-url, and %s: give --direct-database-url, an address that "
              "leads past it (or the same again, if the pooler keeps a session for each client)",
              past_it);
    return DB_SETUP_FAILED;
}

static enum db_setup_next look_answered(struct db_setup *setup, const struct db_reply *reply, const struct error *error,
                                        struct error *ret_error) {
    const struct db_conn_options *options = setup->options;
    enum db_need need = options->writes ? DB_WRITES : options->channels ? DB_LISTENS : DB_READS;
    if (error) {
        *ret_error = *error;
        if (options->skip_schema_check) {
            error_wrap(ret_error, "inspect the server");
        } else {
            schema_version_check(NULL, error, ret_error); // names the cause, such as a missing schema
        }
        return DB_SETUP_FAILED;
    }
    if (!db_server_gives(reply->results[LOOK_SERVER], need, ret_error) ||
        (!options->skip_schema_check && !schema_version_check(reply->results[LOOK_VERSION], NULL, ret_error))) {
        return DB_SETUP_FAILED;
    }
    return session_choose(setup, reply->results[LOOK_SERVER], ret_error);
}

static enum db_setup_next pid_answered(struct db_setup *setup, int pid, struct error *ret_error) {
    bool own = setup->stage == SETUP_OWN_PID;
    if (own ? pid != setup->server_pid : pid == setup->server_pid) {
        error_set(ret_error, ERROR_USAGE,
                  "--direct-database-url leads to a transaction pooler: give an address that bypasses it, since %s",
                  past_it);
        return DB_SETUP_FAILED;
    }
    if (own && ++setup->witness_rounds == WITNESS_ROUNDS) {
        return session_begin(setup);
    }
    setup->stage = own ? SETUP_WITNESS_PID : SETUP_OWN_PID;
    return own ? DB_SETUP_ASK_WITNESS : DB_SETUP_ASK;
}

enum db_setup_next db_setup_answer(struct db_setup *setup, const struct db_reply *reply, const struct error *error,
                                   struct error *ret_error) {
    if (setup->stage == SETUP_LOOK) {
        return look_answered(setup, reply, error, ret_error);
    }
    if (error && setup->stage == SETUP_WITNESS_PID) {
        // A missing answer proves nothing: a session pooler with one backend has none left for the witness.
        return session_begin(setup);
    }
    if (error) {
        *ret_error = *error;
        if (setup->stage != SETUP_OWN_PID) {
            error_wrap(ret_error, "%s", setup->stage == SETUP_LISTEN ? "LISTEN" : "set the session up");
        }
        return DB_SETUP_FAILED;
    }
    if (db_setup_needs_witness(setup)) {
        return pid_answered(setup, db_int(reply->results[0], 0, 0), ret_error);
    }
    if (setup->stage == SETUP_SETTINGS && setup->options->channels) {
        setup->stage = SETUP_LISTEN;
        return DB_SETUP_ASK;
    }
    return DB_SETUP_DONE;
}

bool db_setup_needs_witness(const struct db_setup *setup) {
    return setup->stage == SETUP_WITNESS_PID || setup->stage == SETUP_OWN_PID;
}

// ---- life cycle

void db_setup_init(struct db_setup *setup, const struct db_conn_options *options, PGconn *pg) {
    *setup = (struct db_setup){.options = options, .pg = pg, .stage = SETUP_LOOK};
}

void db_setup_close(struct db_setup *setup) {
    free(setup->settings_sql);
    for (int i = 0; i < DB_SETUP_MAX_CHANNELS; i++) {
        buffer_free(&setup->listens[i]);
    }
    *setup = (struct db_setup){0};
}
