// file_value: reads the value of one key of rowbell.yaml.
#pragma once
#include "cli/apply/file_keys.h"
#include "cli/line/expansion.h"
#include <json-c/json.h>

struct reading {
    const char *path;            // of the file; other paths start at its folder
    struct expansion *expansion; // NULL leaves the variables in data as they are
    json_object *lines;          // where the line of each entry is noted
    int line;                    // where an error is
    size_t items;                // of all lists so far
    bool keeps_references;       // the key belongs to a subscription
    bool used_file;              // the value came from another file
    struct error *error;
    const char *entry;   // borrows the name of the entry that is being read
    json_object *faults; // borrows those of the file
};

// Adds the value to `json`, in the form that the SQL functions take.
[[nodiscard]] bool file_value_read(struct reading *reading, const struct file_key *key, json_object *node,
                                   json_object *json);
// Returns a template as one text with its variables, or the path of its file (owned).
json_object *file_value_template_written(json_object *node);
