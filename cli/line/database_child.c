// The child is forked without exec, so no URL appears in a command line, and all children get the same rowbell.yaml,
// even from a pipe. It writes its output and its outcome to files in memory, and never waits for the parent to read
// them.
#include "cli/line/database_child.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "common/base/clock.h"
#include "common/base/config_parse.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

// ---- in the child

[[nodiscard]] static bool add_rows(struct cli *cli, const struct db_statement *statement, json_object *outcome,
                                   const char *key, struct error *ret_error) {
    PGresult *rows;
    if (!cli_query(cli, statement, 0, nullptr, &rows, ret_error)) {
        return false;
    }
    json_object_object_add(outcome, key, output_json_rows(rows));
    PQclear(rows);
    return true;
}

[[nodiscard]] static bool describe(struct cli *cli, bool compares, json_object *outcome, struct error *ret_error) {
    cli->transaction_sets = false;
    return ((PQtransactionStatus(cli->conn) == PQTRANS_IDLE || cli_script(cli, "rollback", ret_error)) &&
            add_rows(cli, &sql_database_place, outcome, "place", ret_error) &&
            (!compares || add_rows(cli, &sql_database_claims, outcome, "claims", ret_error))) ||
           error_wrap(ret_error, "comparing it with the other databases");
}

[[noreturn]] static void work_and_exit(struct cli *cli, const struct database_work *work,
                                       const struct database_turns *turns, int outcome_fd) {
    setvbuf(stdout, nullptr, _IOLBF, 0); // an apply that is killed has still reported its changes
    progress_enable();                   // turns it off, because stderr is a pipe now
    struct error error = {0}, later = {0};
    json_object *outcome = json_object_new_object();
    bool ok = database_turn_take(turns, cli, work->changes, &error) && work->run(cli, work->arg, &error);
    if (PQstatus(cli->conn) == CONNECTION_OK && !describe(cli, work->compares, outcome, &later) && ok) {
        ok = false;
        error = later;
    }
    cli_disconnect(cli);
    database_turn_stop_clock();
    if (fflush(stdout) != 0 || ferror(stdout)) {
        ok = error_set(&error, ERROR_IO, "standard output: %m");
    }
    json_object_object_add(outcome, "code", json_object_new_int(ok ? ERROR_NONE : (int)error.code));
    json_object_object_add(outcome, "error", json_object_new_string(ok ? "" : error.text));
    _exit(json_object_to_fd(outcome_fd, outcome, JSON_C_TO_STRING_PLAIN) == 0 ? 0 : 1);
}

// ---- in the parent

static void close_fd(int *fd) {
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = -1;
}

void database_child_start(struct database_child *child, const struct listed_database *database, struct cli *cli,
                          const struct database_work *work, const struct database_turns *turns) {
    *child = (struct database_child){.name = database->name,
                                     .timeout_ms = turns->timeout_ms,
                                     .stdout_fd = memfd_create("output", MFD_CLOEXEC),
                                     .outcome_fd = memfd_create("outcome", MFD_CLOEXEC)};
    int ends[2] = {-1, -1};
    pid_t parent = getpid();
    signal(SIGCHLD, SIG_DFL); // if our own parent ignores it, waitpid would tell nothing
    child->pid =
        turns->fd >= 0 && child->stdout_fd >= 0 && child->outcome_fd >= 0 && pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child->pid == 0) {
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent || dup2(ends[1], STDERR_FILENO) < 0 ||
            dup2(child->stdout_fd, STDOUT_FILENO) < 0) {
            _exit(1);
        }
        cli->url = database->url;
        cli->url_origin = "its line of --databases";
        work_and_exit(cli, work, turns, child->outcome_fd);
    }
    if (child->pid < 0) {
        error_set(&child->error, ERROR_IO, "cannot start a process: %m");
        child->ended_ms = clock_ms();
        close_fd(&ends[0]);
    }
    child->stderr_fd = ends[0];
    close_fd(&ends[1]);
}

static void pass_line(struct database_child *child) {
    static const char prefix[] = "rowbell: ";
    const char *line = buffer_cstr(&child->line);
    fprintf(stderr, "%s%s: %s\n", prefix, child->name,
            line + (strncmp(line, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0));
    buffer_clear(&child->line);
}

static void read_whole(int fd, struct buffer *ret_text) {
    char bytes[16384];
    for (ssize_t length; (length = pread(fd, bytes, sizeof bytes, (off_t)ret_text->length)) > 0;) {
        buffer_append(ret_text, bytes, (size_t)length);
    }
}

static void reap(struct database_child *child) {
    int status = 0;
    while (waitpid(child->pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (child->line.length > 0) {
        pass_line(child);
    }
    close_fd(&child->stderr_fd);
    child->ended_ms = clock_ms();
    read_whole(child->stdout_fd, &child->output);
    struct buffer outcome = {0};
    read_whole(child->outcome_fd, &outcome);
    child->outcome = json_tokener_parse(buffer_cstr(&outcome));
    buffer_free(&outcome);
    if (child->outcome) {
        error_set(&child->error, (enum error_code)json_object_get_int(json_object_object_get(child->outcome, "code")),
                  "%s", json_object_get_string(json_object_object_get(child->outcome, "error")));
    } else if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM) {
        struct buffer limit = {0};
        config_write_duration(&limit, child->timeout_ms);
        error_set(&child->error, ERROR_TIMEOUT, "not finished after %s: check the database, or raise --timeout",
                  limit.bytes);
        buffer_free(&limit);
    } else if (WIFSIGNALED(status)) {
        error_set(&child->error, ERROR_IO, "its process was ended by signal %d", WTERMSIG(status));
    } else {
        error_set(&child->error, ERROR_IO, "its process ended with status %d and no result", WEXITSTATUS(status));
    }
}

void database_child_read(struct database_child *child) {
    char bytes[4096];
    ssize_t length = read(child->stderr_fd, bytes, sizeof bytes);
    if (length == 0 || (length < 0 && errno != EINTR)) {
        reap(child);
    }
    for (ssize_t i = 0; i < length; i++) {
        if (bytes[i] == '\n') {
            pass_line(child);
        } else {
            buffer_char(&child->line, bytes[i]);
        }
    }
}

void database_child_close(struct database_child *child) {
    close_fd(&child->stdout_fd);
    close_fd(&child->outcome_fd);
    buffer_free(&child->line);
    buffer_free(&child->output);
    json_object_put(child->outcome);
}
