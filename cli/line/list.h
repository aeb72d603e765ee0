// list: commands that print the rows of one statement.
#pragma once
#include "cli/line/command.h"
#include "common/db/db_conn.h"

// Connects, runs the statement and prints its rows as text or JSON.
[[nodiscard]] bool list_rows(struct cli *cli, const struct db_statement *statement, int value_count,
                             const char *const *values, struct error *ret_error);
// Prints one page. `next` is the cursor of the next page, or "". as_page: JSON is {rows, next} instead of the rows.
void list_print_page(const struct cli *cli, const PGresult *page, const char *next, bool as_page);
