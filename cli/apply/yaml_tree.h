// yaml_tree: YAML, and so JSON, as a tree of json-c objects, arrays and strings. Pure.
//
// Every scalar stays text: what `no` or `010` means is up to the key that has it. An alias shares its anchor's node.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <json-c/json.h>

// An alias counts as all the nodes, bytes and levels that it stands for.
enum { YAML_BYTES_MOST = 4 << 20, YAML_NODES_MOST = 200000, YAML_DEPTH_MOST = 100, YAML_DIRECTIVES_MOST = 100 };

// Returns an owned tree, or NULL. The error (ERROR_USAGE) starts with "LINE: ", and quotes no value.
json_object *yaml_tree_read(const char *bytes, size_t length, struct error *ret_error);
int yaml_tree_line(json_object *node);      // of a member, that of its key
bool yaml_tree_is_empty(json_object *node); // nothing, ~ or null, without quotes
bool yaml_tree_is_null(json_object *node);  // only ~ or null, which nobody types by accident
bool yaml_tree_is_plain(json_object *node); // a scalar without quotes

// Appends any JSON as YAML that other readers understand in the same way.
void yaml_tree_write(json_object *tree, struct buffer *out);
