// error: what went wrong, as a code for programs and one line for people.
//
// A function that can fail takes `struct error *ret_error` last and returns false. It fills the error only on
// failure. Callers wrap outward, so the text reads from the general to the particular:
// "claim jobs: connect: timeout after 5000 ms".
#pragma once

enum error_code {
    ERROR_NONE = 0,
#define ERROR_CODE(code, exit_status) ERROR_##code,
#include "common/base/errors.def"
#undef ERROR_CODE
};

struct error {
    enum error_code code;
    char sqlstate[6]; // five characters when code is ERROR_SQL (or a refused connection), else ""
    char text[500];   // one line, no trailing newline, never a secret
};

// Sets code and text; clears sqlstate. Newlines in the text become spaces. Always returns false, so that
// `return error_set(ret_error, ERROR_IO, "...")` reads well. ret_error may be NULL.
[[gnu::format(printf, 3, 4)]]
bool error_set(struct error *ret_error, enum error_code code, const char *format, ...);

// Puts "context: " before the text. Always returns false.
[[gnu::format(printf, 2, 3)]]
bool error_wrap(struct error *error, const char *format, ...);

int error_exit_status(const struct error *error); // 1 failed, 2 usage, 3 unreachable, 4 schema, 5 problems
