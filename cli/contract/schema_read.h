// schema_read: how the writers of types read a JSON Schema. A keyword of the wrong JSON type counts as absent.
#pragma once
#include "common/base/buffer.h"
#include "common/base/percent.h"
#include <json-c/json.h>
#include <string.h>

// The columns of cli/contract/sql/type_describe.sql.
enum : int { COLUMN_TYPE, COLUMN_KIND, COLUMN_DESCRIPTION, COLUMN_SCHEMA, COLUMN_BODY_SCHEMA };

// Returns the value of a keyword, or NULL unless it has this JSON type.
static inline json_object *keyword(json_object *schema, const char *name, json_type type) {
    json_object *value = json_object_object_get(schema, name);
    return json_object_is_type(value, type) ? value : nullptr;
}

// Returns the length of an array, or 0 for any other value.
static inline size_t length_of(json_object *list) {
    return json_object_is_type(list, json_type_array) ? json_object_array_length(list) : 0;
}

// True if the value is this text, or an array that has it.
static inline bool has_text(json_object *value, const char *text) {
    for (size_t i = 0; i < length_of(value); i++) {
        if (has_text(json_object_array_get_idx(value, i), text)) {
            return true;
        }
    }
    return json_object_is_type(value, json_type_string) && strcmp(json_object_get_string(value), text) == 0;
}

// True for the two schemas that allow no value: false and {"not": {}}.
static inline bool allows_nothing(json_object *schema) {
    json_object *negated = keyword(schema, "not", json_type_object);
    return negated ? json_object_object_length(negated) == 0
                   : json_object_is_type(schema, json_type_boolean) && !json_object_get_boolean(schema);
}

// Returns the part of a schema that a reference such as #/$defs/a%20b names (a view), or NULL.
static inline json_object *resolve(json_object *schema, const char *reference) {
    struct buffer pointer = {0};
    buffer_text(&pointer, reference + (*reference == '#'));
    (void)percent_decode(pointer.bytes, &pointer.length);
    json_object *part = nullptr;
    json_pointer_get(schema, buffer_cstr(&pointer), &part);
    buffer_free(&pointer);
    return part;
}
