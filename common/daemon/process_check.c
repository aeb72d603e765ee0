#include "common/daemon/process_check.h"
#include "common/base/memory.h"
#include "common/db/db_conn.h"
#include <stdio.h>
#include <stdlib.h>

struct check {
    struct process *process;
    struct db_conn_options options;
    struct db_conn *conn;
    bool wants_session;
    bool passed;
};

void process_check_pass(struct process *process) {
    printf("%s: the configuration is valid, and the database is ready\n", process->program->name);
    process_stop(process);
}

static void on_up(void *arg, struct db_conn *conn) {
    struct check *check = arg;
    if (check->wants_session && !check->options.session) {
        db_conn_close(conn, NULL, NULL);
        check->options.session = true;
        check->conn = db_conn_new(&check->process->loop, &check->options);
        return;
    }
    check->passed = true;
    process_check_pass(check->process);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct check *check = arg;
    process_fail(check->process, error);
}

static void on_stop(void *arg) {
    struct check *check = arg;
    if (!check->passed && check->process->exit_status == 0) {
        check->process->exit_status = 1; // interrupted by a signal
    }
    db_conn_close(check->conn, free, check);
}

void process_check(struct process *process, struct process_needs needs) {
    struct check *check = memory_alloc(sizeof *check);
    check->process = process;
    check->wants_session = needs.session || process->config->direct_database_url;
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
