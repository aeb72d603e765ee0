// selection: finds subscriptions by the flags of SELECTION_OPTIONS. `subscription list` and the changes of many share
// it, so a change affects the subscriptions that the list with the same flags shows.
#pragma once
#include "cli/line/command.h"

// True if one of the flags was given.
bool selection_given(const struct cli *cli);
// True if the command has the flags of SELECTION_BY_FACTS, and one of them was given.
bool selection_has_facts(const struct cli *cli);
// Checks the flags (ERROR_USAGE), connects, and returns the rows of sql/subscription_find.sql, which the caller owns.
// `after` is a name and `limit` a number; each may be NULL.
[[nodiscard]] bool selection_read(struct cli *cli, const char *after, const char *limit, PGresult **ret_rows,
                                  struct error *ret_error);
// The same for a command whose --search looks at jobs. Lists of jobs have those of builders, so it hides none.
[[nodiscard]] bool selection_read_for_jobs(struct cli *cli, PGresult **ret_rows, struct error *ret_error);
