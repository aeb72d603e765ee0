#include "common/base/json_span.h"
#include <stdbool.h>
#include <string.h>

// Returns the end of the string whose opening quote is at `at`.
static const char *string_end(const char *at) {
    for (at++; *at && *at != '"'; at++) {
        at += *at == '\\' && at[1];
    }
    return *at ? at + 1 : at;
}

// Returns the comma or the brace that follows a member's value.
static const char *value_end(const char *at) {
    int depth = 0;
    while (*at && (depth > 0 || (*at != ',' && *at != '}'))) {
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        at = *at == '"' ? string_end(at) : at + 1;
    }
    return at;
}

struct json_span json_span_member(const char *object, const char *name) {
    size_t length = strlen(name);
    const char *at = object && *object == '{' ? object + 1 : "";
    while (*at == '"') {
        bool is_wanted = strncmp(at + 1, name, length) == 0 && at[1 + length] == '"';
        const char *value = string_end(at);
        value += strspn(value, ": ");
        at = value_end(value);
        if (is_wanted) {
            return (struct json_span){value, (size_t)(at - value)};
        }
        at += strspn(at, ", ");
    }
    return (struct json_span){0};
}

struct json_span json_span_string(const char *object, const char *name) {
    struct json_span value = json_span_member(object, name);
    bool is_string = value.text && value.length >= 2 && *value.text == '"';
    return is_string ? (struct json_span){value.text + 1, value.length - 2} : (struct json_span){0};
}
