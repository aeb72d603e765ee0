// job: lists jobs and attempts; retries or cancels one job. requeue.c handles many jobs at once.
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/list.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include "common/rules/states.h"
#include <stdio.h>
#include <string.h>

bool run_job_list(struct cli *cli, struct error *ret_error) {
    return list_some(cli, &sql_job_list, "state", job_state_names, "subscription", ret_error);
}

bool run_attempt_list(struct cli *cli, struct error *ret_error) {
    return list_some(cli, &sql_attempt_list, "class", attempt_class_names, "subscription", ret_error);
}

static void print_job(const struct cli *cli, const char *key, const char *value, const char *text) {
    const char *name = cli->arguments[0], *event = cli->arguments[1];
    output_done(cli->json, FIELDS("subscription", name, "event", event, key, value), "event %s to %s %s", event, name,
                text);
}

bool run_job_retry(struct cli *cli, struct error *ret_error) {
    PGresult *result = NULL;
    if (!parameter_event(cli->arguments[1], ret_error) || !cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_job_retry, 2, cli->arguments, &result, ret_error)) {
        return false;
    }
    const char *was = PQgetvalue(result, 0, 0);
    bool found = !PQgetisnull(result, 0, 0) ||
                 error_set(ret_error, ERROR_SQL,
                           "event %s never went to %s: see rowbell event show, and rowbell replay for events that it "
                           "never got",
                           cli->arguments[1], cli->arguments[0]);
    if (found) {
        print_job(cli, "was", was,
                  strcmp(was, "open") == 0        ? "is already queued"
                  : strcmp(was, "delivered") == 0 ? "is sent again"
                                                  : "is sent now");
    }
    PQclear(result);
    return found;
}

bool run_job_cancel(struct cli *cli, struct error *ret_error) {
    PGresult *result = NULL;
    if (!parameter_event(cli->arguments[1], ret_error) || !cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_job_cancel, 2, cli->arguments, &result, ret_error)) {
        return false;
    }
    bool found =
        db_bool(result, 0, 0) ||
        error_set(ret_error, ERROR_SQL, "there is no job of event %s to %s: it was delivered, or cancelled already",
                  cli->arguments[1], cli->arguments[0]);
    if (found) {
        print_job(cli, "state", "cancelled", "is cancelled");
    }
    PQclear(result);
    return found;
}
