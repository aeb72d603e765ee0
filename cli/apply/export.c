// export and generate schema: the database as a rowbell.yaml, and the JSON Schema of such files.
#include "cli/apply/file_keys.h"
#include "cli/apply/yaml_tree.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/expansion.h"
#include "cli/line/output.h"
#include "cli/line/result_json.h"
#include "cli/sql.h"
#include "common/base/config_parse.h"
#include <stdio.h>
#include <string.h>

// ---- export

// Returns a stored value as the file has it (owned): no text in it is a reference. `in_ms`: its numbers are durations.
static json_object *written(json_object *value, bool in_ms) {
    struct buffer text = {0};
    json_object *copy;
    if (json_object_is_type(value, json_type_object)) {
        copy = json_object_new_object();
        json_object_object_foreach(value, name, member) {
            json_object_object_add(copy, name, written(member, in_ms));
        }
    } else if (json_object_is_type(value, json_type_array)) {
        copy = json_object_new_array();
        for (size_t i = 0; i < json_object_array_length(value); i++) {
            json_object_array_add(copy, written(json_object_array_get_idx(value, i), in_ms));
        }
    } else if (json_object_is_type(value, json_type_string)) {
        expansion_escape(json_object_get_string(value), &text);
        copy = json_object_new_string(buffer_cstr(&text));
    } else if (in_ms) {
        config_write_duration(&text, (long)json_object_get_int64(value));
        copy = json_object_new_string(buffer_cstr(&text));
    } else {
        copy = json_object_get(value);
    }
    buffer_free(&text);
    return copy;
}

// In the order of the keys' table. A value that came from a variable or a file is written as its reference,
// or as null if the database withholds that.
static json_object *export_entry(const char *section, json_object *options) {
    const char *kind = json_object_get_string(json_object_object_get(options, "kind"));
    json_object *entry = json_object_new_object(), *references = json_object_object_get(options, "references");
    json_object *columns = json_object_object_get(options, "subscope");
    if (columns) {
        json_object *scope = json_object_new_array();
        json_object_array_add(scope, json_object_get(json_object_object_get(options, "scope")));
        for (size_t i = 0; i < json_object_array_length(columns); i++) {
            json_object_array_add(scope, json_object_get(json_object_array_get_idx(columns, i)));
        }
        json_object_object_add(options, "scope", scope);
    }
    struct file_keys keys;
    file_keys_init(&keys, kind ? kind : section);
    for (const struct file_key *key = keys.keys; key < keys.keys + keys.count; key++) {
        bool in_ms = key->rule.type == VALUE_DURATION || key->rule.type == VALUE_DELAYS;
        json_object *stored = json_object_object_get(options, key->rule.key);
        json_object *spellings = nullptr;
        if (json_object_object_get_ex(references, key->rule.key, &spellings) && !spellings) {
            if (json_object_object_get_ex(options, key->rule.key, nullptr)) {
                json_object_object_add(entry, key->name, nullptr);
            }
            continue;
        }
        json_object *value = stored ? written(stored, in_ms) : nullptr;
        json_object *reference = json_object_object_get(spellings, key->name);
        if (json_object_is_type(value, json_type_object) && json_object_is_type(reference, json_type_object)) {
            json_object_object_foreach(reference, name, text) {
                if (json_object_object_get_ex(value, name, nullptr)) {
                    json_object_object_add(value, name, json_object_get(text));
                }
            }
        } else if (reference) {
            json_object_put(value);
            value = json_object_get(reference);
        }
        if (value) {
            json_object_object_add(entry, key->name, value);
        }
    }
    return entry;
}

static int by_text(const void *a, const void *b) {
    return strcmp(json_object_get_string(*(json_object *const *)a), json_object_get_string(*(json_object *const *)b));
}

// By name, where jsonb has the shortest first.
static json_object *export_section(const char *section, json_object *stored) {
    json_object *entries = json_object_new_object(), *names = json_object_new_array();
    json_object_object_foreach(stored, key, unused) {
        (void)unused;
        json_object_array_add(names, json_object_new_string(key));
    }
    json_object_array_sort(names, by_text);
    for (size_t i = 0; i < json_object_array_length(names); i++) {
        json_object *name = json_object_array_get_idx(names, i), *escaped = written(name, false);
        json_object_object_add(entries, json_object_get_string(escaped),
                               export_entry(section, json_object_object_get(stored, json_object_get_string(name))));
        json_object_put(escaped);
    }
    json_object_put(names);
    return entries;
}

static json_object *export_document(json_object *document) {
    json_object *file = json_object_new_object();
    struct file_keys top;
    file_keys_init(&top, "");
    for (const struct file_key *key = top.keys; key < top.keys + top.count; key++) {
        json_object *value = json_object_object_get(document, key->rule.key);
        json_object_object_add(file, key->name,
                               key->is_section ? export_section(key->rule.key, value) : written(value, false));
    }
    return file;
}

