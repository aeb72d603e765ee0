// databases: runs a command's work on its one database or, with --databases, on all of them at the same time.
//
// The exit status is then 0 if all succeeded, and 5 if some found problems and none failed. After failures it is their
// status, or 1 if they differ. So a plan's 5 never hides a database that was not read.
#pragma once
#include "cli/line/database_child.h"

// The command must have the flags --databases and --timeout. It checks its other flags and reads its files before.
[[nodiscard]] bool databases_run(struct cli *cli, const struct database_work *work, struct error *ret_error);
