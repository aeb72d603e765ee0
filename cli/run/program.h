// program: what the commands that start Rowbell's other programs share.
#pragma once
#include "cli/line/command.h"
#include <limits.h>

// PROGRAMS counts the processes. PROGRAM_CLI is this program.
enum program { PROGRAM_RELAY, PROGRAM_DISPATCHER, PROGRAM_GATEWAY, PROGRAM_PORTAL, PROGRAMS, PROGRAM_CLI = PROGRAMS };
extern const char *const program_names[PROGRAMS]; // "relay"
extern const char *const program_files[PROGRAMS]; // "rowbell-relay"

[[nodiscard]] bool program_find(enum program program, char ret_path[PATH_MAX], struct error *ret_error);
// Passes --database-url on in the environment, because other users can see command lines.
void program_export_database_url(const struct cli *cli);

// The arguments or the variables of a program.
struct words {
    char **items; // owned; ends with NULL
    size_t count;
};
[[gnu::format(printf, 2, 3)]]
void words_add(struct words *words, const char *format, ...);
void words_free(struct words *words);
