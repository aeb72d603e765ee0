// python: turns the JSON Schemas of event types into Python types. What Python cannot express, such as an intersection,
// becomes Any. Users' text appears only in string literals and comments, which it cannot end.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <libpq-fe.h>

// Appends a module for the rows of cli/contract/sql/type_describe.sql.
[[nodiscard]] bool python_write(const PGresult *types, struct buffer *text, struct error *ret_error);
