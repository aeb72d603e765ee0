// event: lists, requeues and cancels events.
#include "cli/event/scan.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/db/db_row.h"

bool run_event_list(struct cli *cli, struct error *ret_error) {
    return scan_list(cli, &(struct scan){.step = &sql_event_list, .key_length = 1, .defaults.reads_history = true},
                     ret_error);
}

[[nodiscard]] static bool change_events(struct cli *cli, const struct db_statement *step, const char *verb,
                                        struct error *ret_error) {
    struct filter_defaults defaults = {.events = cli->arguments[0], .states = "{poisoned}"};
    return scan_change(cli, &(struct scan){.step = step, .defaults = defaults, .noun = "events", .verb = verb},
                       ret_error);
}

bool run_requeue_events(struct cli *cli, struct error *ret_error) {
    return change_events(cli, &sql_requeue_events, "requeued", ret_error);
}

bool run_event_cancel(struct cli *cli, struct error *ret_error) {
    const char *id = cli->arguments[0];
    if (!filter_is_single(cli, id)) {
        return change_events(cli, &sql_cancel_events, "cancelled", ret_error);
    }
    PGresult *result = nullptr;
    if (!filter_check_single(cli, id, ret_error) || !cli_query(cli, &sql_event_cancel, 1, &id, &result, ret_error)) {
        return false;
    }
    bool found =
        db_bool(result, 0, 0) ||
        error_set(ret_error, ERROR_SQL,
                  "event %s is not poisoned: see rowbell event show; to cancel one job, use rowbell job cancel", id);
    if (found) {
        output_done(cli->json, FIELDS("event", id, "state", "cancelled"), "event %s is cancelled", id);
    }
    PQclear(result);
    return found;
}
