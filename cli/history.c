// history: the dispatchers' samples, in about 60 rows. The console draws its charts from it.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/list.h"
#include "cli/sql.h"
#include "common/base/config.h"

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, KEPT_MS = 7 * 24 * HOUR_MS }; // see rowbell.sample_history

bool run_history(struct cli *cli, struct error *ret_error) {
    const char *range = option_value(cli, "range");
    long range_ms = HOUR_MS;
    if (range && !config_parse_duration_ms(range, &range_ms, ret_error)) {
        return error_wrap(ret_error, "--range");
    }
    if (range_ms < MINUTE_MS || range_ms > KEPT_MS) {
        return error_set(ret_error, ERROR_USAGE, "--range %s: expected 1m to 7d, for which samples are kept", range);
    }
    return list_rows(cli, range_ms > HOUR_MS ? &sql_history_merged : &sql_history, DB_VALUES(DB_INT(range_ms)),
                     ret_error);
}
