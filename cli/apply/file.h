// file: reads rowbell.yaml into the document that rowbell.apply takes (schema/apply/).
#pragma once
#include "cli/line/expansion.h"
#include <json-c/json.h>

struct file {
    const char *path;      // view
    json_object *document; // owned
    json_object *lines;    // owned; for each section, the line of each name
    struct expansion expansion;
    json_object *faults; // owned; after a failure, the texts of the errors before the returned one
    bool is_read;        // to its end: after a failure, `document` lacks only the wrong keys of types
};

// The path "-" is standard input. An error starts with "PATH:LINE: ". Close the file also after a failure.
[[nodiscard]] bool file_read(struct file *file, const char *path, struct error *ret_error);
[[nodiscard]] bool file_parse(struct file *file, const char *path, const char *bytes, size_t length,
                              struct error *ret_error);
void file_close(struct file *file);
