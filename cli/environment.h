// environment: keeps a deploy from changing the database of another environment.
#pragma once
#include "cli/line/command.h"

// If cli->checks_mark, fails with ERROR_USAGE for a database whose mark is not ROWBELL_ENVIRONMENT. The schema may be
// of any version. It calls a function of the schema, so check who owns that first.
[[nodiscard]] bool environment_check_mark(struct cli *cli, struct error *ret_error);
