// result_json: parses JSON that a statement has returned. json-c aborts if a value is used as another type than it has.
#pragma once
#include "common/base/error.h"
#include <json-c/json.h>

constexpr int RESULT_JSON_DEPTH_MOST = 128;

// Returns an owned value of this type, or NULL. `text` may be NULL. The error (ERROR_SQL) does not quote it.
[[nodiscard]] json_object *result_json_parse(const char *text, json_type type, struct error *ret_error);
// The same for an object whose numbers must keep all their digits.
[[nodiscard]] json_object *result_json_parse_exactly(const char *json, struct error *ret_error);
