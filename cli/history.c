// history: the dispatchers' samples, in about 60 rows. The console draws its charts from it.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/list.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/base/config.h"
#include "common/db/db_row.h"

// see rowbell.sample_history
constexpr int MINUTE_MS = 60000;
constexpr int HOUR_MS = 60 * MINUTE_MS;
constexpr int KEPT_MS = 7 * 24 * HOUR_MS;

// Prints the steps of one subscription: minutes for up to an hour, otherwise hours.
[[nodiscard]] static bool list_subscription(struct cli *cli, const char *name, long range_ms, struct error *ret_error) {
    PGresult *found = nullptr, *steps = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(cli, &sql_subscription_exists, DB_VALUES(name), &found, ret_error) &&
              (db_bool(found, 0, 0) ||
               error_set(ret_error, ERROR_SQL, "there is no subscription %s: see rowbell subscription list", name)) &&
              cli_query(cli, &sql_history_subscription,
                        DB_VALUES(DB_INT(range_ms), range_ms > HOUR_MS ? "60" : "1", name), &steps, ret_error);
    if (ok) {
        output_rows(steps, cli->json);
    }
    PQclear(found);
    PQclear(steps);
    return ok;
}

bool run_history(struct cli *cli, struct error *ret_error) {
    const char *range = option_value(cli, "range");
    long range_ms = HOUR_MS;
    if (range && !config_parse_duration_ms(range, &range_ms, ret_error)) {
        return error_wrap(ret_error, "--range");
    }
    if (range_ms < MINUTE_MS || range_ms > KEPT_MS) {
        return error_set(ret_error, ERROR_USAGE, "--range %s: expected 1m to 7d, for which samples are kept", range);
    }
    if (option_given(cli, "subscription")) {
        return list_subscription(cli, option_value(cli, "subscription"), range_ms, ret_error);
    }
    return list_rows(cli, range_ms > HOUR_MS ? &sql_history_merged : &sql_history, DB_VALUES(DB_INT(range_ms)),
                     ret_error);
}
