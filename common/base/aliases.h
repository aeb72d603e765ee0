// aliases: old spellings of flags and variables. The table is aliases.def. `program` is a daemon's name, or "rowbell"
// with the words of a command. All results are static strings.
#pragma once
#include "common/base/flags.h"

// If the current flag is an old spelling, replaces its name by today's name and returns true. Call it only for a name
// that the program does not know.
bool aliases_resolve(struct flags *flags);
// The earlier name of a flag, or NULL.
const char *aliases_old_name(const char *program, const char *flag);
// The only value that a removed flag takes, or NULL if the program never had this flag.
const char *aliases_fixed_value(const char *program, const char *flag);
