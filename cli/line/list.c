#include "cli/line/list.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include <stdio.h>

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

void list_print_page(const struct cli *cli, const PGresult *page, const char *next, bool as_page) {
    if (cli->json && as_page) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "rows", output_json_rows(page));
        json_object_object_add(json, "next", *next ? json_object_new_string(next) : nullptr);
        output_json(json);
        return;
    }
    output_rows(page, cli->json);
    if (*next && !cli->json) {
        fflush(stdout);
        fprintf(stderr, "rowbell: to continue, add --after %s\n", next);
    }
}
