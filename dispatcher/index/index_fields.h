// index_fields: the mapping of Rowbell's own fields in OpenSearch and Elasticsearch.
#pragma once
#include "common/base/buffer.h"

constexpr int INDEX_FIELD_KEY = 1;
constexpr int INDEX_FIELD_SCOPE = 2;
constexpr int INDEX_FIELD_SEQ = 4;
constexpr int INDEX_FIELDS_ALL = 7;

struct index_fields {
    unsigned missing, wrong; // sets of fields
};

// Appends the mapping of a set of fields, as JSON.
void index_fields_write(unsigned set, struct buffer *json);
// Judges the answer to GET INDEX/_mapping or INDEX/_mapping/field. For an alias, it judges all its indexes.
// False: not such an answer.
[[nodiscard]] bool index_fields_judge(const char *answer, struct index_fields *ret_fields);
