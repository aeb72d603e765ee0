// program: what the commands that start Rowbell's other programs share.
#pragma once
#include "cli/line/command.h"
#include <limits.h>

enum { PROGRAM_RELAY, PROGRAM_DISPATCHER, PROGRAM_GATEWAY, PROGRAM_PORTAL, PROGRAMS };
extern const char *const program_names[PROGRAMS];

// The path of rowbell-NAME.
bool program_find(const char *name, char ret_path[PATH_MAX], struct error *ret_error);
// Passes --database-url on in the environment, because other users can see command lines.
void program_export_database_url(const struct cli *cli);
// Removes the variables with secrets that the portal must not have, because it faces the internet.
void program_unset_secrets(void);
