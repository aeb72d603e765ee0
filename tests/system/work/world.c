#include "tests/system/work/world.h"
#include "common/db/db_session.h"
#include "tests/support/cluster.h"
#include <stdio.h>
#include <stdlib.h>

static struct cluster *server;

PGconn *own_server(void) {
    server = cluster_new();
    cluster_start_primary(server);
    sql_run(own_connect(), "alter system set shared_buffers = '256MB'");
    cluster_shut_down(server);
    cluster_start_again(server);
    const char *url = clusters_url(&server, 1, "read-write"), *out, *err;
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", url), &out, &err) == 0, "%s", err);
    ck_assert_msg(program_run("rowbell", WITH("stream", "on", "--database-url", url), &out, &err) == 0, "%s", err);
    return own_connect();
}

PGconn *own_connect(void) {
    return cluster_connect(server);
}

void make_tables_seem_empty(PGconn *conn) {
    sql_run(conn, "update pg_class set reltuples = 0, relpages = pg_relation_size(oid) / 8192 "
                  "where relnamespace::regnamespace::text in ('rowbell', 'public') and relkind in ('r', 'i')");
}

void use_our_settings(PGconn *conn) {
    char *settings = db_session_settings_sql(&(struct db_conn_options){.statement_timeout_ms = HANG_MS}, false);
    sql_run(conn, settings);
    free(settings);
    sql_run(conn, "set idle_in_transaction_session_timeout = 0"); // a test may be slow
}

void prepare_statement(PGconn *conn, const char *name, const char *sql) {
    PGresult *result = PQprepare(conn, name, sql, 0, nullptr);
    ck_assert_msg(PQresultStatus(result) == PGRES_COMMAND_OK, "%s", PQerrorMessage(conn));
    PQclear(result);
}

void read_sql(struct buffer *sql, const char *folder, const char *name) {
    char path[1000], line[1000];
    snprintf(path, sizeof path, SOURCE_ROOT "/%s/%s", folder, name);
    FILE *file = fopen(path, "r");
    ck_assert_msg(file, "cannot read %s", path);
    while (fgets(line, sizeof line, file)) {
        buffer_text(sql, line);
    }
    fclose(file);
}
