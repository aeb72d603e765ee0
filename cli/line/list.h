// list: commands that print the rows of one statement.
#pragma once
#include "cli/line/command.h"
#include "common/db/db_conn.h"

// Connects, runs the statement and prints its rows as text or JSON.
bool list_rows(struct cli *cli, const struct db_statement *statement, int value_count, const char *const *values,
               struct error *ret_error);
