#include "dispatcher/index/index_fields.h"
#include <json-c/json.h>
#include <string.h>

// The engine's own mapping of a text has a subfield `keyword`. Queries that use it work with ours too.
#define KEYWORD_SUBFIELD ",\"fields\":{\"keyword\":{\"type\":\"keyword\"}}"

static const struct field {
    unsigned bit;
    const char *name, *type, *more;
} fields[] = {
    {INDEX_FIELD_KEY, "rowbell_key", "keyword", KEYWORD_SUBFIELD},
    {INDEX_FIELD_SCOPE, "rowbell_scope", "keyword", KEYWORD_SUBFIELD},
    {INDEX_FIELD_SEQ, "rowbell_seq", "long", ""},
};
constexpr int FIELD_COUNT = sizeof fields / sizeof *fields;
constexpr int MAPPING_DEPTH_MOST = 512; // each level of a document is two of its mapping

void index_fields_write(unsigned set, struct buffer *json) {
    const char *comma = "";
    buffer_text(json, "{\"properties\":{");
    for (const struct field *field = fields; field < fields + FIELD_COUNT; field++) {
        if (set & field->bit) {
            buffer_format(json, "%s\"%s\":{\"type\":\"%s\"%s}", comma, field->name, field->type, field->more);
            comma = ",";
        }
    }
    buffer_text(json, "}}");
}

static struct json_object *member(struct json_object *object, const char *key) {
    struct json_object *value = nullptr;
    json_object_object_get_ex(object, key, &value);
    return value;
}

static bool is_right(const struct field *field, struct json_object *mapping) {
    const char *type = json_object_get_string(member(mapping, "type"));
    // A normalizer makes `ACME` equal to `acme`, and a null_value gives rows without a scope to a tenant.
    return type && strcmp(type, field->type) == 0 && !member(mapping, "normalizer") && !member(mapping, "null_value");
}

// Finds a field in a whole mapping, or in that of single fields.
static struct json_object *mapping_of(struct json_object *mappings, const char *name) {
    struct json_object *properties = member(mappings, "properties");
    return member(properties ? properties : member(member(mappings, name), "mapping"), name);
}

static bool judge_index(struct json_object *mappings, struct index_fields *judged) {
    for (const struct field *field = fields; field < fields + FIELD_COUNT; field++) {
        struct json_object *mapping = mapping_of(mappings, field->name);
        if (!mapping) {
            judged->missing |= field->bit;
        } else if (!is_right(field, mapping)) {
            judged->wrong |= field->bit;
        }
    }
    return json_object_is_type(mappings, json_type_object);
}

bool index_fields_judge(const char *answer, struct index_fields *ret_fields) {
    struct json_tokener *tokener = json_tokener_new_ex(MAPPING_DEPTH_MOST);
    struct json_object *root = json_tokener_parse_ex(tokener, answer, -1);
    json_tokener_free(tokener);
    struct index_fields judged = {0};
    bool good = json_object_is_type(root, json_type_object);
    if (good) {
        json_object_object_foreach(root, name, index) {
            (void)name;
            good = good && judge_index(member(index, "mappings"), &judged);
        }
    }
    json_object_put(root);
    judged.missing &= ~judged.wrong; // the engine would refuse it for all indexes of the alias
    if (good) {
        *ret_fields = judged;
    }
    return good;
}
