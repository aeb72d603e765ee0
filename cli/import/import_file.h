// import_file: reads the endpoints in a text of CSV or JSON Lines, as databases and spreadsheets write them. Pure.
#pragma once
#include "cli/import/import_line.h"
#include "common/base/error.h"

// Returns an owned array of lines (import_line.h), the bad ones included, or NULL if the file as a whole cannot be
// read. The error is then ERROR_USAGE, and begins with a line's number. `ignored` lists the titles or numbers of
// columns to skip, with commas.
[[nodiscard]] json_object *import_file_read(const char *text, const char *ignored, struct error *ret_error);