// The database can hold more than one file may.
static void warn_if_unreadable(const struct buffer *text) {
    struct error problem = {0};
    struct yaml_tree tree = {0};
    if (text->length > YAML_BYTES_MOST) {
        fprintf(stderr, "rowbell: apply cannot read this export: it has more than %d MiB: split it\n",
                YAML_BYTES_MOST >> 20);
    } else if (!yaml_tree_read(&tree, text->bytes, text->length, &problem)) {
        fprintf(stderr, "rowbell: apply cannot read this export: line %s\n", problem.text);
    }
    yaml_tree_close(&tree);
}

bool run_export(struct cli *cli, struct error *ret_error) {
    PGresult *result;
    if (!cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) ||
        !cli_query(cli, &sql_export, DB_VALUES(option_value(cli, "name")), &result, ret_error)) {
        return false;
    }
    json_object *document = result_json_parse_exactly(PQgetvalue(result, 0, 0), ret_error);
    PQclear(result);
    if (!document) {
        return false;
    }
    json_object *file = export_document(document);
    struct buffer text = {0};
    yaml_tree_write(file, &text);
    warn_if_unreadable(&text);
    if (cli->json) {
        output_json(json_object_get(file));
    } else {
        fputs(text.bytes, stdout);
    }
    buffer_free(&text);
    json_object_put(file);
    json_object_put(document);
    return true;
}

// ---- generate schema

// Any value may be a text with a variable, and an editor reads 42 or `no` as something other than text.
#define SCALAR "[\"string\", \"number\", \"boolean\"]"

static json_object *schema_of_place(const char *place);

static json_object *schema_of_section(const char *section) {
    json_object *schema = json_tokener_parse("{\"type\": [\"object\", \"null\"]}"), *entry;
    if (strcmp(section, "subscriptions") != 0) {
        entry = schema_of_place(section);
    } else {
        json_object *kinds = json_object_new_array();
        json_object_object_add(entry = json_object_new_object(), "oneOf", kinds);
        for (int i = 0; option_kinds[i]; i++) {
            json_object *kind = schema_of_place(option_kinds[i]);
            json_object_object_add(kind, "type", json_object_new_string("object"));
            json_object_object_add(kind, "required", json_tokener_parse("[\"kind\", \"types\"]"));
            json_object_object_add(json_object_object_get(json_object_object_get(kind, "properties"), "kind"), "const",
                                   json_object_new_string(option_kinds[i]));
            json_object_array_add(kinds, kind);
        }
    }
    json_object_object_add(schema, "additionalProperties", entry);
    return schema;
}

static json_object *schema_of_key(const struct file_key *key) {
    static const char *const shapes[] = {
        [SHAPE_ONE] = "{\"type\": " SCALAR "}",
        [SHAPE_LIST] =
            "{\"anyOf\": [{\"type\": " SCALAR "}, {\"type\": \"array\", \"items\": {\"type\": " SCALAR "}}]}",
        [SHAPE_MAP] = "{\"type\": \"object\"}",
        [SHAPE_JSON] = "{\"type\": [\"object\", \"array\", \"string\"]}",
        [SHAPE_SWITCH] = "{\"type\": [\"boolean\", \"object\", \"string\"]}",
    };
    json_object *schema = key->is_section ? schema_of_section(key->rule.key)
                          : key->rule.type == VALUE_BOOLEAN
                              ? json_tokener_parse("{\"type\": [\"boolean\", \"string\"]}")
                              : json_tokener_parse(shapes[file_key_shape(key)]);
    struct buffer help = {0};
    buffer_format(&help, "%s%s", option_rule_is_negated(&key->rule) ? "false: " : "", key->rule.help);
    json_object_object_add(schema, "description", json_object_new_string(help.bytes));
    buffer_free(&help);
    return schema;
}

static json_object *schema_of_place(const char *place) {
    json_object *schema = json_tokener_parse("{\"type\": [\"object\", \"null\"], \"additionalProperties\": false}");
    json_object *properties = json_object_new_object();
    json_object_object_add(schema, "properties", properties);
    struct file_keys keys;
    file_keys_init(&keys, place);
    for (int i = 0; i < keys.count; i++) {
        if (!keys.keys[i].is_hidden) {
            json_object_object_add(properties, keys.keys[i].name, schema_of_key(&keys.keys[i]));
        }
    }
    return schema;
}

bool run_generate_schema(struct cli *cli, struct error *ret_error) {
    json_object *schema = schema_of_place("");
    json_object_object_add(schema, "patternProperties", json_tokener_parse("{\"^(x-|[$]schema$)\": {}}"));
    json_object_object_add(schema, "$schema", json_object_new_string("http://json-schema.org/draft-07/schema#"));
    json_object_object_add(schema, "title", json_object_new_string("rowbell.yaml"));
    output_json(schema);
    return true;
}
