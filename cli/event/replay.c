// replay: queues past events for one subscription. Each step is one transaction, so locks are short.
#include "cli/event/scan.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/parameters.h"
#include "cli/line/patterns.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "cli/subscription/option_values.h"
#include "common/db/db_row.h"
#include <stdlib.h>

[[nodiscard]] static bool replay(struct cli *cli, const char *since, const char *until, const char *rate,
                                 struct error *ret_error) {
    enum : int { QUEUED, LAST_SEQ, BEGAN_AT, ERASED };
    static const struct scan scan = {.noun = "events", .verb = "queued"};
    struct buffer buffer = {0};
    const char *types = patterns_array(cli, "type", &buffer);
    const char *dry_run = option_given(cli, "dry-run") ? "t" : "f", *again = option_given(cli, "again") ? "t" : "f";
    const char *after = "0", *began_at = nullptr; // views of the last result
    PGresult *last = nullptr;
    struct scan_count count = {0};
    bool ok = true;
    while (ok && after) {
        PGresult *result = nullptr;
        ok = cli_query(cli, &sql_replay,
                       DB_VALUES(cli->arguments[0], since, until, after, dry_run, again, types, rate, began_at,
                                 DB_INT(count.changed)),
                       &result, ret_error);
        PQclear(last);
        last = result;
        if (ok) {
            count.changed += db_int64(result, 0, QUEUED);
            count.erased += db_int64(result, 0, ERASED);
            after = db_text(result, 0, LAST_SEQ);
            began_at = db_text(result, 0, BEGAN_AT);
            progress_show("%lld %s", (long long)count.changed, scan.noun);
        }
    }
    PQclear(last);
    buffer_free(&buffer);
    return scan_report(cli, &scan, count, ok, ret_error);
}

bool run_replay(struct cli *cli, struct error *ret_error) {
    if (!option_given(cli, "since")) {
        return error_set(ret_error, ERROR_USAGE, "--since is missing: a time (2026-11-29T20:00Z) or an age (2h)");
    }
    char *since = nullptr, *until = nullptr;
    json_object *settings = json_object_new_object();
    bool ok = option_values_of_flag(cli, "rate", option_rule_find("rate"), settings, ret_error) &&
              cli_connect(cli, CONNECT_FOR_WORK, ret_error) && parameter_time(cli, "since", &since, ret_error) &&
              parameter_time(cli, "until", &until, ret_error) &&
              replay(cli, since, until, json_object_get_string(json_object_object_get(settings, "rate")), ret_error);
    json_object_put(settings);
    free(since);
    free(until);
    return ok;
}
