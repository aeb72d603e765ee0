// import_line: one endpoint of a file to import, whatever the file's format. Pure.
//
// A line is a JSON object. `line` is its number in the file. `problem`, if present, says why it is bad. The other
// members are its columns that are not empty: `types` is an array, `headers` an object, and the rest are texts.
// They have no blanks at their ends. If the file has some around the secret, `padded_secret` is the secret with those
// that stand between quotes. All columns that tell a state set `state`, to active or paused.
//
// A problem never quotes a value, because a secret can be in the wrong column.
#pragma once
#include "common/base/json_read.h"
#include <json-c/json.h>

#define IMPORT_COLUMNS "customer, url, types, secret, headers, scope, description and state"

// Returns the column that a title stands for (static), or NULL. Case, blanks and punctuation are ignored.
const char *import_column_find(const char *title);

json_object *import_line_new(int number);                            // returns owned
const char *import_line_text(json_object *line, const char *key);    // a view, or NULL
const char *import_line_header(json_object *line, const char *name); // the same; the name in any case
// Marks the line as bad, unless it is already. Returns false.
[[gnu::format(printf, 2, 3)]]
bool import_line_refuse(json_object *line, const char *format, ...);

// These set a column, or refuse the line.
void import_line_set_text(json_object *line, const char *column, const char *text);
void import_line_set_json(json_object *line, const char *column, const struct json_value *value);
void import_line_add_header(json_object *line, const char *name, const char *value);

// Adds a line's types to the first line of the same endpoint, which becomes its member `first`. Refuses the line if
// the two disagree in what the receiver would notice.
void import_line_join(json_object *line, json_object *first);
