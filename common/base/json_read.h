// json_read: parses untrusted JSON (a token, a response) strictly by RFC 8259 and RFC 7493 (I-JSON): one
// value and nothing after it, UTF-8, no NUL, no lone surrogate, and no duplicate members, because parsers disagree
// about their meaning. Numbers stay as they were written: nothing is rounded or clamped. A byte order mark
// before the value is skipped.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <stddef.h>
#include <stdint.h>

constexpr int JSON_TEXT_MAX_BYTES = 1 << 20;
constexpr int JSON_DEPTH_MAX = 32;
constexpr int JSON_MEMBERS_MAX = 256;

enum json_kind { JSON_NULL, JSON_FALSE, JSON_TRUE, JSON_NUMBER, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

struct json_value {
    enum json_kind kind;
    const char *name; // of a member
    const char *text; // STRING: decoded; NUMBER: as written; else NULL
    size_t count;     // ARRAY, OBJECT
    const struct json_value *first;
    const struct json_value *next; // within the array or object
};

struct json_document;

// Returns an owned document, or NULL if the text is invalid or exceeds a limit. The error (ERROR_PROTOCOL) gives the
// line and the cause, and never quotes the text.
[[nodiscard]] struct json_document *json_read(const char *bytes, size_t length, struct error *ret_error);
// The same for what a user has written, so the error is ERROR_USAGE. It starts with `path`, unless that is NULL.
[[nodiscard]] struct json_document *json_read_typed(const struct buffer *text, const char *path,
                                                    struct error *ret_error);
bool json_names_file(const char *given);        // of a value that may be JSON or the path of a file
void json_free(struct json_document *document); // NULL is allowed
const struct json_value *json_root(const struct json_document *document); // view, like all its children
// NULL when value is NULL, is not an object, or has no such member.
const struct json_value *json_member(const struct json_value *value, const char *name);
// The same, as text; NULL too when it is not a string.
const char *json_member_text(const struct json_value *value, const char *name);
bool json_is(const struct json_value *value, enum json_kind kind); // false for NULL
// Accepts only a number that fits int64_t and has no fraction or exponent.
[[nodiscard]] bool json_integer(const struct json_value *value, int64_t *ret_number);
