#include "common/daemon/process_check.h"
#include "common/base/memory.h"
#include "common/db/db_conn.h"
#include "common/db/db_row.h"
#include "db_sql.h"
#include <stdio.h>
#include <stdlib.h>

void process_check_problem(struct process *process, const char *text) {
    error_set(&process->problem, ERROR_PROBLEMS, "%s", text);
}

// ---- the number of connections

enum : int { SCOPE, NAME, MOST, RESERVED, OTHERS, PROGRAM }; // the columns of connection_limits.sql

struct count {
    struct process *process;
    struct process_conns conns;
    int needed;    // of the server's slots; a pooler decides how many its own clients take
    int witnesses; // of the test of a pooler at the direct address (db_setup.c): one at a time for each session
};

static int slots_for_program(const PGresult *limits, int row) {
    return db_int(limits, row, MOST) - db_int(limits, row, RESERVED) - db_int(limits, row, OTHERS);
}

// Describes a limit, and how to raise it so that one more process fits.
static void explain(struct buffer *text, const PGresult *limits, int row, int needed) {
    const char *scope = db_text(limits, row, SCOPE), *name = db_text(limits, row, NAME);
    int reserved = db_int(limits, row, RESERVED), others = db_int(limits, row, OTHERS),
        program = db_int(limits, row, PROGRAM);
    if (name) {
        buffer_format(text, "the %s %s has a limit of %d", scope, name, db_int(limits, row, MOST));
    } else {
        buffer_format(text, "max_connections is %d (%d reserved)", db_int(limits, row, MOST), reserved);
    }
    buffer_format(text, ", with %d in use by this program and %d by others: end sessions, or run `", program, others);
    if (name) {
        buffer_format(text, "alter %s %s connection limit %d`", scope, name, others + program + needed);
    } else {
        buffer_format(text, "alter system set max_connections = %d` and restart PostgreSQL",
                      reserved + others + program + needed);
    }
}

static void print_need(const struct count *count) {
    const struct process_conns *conns = &count->conns;
    printf("%s: needs up to %d connections", count->process->program->name, conns->direct + conns->other);
    if (count->process->config->direct_database_url) {
        printf(", %d of them direct", conns->direct);
    }
    if (count->witnesses > 0) {
        printf("; its test of the pooler briefly uses up to %d more, if they are free", count->witnesses);
    }
    printf("\n");
}

// The program's running processes do not make the check fail: this one may be about to replace one of them.
[[nodiscard]] static bool limits_suffice(const struct count *count, const PGresult *limits, struct error *ret_error) {
    bool ok = true;
    for (int row = 0; ok && row < PQntuples(limits); row++) {
        struct buffer text = {0};
        explain(&text, limits, row, count->needed);
        if (slots_for_program(limits, row) < count->needed) {
            ok = error_set(ret_error, ERROR_CONNECT, "too few connections: it needs %d, but %s", count->needed,
                           text.bytes);
        } else if (slots_for_program(limits, row) - db_int(limits, row, PROGRAM) < count->needed) {
            printf("%s: it can replace a running process, but may have to wait until that has stopped, because %s\n",
                   count->process->program->name, text.bytes);
        }
        buffer_free(&text);
    }
    return ok;
}

static void on_limits(void *arg, const struct db_reply *reply, const struct error *error) {
    struct count *count = arg;
    struct process *process = count->process;
    struct error shortage;
    print_need(count);
    if (error && error->code == ERROR_SQL) { // some servers hide pg_stat_activity
        printf("%s: the limits on connections are unknown: %s\n", process->program->name, error->text);
        error = nullptr;
    } else if (!error && !limits_suffice(count, reply->results[0], &shortage)) {
        error = &shortage;
    }
    if (!error && process->problem.code != ERROR_NONE) {
        error = &process->problem;
    }
    free(count);
    if (error) {
        fflush(stdout);
        process_fail(process, error);
    } else {
        printf("%s: the configuration is valid, and the database is ready\n", process->program->name);
        process_stop(process);
    }
}

void process_check_conns(struct process *process, struct db_conn *conn, struct process_conns conns) {
    bool has_direct = process->config->direct_database_url, pooled = db_conn_is_pooled(conn);
    struct count *count = memory_alloc(sizeof *count);
    *count = (struct count){.process = process, .conns = conns};
    count->needed = has_direct ? conns.direct : pooled ? 0 : conns.direct + conns.other;
    count->witnesses = has_direct && pooled ? conns.direct : 0;
    db_query(conn, &sql_connection_limits, DB_VALUES(process->program->name, pooled ? "t" : "f"), 0, on_limits, count);
}

// ---- the addresses

struct check {
    struct process *process;
    struct process_needs needs;
    struct db_conn_options options;
    struct db_conn *conn;
    bool connected;
};

static void on_up(void *arg, struct db_conn *conn) {
    struct check *check = arg;
    // A connection that is not pooled has a session. A second one might find the last free slot still taken.
    if (!check->options.session && (check->options.direct_url || (check->needs.session && db_conn_is_pooled(conn)))) {
        db_conn_close(conn, nullptr, nullptr);
        check->options.session = true;
        check->conn = db_conn_new(&check->process->loop, &check->options);
        return;
    }
    check->connected = true;
    if (check->needs.count) {
        check->needs.count(check->needs.arg, conn);
    } else {
        process_check_conns(check->process, conn, check->needs.conns);
    }
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct check *check = arg;
    struct error failure = *error;
    if (db_conn_lacks_slot(conn)) {
        error_wrap(&failure, "nothing was checked, because the check itself needs a free connection");
    }
    process_fail(check->process, &failure);
}

static void on_stop(void *arg) {
    struct check *check = arg;
    if (!check->connected && check->process->exit_status == 0) {
        check->process->exit_status = 1; // interrupted by a signal
    }
    db_conn_close(check->conn, free, check);
}

void process_check(struct process *process, struct process_needs needs) {
    struct check *check = memory_alloc(sizeof *check);
    check->process = process;
    check->needs = needs;
    check->options = (struct db_conn_options){.url = process->config->database_url,
                                              .direct_url = process->config->direct_database_url,
                                              .application_name = "rowbell-check",
                                              .writes = needs.writes,
                                              .arg = check,
                                              .on_up = on_up,
                                              .on_down = on_down};
    check->conn = db_conn_new(&process->loop, &check->options);
    process->on_stop = on_stop;
    process->stop_arg = check;
}
