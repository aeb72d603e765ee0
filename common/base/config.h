// config: reads a daemon's flags and environment variables. Each daemon has a table, `config.def`, from which the
// parser, --help and the docs are made. common/base/config.def explains the columns.
//
//   STRING    const char *, a view. An argument such as "logfmt|json" lists the allowed values
//   INT       long, 0 to 2147483647
//   FLAG      bool; needs no value
//   DURATION  long, in milliseconds. The unit is required: 200ms, 1.5s, 1h30m, 7d
//   LIST      struct config_list. The flag can be repeated; each value is split at commas
//
// flag_rules.def says which flags refuse a second value, and which values are not trimmed.
#pragma once
#include "common/base/buffer.h"
#include "common/base/config_parse.h"
#include "common/base/error.h"
#include <stddef.h>

struct config_list {
    const char **items; // owned by the config; views inside
    size_t count;
};

#define CONFIG_TYPE_STRING const char *
#define CONFIG_TYPE_INT long
#define CONFIG_TYPE_FLAG bool
#define CONFIG_TYPE_DURATION long
#define CONFIG_TYPE_LIST struct config_list

enum config_kind { CONFIG_STRING, CONFIG_INT, CONFIG_FLAG, CONFIG_DURATION, CONFIG_LIST };

struct config_option {
    enum config_kind kind;
    size_t offset; // of the field in the struct that is filled
    const char *flag;
    const char *fallback; // parsed like a given value; NULL leaves the field zero
    const char *argument; // for --help
    const char *help;     // NULL: the flag works, but --help and the reference leave it out
};

// The fields of common/base/config.def. Each process's config struct has it as its first member, named `common`.
struct config_common {
#define OPTION(kind, field, flag, fallback, argument, help) CONFIG_TYPE_##kind field;
#include "common/base/config.def"
#undef OPTION
    struct config_list kept; // the texts that the config owns
};

// A program: its name, one sentence, and its own table (the common one is implied).
struct config_program {
    const char *name;
    const char *summary;
    const struct config_option *options;
    size_t option_count;
};

// Fills `config` (its first member is a struct config_common). An unknown flag, a bad value or a stray argument is
// ERROR_USAGE and names the flag or variable and what it takes. `--help` and `--version` print to stdout and set
// *ret_exit. Unknown ROWBELL_* variables are not an error (variables_check).
[[nodiscard]] bool config_read(const struct config_program *program, int argc, char **argv, void *config,
                               bool *ret_exit, struct error *ret_error);
// The field of a STRING flag, or NULL if the program has no such flag.
const char **config_text(const struct config_program *program, void *config, const char *flag);
const char *config_keep(void *config, char *text); // takes the text, and returns it; freed by config_free
void config_free(const struct config_program *program, void *config);
