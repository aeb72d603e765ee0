// file_keys: the keys of rowbell.yaml, for the reader, the export and the JSON Schema. Those of tables, sources,
// subscriptions and schedules come from the tables of options in common/rules.
#pragma once
#include "common/rules/options.h"

struct file_key {
    char name[48];           // in the file
    struct option_rule rule; // its key is the one in the document of rowbell.apply; its flag is also accepted as a name
    bool is_section;         // it holds names, each with keys of its own
    bool is_hidden;          // it is accepted, but not offered
    bool is_path;            // it names the file that has a secret; otherwise a secret comes from a variable
};

struct file_keys {
    struct file_key keys[96];
    int count;
};

// `place` is "" for the top of the file, "tables", "types", "schedules" or one of option_kinds.
void file_keys_init(struct file_keys *keys, const char *place);
// Ignores case, - and _. *ret_negated: it was spelt as a flag that begins with no-. NULL if there is no such key.
const struct file_key *file_keys_find(const struct file_keys *keys, const char *typed, bool *ret_negated);
const char *file_keys_nearest(const struct file_keys *keys, const char *typed);

enum key_shape {
    SHAPE_ONE,
    SHAPE_LIST,
    SHAPE_MAP,
    SHAPE_JSON,   // YAML, a JSON text, or the path of a file
    SHAPE_SWITCH, // a boolean or a map
};
enum key_shape file_key_shape(const struct file_key *key);
// True for headers whose values may be credentials. An export has only their names.
bool file_key_hides_headers(const struct file_key *key);
