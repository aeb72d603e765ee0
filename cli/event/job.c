// job: lists and counts jobs; lists attempts; requeues, retries and cancels jobs.
#include "cli/event/scan.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include <string.h>

constexpr int COUNT_MOST = 100000;

bool run_job_list(struct cli *cli, struct error *ret_error) {
    struct scan scan = {.step = &sql_job_list, .key_length = 2, .defaults.subscription = cli->arguments[0]};
    return scan_list(cli, &scan, ret_error);
}

bool run_job_count(struct cli *cli, struct error *ret_error) {
    const char *name = cli->arguments[0] ? cli->arguments[0] : option_value(cli, "subscription");
    PGresult *counts = nullptr;
    if (!filter_check_subscription(cli, cli->arguments[0], ret_error) ||
        !cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_job_count, DB_VALUES(name, DB_INT(COUNT_MOST)), &counts, ret_error)) {
        return false;
    }
    bool found =
        PQntuples(counts) > 0 ||
        error_set(ret_error, ERROR_SQL, "there is no subscription named '%s': see rowbell subscription list", name);
    if (found) {
        output_rows(counts, cli->json);
    }
    PQclear(counts);
    return found;
}

bool run_attempt_list(struct cli *cli, struct error *ret_error) {
    struct scan scan = {.step = &sql_attempt_list,
                        .uses_brin = true,
                        .key_length = 4,
                        .defaults = {.subscription = cli->arguments[0], .reads_history = true}};
    return scan_list(cli, &scan, ret_error);
}

bool run_attempt_errors(struct cli *cli, struct error *ret_error) {
    struct scan scan = {.step = &sql_attempt_errors,
                        .uses_brin = true,
                        .defaults = {.subscription = cli->arguments[0], .since = "1h", .reads_history = true}};
    return scan_list(cli, &scan, ret_error);
}

[[nodiscard]] static bool change_jobs(struct cli *cli, const struct db_statement *step, const char *states,
                                      const char *verb, struct error *ret_error) {
    struct filter_defaults defaults = {
        .subscription = cli->arguments[0], .events = cli->arguments[1], .states = states};
    return scan_change(cli, &(struct scan){.step = step, .defaults = defaults, .noun = "jobs", .verb = verb},
                       ret_error);
}

bool run_requeue_jobs(struct cli *cli, struct error *ret_error) {
    const struct db_statement *step = option_given(cli, "matching") ? &sql_requeue_matching : &sql_requeue_jobs;
    return change_jobs(cli, step, "{poisoned}", "requeued", ret_error);
}

// `retried` is the row of sql/job_retry.sql.
static void print_retried(struct cli *cli, const PGresult *retried) {
    const char *name = cli->arguments[0], *event = cli->arguments[1], *was = db_text(retried, 0, 0);
    json_object *waits = json_object_new_array();
    struct error unread; // an application's login may retry its own jobs, but cannot read why they wait
    bool is_known = scan_add_waits(cli, retried, waits, &unread);
    json_object *wait = json_object_array_get_idx(waits, 0);
    if (cli->json) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "subscription", json_object_new_string(name));
        json_object_object_add(json, "event", json_object_new_string(event));
        json_object_object_add(json, "was", json_object_new_string(was));
        if (wait) {
            json_object_object_add(json, "waits", json_object_get(waits));
        }
        output_json(json);
    } else {
        const char *text = strcmp(was, "open") == 0        ? "is already queued"
                           : wait || !is_known             ? "is queued"
                           : strcmp(was, "delivered") == 0 ? "is sent again"
                                                           : "is sent now";
        printf("event %s to %s %s%s%s\n", event, name, text, wait ? ", but " : "",
               wait ? json_object_get_string(json_object_object_get(wait, "detail")) : "");
    }
    json_object_put(waits);
}

bool run_job_retry(struct cli *cli, struct error *ret_error) {
    if (!filter_is_single(cli, cli->arguments[1])) {
        const struct db_statement *step = cli->arguments[1] ? &sql_retry_named : &sql_requeue_jobs;
        return change_jobs(cli, step, "{waiting,poisoned}", "retried", ret_error);
    }
    PGresult *result = nullptr;
    if (!filter_check_single(cli, cli->arguments[1], ret_error) ||
        !cli_query(cli, &sql_job_retry, 2, cli->arguments, &result, ret_error)) {
        return false;
    }
    bool found =
        !PQgetisnull(result, 0, 0) ||
        error_set(
            ret_error, ERROR_SQL,
            "event %s never went to %s: see rowbell event show, and rowbell subscription replay for events that it "
            "never got",
            cli->arguments[1], cli->arguments[0]);
    if (found) {
        print_retried(cli, result);
    }
    PQclear(result);
    return found;
}

bool run_job_cancel(struct cli *cli, struct error *ret_error) {
    if (!filter_is_single(cli, cli->arguments[1])) {
        return change_jobs(cli, &sql_cancel_jobs, "{ready,waiting,held,poisoned}", "cancelled", ret_error);
    }
    PGresult *result = nullptr;
    if (!filter_check_single(cli, cli->arguments[1], ret_error) ||
        !cli_query(cli, &sql_job_cancel, 2, cli->arguments, &result, ret_error)) {
        return false;
    }
    bool found =
        db_bool(result, 0, 0) ||
        error_set(ret_error, ERROR_SQL, "there is no job of event %s to %s: it was delivered, or cancelled already",
                  cli->arguments[1], cli->arguments[0]);
    if (found) {
        const char *name = cli->arguments[0], *event = cli->arguments[1];
        output_done(cli->json, FIELDS("subscription", name, "event", event, "state", "cancelled"),
                    "event %s to %s is cancelled", event, name);
    }
    PQclear(result);
    return found;
}
