// program: what the commands that start Rowbell's other programs share.
#pragma once
#include "cli/line/command.h"
#include <limits.h>

// The path of rowbell-NAME.
bool program_find(const char *name, char ret_path[PATH_MAX], struct error *ret_error);
// Passes --database-url on in the environment, because other users can see command lines.
void program_export_database_url(const struct cli *cli);
