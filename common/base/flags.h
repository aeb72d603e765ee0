// flags: the command line syntax and the help layout of all programs.
//
// A flag is `--name`, `--name VALUE` or `--name=VALUE`. A value that starts with `--` needs the last form. Names cannot
// be abbreviated, except as aliases.def allows. All words after `--` are arguments. These errors never repeat a value,
// because it may be a password.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

struct flags {
    char **next, **end;  // the words that are not read yet
    const char *program; // for "see PROGRAM --help", and the key of aliases.def
    bool ended;          // `--` was read
    // The current word:
    bool is_flag;
    char name[41];     // of a flag, without dashes; "" if it is malformed
    const char *value; // view: the argument, or the flag's value, or NULL
};

// Reads the next word. False at the end.
bool flags_next(struct flags *flags);
// Sets `value` for a flag that needs one. `argument` describes it in the error.
bool flags_take_value(struct flags *flags, const char *argument, struct error *ret_error);
// Reports the current flag as unknown. Returns false.
bool flags_unknown(const struct flags *flags, struct error *ret_error);

// Appends one entry of a help text: the flag on the left, the wrapped text on the right. `argument` may be NULL.
void flags_help(struct buffer *out, const char *name, const char *argument, const char *text);
// Appends wrapped text. The output must be at column `indent`, where each further line starts too.
void flags_wrap(struct buffer *out, const char *text, int indent);
