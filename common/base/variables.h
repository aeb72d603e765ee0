// variables: the environment of all programs. The variable of --keep-events is ROWBELL_KEEP_EVENTS. That of a secret or
// a URL can also name a file with the value, as ROWBELL_SECRET_KEY_FILE does.
#pragma once
#include "common/base/error.h"

constexpr int VARIABLE_SIZE = 80;
constexpr int VARIABLE_FILE_MOST_BYTES = 16384;

// ROWBELL_FLAG, or with the prefix "" only FLAG.
void variables_name(const char *flag, const char *prefix, char ret_name[VARIABLE_SIZE]);
bool variables_has_plain(const char *flag); // DATABASE_URL and the like also work without the prefix

char *variables_get(const char *name, unsigned traits); // one variable, cleaned; owned, or NULL if unset or empty
// Finds the value of a flag in ROWBELL_FLAG, ROWBELL_FLAG_FILE, FLAG and FLAG_FILE, in this order and as far as they
// apply, and cleans it by the flag's traits (flags.h). *ret_value is owned, or NULL if all are unset or empty. ret_name
// is the variable that was used. Fails (ERROR_USAGE) only if a file cannot be used.
[[nodiscard]] bool variables_read(const char *flag, unsigned traits, char **ret_value, char ret_name[VARIABLE_SIZE],
                                  struct error *ret_error);
bool variables_has(const char *flag, unsigned traits); // one of them is set; reads no file
// The path (owned) if that value is in a file, or else NULL.
char *variables_file(const char *flag, unsigned traits, char ret_name[VARIABLE_SIZE]);
[[nodiscard]] bool variables_read_file(const char *path, unsigned traits, char **ret_value,
                                       struct error *ret_error); // any thread

bool variables_is_read_by(const char *process, const char *name); // process: "gateway"
// Calls `warn` for each ROWBELL_ variable that no program reads. `likely` says that a name which works is near.
void variables_check(void (*warn)(const char *name, const char *problem, bool likely));
