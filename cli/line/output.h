// output: prints results as text or JSON.
//
// Text has a header and aligned columns, cut to the width of a terminal. Control characters are shown as \xNN, so
// stored data cannot control the terminal. NULL is "-".
// JSON (--json) is one document: an array for a list, otherwise an object. Keys are the SQL column names. int, bool and
// json columns keep their type, timestamps are RFC 3339 in UTC, and text[] and int[] are arrays.
#pragma once
#include <json-c/json.h>
#include <libpq-fe.h>

void output_table(const PGresult *result);           // columns, for people
void output_record(const PGresult *result, int row); // "name  value" lines, for people
// As output_table, but leaves out the last column if it is NULL in every row.
void output_table_trimmed(const PGresult *result);
// As output_table, but a long text is printed below the table, once, and its cells have its number: [1].
void output_table_noted(const PGresult *result);

json_object *output_json_row(const PGresult *result, int row); // returns owned
json_object *output_json_rows(const PGresult *result);         // returns owned; an array
json_object *output_json_verbatim(const char *text);           // returns owned; prints as this JSON text
void output_json(json_object *json);                           // takes; one document and a newline

// Prints a list as text or JSON.
void output_rows(const PGresult *result, bool json);
// Prints untrusted text with control characters escaped.
void output_text(const char *text);

// Reports a change: as a JSON object of the fields (name, text, name, text, ...), or as one line.
[[gnu::format(printf, 3, 4)]]
void output_done(bool json, const char *const *fields, const char *format, ...);
#define FIELDS(...) ((const char *const[]){__VA_ARGS__, nullptr})
