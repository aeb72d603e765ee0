// yaml_parts: the tables of docs/reference/yaml.md, from the keys that the file's reader uses (cli/apply/file_keys.h).
#pragma once
#include "common/base/buffer.h"

// The keys of one place of file_keys_init, with their meanings. For a kind, those that all subscriptions have.
void yaml_parts_keys(struct buffer *text, const void *place);
