// type list, show and declare: the event types and their schemas. See docs/event-types.md.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"

bool run_type_list(struct cli *cli, struct error *ret_error) {
    struct buffer patterns = {0};
    PGresult *types = NULL;
    bool ok = cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) &&
              cli_query(cli, &sql_type_list,
                        DB_VALUES(option_value(cli, "subscription"), parameter_array(cli, "type", ',', &patterns)),
                        &types, ret_error);
    if (ok) {
        output_rows(types, cli->json);
    }
    PQclear(types);
    buffer_free(&patterns);
    return ok;
}
