// expansion: ${NAME} and ${NAME:-default} in a text of rowbell.yaml or --databases. $${ stands for ${. A value is never
// parsed as YAML.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

struct expansion {
    struct buffer names; // of the variables that were used, each followed by its NUL
    int uses;            // references so far
    size_t bytes;        // that they have brought in
    bool in_template;    // ${{ stays as it is: it is a dollar sign before a placeholder
};

// Appends the text with its references replaced. A variable that is unset or empty and has no default is ERROR_USAGE.
[[nodiscard]] bool expansion_run(struct expansion *expansion, const char *text, struct buffer *out,
                                 struct error *ret_error);
// Counts bytes that a variable or a named file brings in. Too many in all are ERROR_USAGE.
[[nodiscard]] bool expansion_count(struct expansion *expansion, size_t bytes, struct error *ret_error);
// Appends a text that expansion_run turns into this one.
void expansion_escape(const char *text, struct buffer *out);
// Replaces the values of the variables in a message with their references.
void expansion_hide(const struct expansion *expansion, char *message, size_t size);
