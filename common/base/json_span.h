// json_span: finds a member in JSON that PostgreSQL or this program wrote, without parsing the rest. So it has no limit
// of size or depth, and allocates nothing. It does not validate: use json_read for other people's JSON. Pure.
#pragma once
#include <stddef.h>

struct json_span {
    const char *text; // view; NULL if there is no such member
    size_t length;
};

// Returns the value of a member, as it is written. `object` points to a value within a C string, or is NULL.
// `name` must need no escape.
struct json_span json_span_member(const char *object, const char *name);
// The same for a string, without its quotes. Escapes stay as they are.
struct json_span json_span_string(const char *object, const char *name);
