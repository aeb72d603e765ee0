// history: the last hour, one row per minute. The console draws its charts from it.
#include "cli/line/command.h"
#include "cli/line/list.h"
#include "cli/sql.h"

bool run_history(struct cli *cli, struct error *ret_error) {
    return list_rows(cli, &sql_history, 0, NULL, ret_error);
}
