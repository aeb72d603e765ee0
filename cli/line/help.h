// help: prints --help from the table of commands. packaging/manual.py makes the man page and the completions of it.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"

// What each exit status of common/base/errors.def means; the index is the status. Ends with NULL.
extern const char *const help_exit_statuses[];

// One screen: the daily commands, and the names of the others.
void help_print_overview(void);
// The tree of the commands whose path begins with prefix ("" for all).
void help_print_tree(const struct command *table, const char *prefix);
void help_print_command(const struct command *command);

void help_write_usage(const struct command *command, struct buffer *out);
// Appends the flag's description, with its choices and its range.
void help_write_option(const struct command_option *option, struct buffer *out);
// Appends the prefix and "a, b, c", or nothing if choices is NULL.
void help_write_choices(const char *const *choices, const char *prefix, struct buffer *out);
