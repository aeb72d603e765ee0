// index_names: where a search engine keeps the document of a row. Dispatchers write there, and the CLI verifies it.
#pragma once
#include "common/base/buffer.h"

// Appends the name of a table's index. In the pattern, "{table}" stands for the table.
void index_names_index(const char *pattern, const char *table, struct buffer *name);

// These append the id of a document: the key if the engine allows it, otherwise its digest.
void index_names_bulk_id(const char *key, struct buffer *id); // OpenSearch and Elasticsearch
void index_names_meilisearch_id(const char *key, struct buffer *id);
