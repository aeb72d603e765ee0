#include "cli/line/list.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"

bool list_rows(struct cli *cli, const struct db_statement *statement, int value_count, const char *const *values,
               struct error *ret_error) {
    PGresult *rows;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, statement, value_count, values, &rows, ret_error)) {
        return false;
    }
    output_rows(rows, cli->json);
    PQclear(rows);
    return true;
}
