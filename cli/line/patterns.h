// patterns: the type patterns of a flag such as --type. They are a list like any other, except that a comma may belong
// to a type's name. The database knows those types.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"

// Like option_each. Needs a connection outside a transaction, because the login may not be allowed to read the types.
void patterns_each(struct cli *cli, const char *flag, bool (*each)(void *arg, const char *pattern), void *arg);
// Like parameter_array.
const char *patterns_array(struct cli *cli, const char *flag, struct buffer *buffer);
