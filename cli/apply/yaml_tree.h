// yaml_tree: YAML, and so JSON, as a tree of json-c objects, arrays and strings. Pure.
//
// Every scalar stays text: what `no` or `010` means is up to the key that has it. An alias shares its anchor's node.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <json-c/json.h>

// An alias counts as all the nodes, bytes and levels that it stands for.
constexpr int YAML_BYTES_MOST = 4 << 20;
constexpr int YAML_NODES_MOST = 200000;
constexpr int YAML_DEPTH_MOST = 100;
constexpr int YAML_DIRECTIVES_MOST = 100;

struct yaml_tree {
    json_object *root;  // view
    json_object *nodes; // owned: a list of all nodes
};

// The error (ERROR_USAGE) starts with "LINE: ", and quotes no value. Close the tree in any case.
[[nodiscard]] bool yaml_tree_read(struct yaml_tree *tree, const char *bytes, size_t length, struct error *ret_error);
// A node that the caller has kept with json_object_get lives on, but has no line and no style any more.
void yaml_tree_close(struct yaml_tree *tree);
int yaml_tree_line(json_object *node);      // of a member, that of its key
bool yaml_tree_is_empty(json_object *node); // nothing, ~ or null, without quotes
bool yaml_tree_is_null(json_object *node);  // only ~ or null, which nobody types by accident
bool yaml_tree_is_plain(json_object *node); // a scalar without quotes

// Appends any JSON as YAML that other readers understand in the same way.
void yaml_tree_write(json_object *tree, struct buffer *out);
