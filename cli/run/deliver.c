// deliver: runs a relay and a dispatcher with --once until nothing is due, for an application's tests.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/run/program.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/db/db_row.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

// A receiver may write rows, and so cause further events, perhaps without end.
constexpr int ROUNDS_MOST = 20;
constexpr int SILENT_WAIT_MS = 5000;
enum : int { TIME, PENDING, DELIVERED, REST_MS }; // the columns of deliver_progress.sql

// The relay gets NULL for both flags.
[[nodiscard]] static bool run_once(enum program program, const char *egress, const char *customer_egress,
                                   struct error *ret_error) {
    char path[PATH_MAX];
    if (!program_find(program, path, ret_error)) {
        return false;
    }
    pid_t parent = getpid(), child = fork();
    if (child < 0) {
        return error_set(ret_error, ERROR_IO, "fork: %m");
    }
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        if (getppid() == parent) {
            execl(path, path, "--once", egress, customer_egress, (char *)nullptr);
            perror(path);
        }
        _exit(127);
    }
    int status;
    while (waitpid(child, &status, 0) < 0) {
        if (errno != EINTR) {
            return error_set(ret_error, ERROR_IO, "waitpid: %m");
        }
    }
    return (WIFEXITED(status) && WEXITSTATUS(status) == 0) ||
           error_set(ret_error, ERROR_IO, "%s ended with %s %d", program_files[program],
                     WIFEXITED(status) ? "status" : "signal",
                     WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
}

static bool add_range(void *arg, const char *range) {
    buffer_format(arg, ",%s", range);
    return true;
}

// A test's receivers are on the same machine.
static void write_egress(const struct cli *cli, const char *flag, struct buffer *ret_flag) {
    buffer_format(ret_flag, "--%s=127.0.0.0/8,::1", flag);
    option_each(cli, flag, ',', add_range, ret_flag);
}

static bool needs_round(const PGresult *progress) {
    return db_bool(progress, 0, PENDING) || !PQgetisnull(progress, 0, REST_MS);
}

static void await_trackers(const PGresult *progress) {
    int rest_ms = db_int(progress, 0, REST_MS);
    if (rest_ms > SILENT_WAIT_MS) {
        fprintf(stderr, "rowbell: waiting %d s for the `settle` of a tracked type\n", rest_ms / 1000);
    }
    poll(nullptr, 0, rest_ms);
}

// *ret_progress is owned, also after a failure.
[[nodiscard]] static bool run_rounds(struct cli *cli, const char *began, PGresult **ret_progress,
                                     struct error *ret_error) {
    struct buffer egress = {0}, customer_egress = {0};
    write_egress(cli, "allow-egress", &egress);
    write_egress(cli, "allow-customer-egress", &customer_egress);
    bool ok = true;
    for (int round = 0; ok && round < ROUNDS_MOST && (round == 0 || needs_round(*ret_progress)); round++) {
        PGresult *before = *ret_progress;
        const char *times[] = {began, before ? PQgetvalue(before, 0, TIME) : began};
        if (before && !db_bool(before, 0, PENDING)) {
            await_trackers(before);
        }
        *ret_progress = nullptr;
        ok = run_once(PROGRAM_RELAY, nullptr, nullptr, ret_error) &&
             run_once(PROGRAM_DISPATCHER, buffer_cstr(&egress), buffer_cstr(&customer_egress), ret_error) &&
             cli_query_brin(cli, &sql_deliver_progress, 2, times, ret_progress, ret_error);
        PQclear(before);
    }
    buffer_free(&egress);
    buffer_free(&customer_egress);
    return ok;
}

[[nodiscard]] static bool report(const struct cli *cli, const PGresult *progress, const PGresult *failures,
                                 struct error *ret_error) {
    const char *delivered = PQgetvalue(progress, 0, DELIVERED);
    if (cli->json) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "delivered", json_object_new_int64(strtoll(delivered, nullptr, 10)));
        json_object_object_add(json, "failures", output_json_rows(failures));
        output_json(json);
    } else {
        printf("%s delivered\n", delivered);
        if (PQntuples(failures) > 0) {
            output_table(failures);
        }
    }
    if (needs_round(progress)) {
        return error_set(ret_error, ERROR_PROBLEMS,
                         "new events still appear after %d rounds: does a receiver cause the events that it gets?",
                         ROUNDS_MOST);
    }
    return PQntuples(failures) == 0 ||
           error_set(ret_error, ERROR_PROBLEMS, "not everything was delivered: see rowbell job list");
}

bool run_deliver(struct cli *cli, struct error *ret_error) {
    const char *no_times[] = {nullptr, nullptr};
    PGresult *start = nullptr, *progress = nullptr, *failures = nullptr;
    program_export_database_url(cli);
    setenv("ROWBELL_LOG_LEVEL", "warn", 0);
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query_brin(cli, &sql_deliver_progress, 2, no_times, &start, ret_error) &&
              cli_query(cli, &sql_deliver_retry, 0, nullptr, nullptr, ret_error) &&
              run_rounds(cli, PQgetvalue(start, 0, TIME), &progress, ret_error) &&
              cli_query(cli, &sql_deliver_failures, 0, nullptr, &failures, ret_error) &&
              report(cli, progress, failures, ret_error);
    PQclear(start);
    PQclear(progress);
    PQclear(failures);
    return ok;
}
