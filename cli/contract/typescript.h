// typescript: turns the JSON Schemas of event types into TypeScript types. A keyword that TypeScript cannot express
// makes a type wider than its schema. Users' text appears only in string literals and comments, which it cannot end.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <libpq-fe.h>

// Appends a module for the rows of cli/contract/sql/type_describe.sql.
[[nodiscard]] bool typescript_write(const PGresult *types, struct buffer *text, struct error *ret_error);
