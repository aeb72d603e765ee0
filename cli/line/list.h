// list: commands that print the rows of one statement.
#pragma once
#include "cli/line/command.h"
#include "common/db/db_conn.h"

// Connects, runs the statement and prints its rows as text or JSON.
bool list_rows(struct cli *cli, const struct db_statement *statement, int value_count, const char *const *values,
               struct error *ret_error);
// The same, for a statement with three parameters: --limit, a flag with choices (ending with NULL) and another flag. An
// invalid value is ERROR_USAGE.
bool list_some(struct cli *cli, const struct db_statement *statement, const char *choice_flag,
               const char *const *choices, const char *other_flag, struct error *ret_error);
