#include "cli/apply/file_value.h"
#include "cli/apply/yaml_tree.h"
#include "cli/line/arguments.h"
#include "cli/secrets.h"
#include "cli/subscription/option_values.h"
#include "common/base/config_parse.h"
#include "common/base/flags.h"
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include "common/base/text_file.h"
#include "common/base/typed.h"
#include "common/webhook/pem.h"
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool refuse(struct reading *reading, const char *problem) {
    return error_set(reading->error, ERROR_USAGE, "%s", problem);
}

// Returns the text of a scalar as its flag would have it (owned), or NULL.
static char *text_of(struct reading *reading, const struct file_key *key, json_object *node) {
    reading->line = yaml_tree_line(node);
    if (!json_object_is_type(node, json_type_string)) {
        refuse(reading, yaml_tree_is_empty(node) ? "the value is missing: give one, or leave the key out"
                                                 : "expected one value, not a list or keys");
        return nullptr;
    }
    struct buffer text = {0};
    bool ok = expansion_run(reading->expansion, json_object_get_string(node), &text, reading->error);
    char *clean = ok ? flags_clean(buffer_cstr(&text), flags_traits(key->rule.flag, key->rule.argument)) : nullptr;
    seal_wipe(&text);
    return clean;
}

static bool add_item(void *list, const char *item) {
    json_object_array_add(list, json_object_new_string(item));
    return true;
}

// A text can become many values, which the YAML reader has counted as one.
static bool count_items(struct reading *reading, const char *text) {
    for (const char *comma = text; comma; comma = strchr(comma + 1, ',')) {
        reading->items++;
    }
    return reading->items <= YAML_NODES_MOST ||
           error_set(reading->error, ERROR_USAGE, "the lists have more than %d items: split the file", YAML_NODES_MOST);
}

// A single text is split at commas, as the value of a flag is. The items of a YAML list of texts are whole.
[[nodiscard]] static bool read_list(struct reading *reading, const struct file_key *key, json_object *node,
                                    json_object *json) {
    json_object *list = json_object_new_array();
    json_object_object_add(json, key->rule.key, list);
    bool of_texts = key->rule.type == VALUE_LIST || key->rule.type == VALUE_PATTERNS;
    bool is_list = json_object_is_type(node, json_type_array), ok = true;
    for (size_t i = 0; ok && i < (is_list ? json_object_array_length(node) : 1); i++) {
        char *text = text_of(reading, key, is_list ? json_object_array_get_idx(node, i) : node);
        ok = text && (*text != '\0' || refuse(reading, "an item is empty")) && count_items(reading, text) &&
             (of_texts ? option_each_part(text, is_list ? 0 : ',', add_item, list)
                       : option_values_add(&key->rule, "", text, json, reading->error));
        free(text);
    }
    return ok;
}

// A header without a value keeps the one that is stored.
[[nodiscard]] static bool read_pairs(struct reading *reading, const struct file_key *key, json_object *map,
                                     json_object *json) {
    json_object *pairs = json_object_new_object();
    json_object_object_add(json, key->rule.key, pairs);
    bool is_header = key->rule.type == VALUE_HEADERS;
    json_object_object_foreach(map, name, node) {
        bool keeps = file_key_hides_headers(key) && yaml_tree_is_empty(node);
        char *value = keeps ? memory_copy_text("") : text_of(reading, key, node);
        if (!value) {
            return false;
        }
        struct buffer pair = {0};
        buffer_format(&pair, "%s%s%s", name, is_header ? ": " : "=", value);
        bool ok = option_values_add(&key->rule, "", pair.bytes, json, reading->error);
        seal_wipe(&pair);
        free(value);
        if (!ok) {
            return false;
        }
        if (keeps) {
            json_object_object_add(pairs, name, nullptr);
        }
    }
    return true;
}

// ret_path gets the path as this process sees it. A template keeps its blanks, because they are sent.
[[nodiscard]] static bool read_other_file(struct reading *reading, const struct file_key *key, const char *name,
                                          struct buffer *ret_path, struct buffer *ret_text) {
    const char *base = reading->path, *slash = strrchr(base, '/');
    buffer_format(ret_path, "%.*s%s", *name != '/' && slash ? (int)(slash + 1 - base) : 0, base, name);
    const char *path = buffer_cstr(ret_path);
    reading->used_file = true;
    bool ok;
    switch (key->rule.type) {
    case VALUE_SECRET:
        ok = text_file_read_line(path, SEAL_TEXT_MAX_BYTES, ret_text, reading->error);
        break;
    case VALUE_TEMPLATE:
    case VALUE_TEMPLATES:
        ok = text_file_read_untrimmed(path, JSON_TEXT_MAX_BYTES, ret_text, reading->error);
        break;
    default:
        ok = text_file_read(path, key->rule.type == VALUE_JSON ? JSON_TEXT_MAX_BYTES : PEM_MAX_BYTES, ret_text,
                            reading->error);
    }
    return ok && expansion_count(reading->expansion, ret_text->length, reading->error);
}

// A secret, a private key or certificates.
static json_object *read_credential(struct reading *reading, const struct file_key *key, const char *text,
                                    bool is_literal) {
    bool is_secret = key->rule.type != VALUE_CERTIFICATES;
    bool is_inline = key->rule.type == VALUE_SECRET ? !key->is_path : strstr(text, "-----BEGIN") != nullptr;
    if (is_secret && is_inline && is_literal) {
        refuse(reading,
               "a secret does not belong in the file: write ${NAME} for a variable, or name a file that has it");
        return nullptr;
    }
    struct buffer path = {0}, value = {0};
    bool ok = is_inline || read_other_file(reading, key, text, &path, &value);
    buffer_free(&path);
    if (is_inline) {
        buffer_text(&value, text);
    }
    ok = ok && (value.length > 0 || refuse(reading, "it is empty")) &&
         (is_secret ? value.length <= SEAL_TEXT_MAX_BYTES || refuse(reading, "it is too long")
                    : pem_certificates_check(value.bytes, "the certificate", reading->error));
    json_object *json = ok ? json_object_new_string(value.bytes) : nullptr;
    seal_wipe(&value);
    return json;
}

[[nodiscard]] static bool read_scalar(struct reading *reading, const struct file_key *key, const char *text,
                                      bool is_literal, json_object *json) {
    json_object *value;
    bool truth = false;
    switch (key->rule.type) {
    case VALUE_BOOLEAN:
        value = config_parse_boolean(text, &truth, reading->error) ? json_object_new_boolean(truth) : nullptr;
        break;
    case VALUE_SECRET:
    case VALUE_SEALED:
    case VALUE_CERTIFICATES:
        value = read_credential(reading, key, text, is_literal);
        break;
    default:
        return option_values_add(&key->rule, "", text, json, reading->error);
    }
    json_object_object_add(json, key->rule.key, value);
    return value != nullptr;
}

// As JSON writes numbers. So 007 and 1_000 stay text.
static bool is_number(const char *text) {
    static const char digits[] = "0123456789";
    text += *text == '-';
    size_t length = *text == '0' ? 1 : strspn(text, digits);
    if (length > 0 && text[length] == '.' && strspn(text + length + 1, digits) > 0) {
        length += 1 + strspn(text + length + 1, digits);
    }
    if (length > 0 && (text[length] == 'e' || text[length] == 'E')) {
        size_t sign = text[length + 1] == '+' || text[length + 1] == '-';
        size_t exponent = strspn(text + length + 1 + sign, digits);
        length += exponent > 0 ? 1 + sign + exponent : 0;
    }
    return length > 0 && text[length] == '\0';
}

// Data has no key that knows its type, so YAML decides: without quotes, numbers, true, false and null are no text.
// The caller owns *ret_value, also after a failure.
[[nodiscard]] static bool read_data(struct reading *reading, json_object *node, json_object **ret_value) {
    bool ok = true;
    json_object *part = nullptr;
    const char *text = json_object_is_type(node, json_type_string) ? json_object_get_string(node) : nullptr;
    reading->line = yaml_tree_line(node);
    if (json_object_is_type(node, json_type_object)) {
        *ret_value = json_object_new_object();
        json_object_object_foreach(node, name, member) {
            if (ok) {
                ok = read_data(reading, member, &part);
                json_object_object_add(*ret_value, name, part);
            }
        }
    } else if (json_object_is_type(node, json_type_array)) {
        *ret_value = json_object_new_array();
        for (size_t i = 0; ok && i < json_object_array_length(node); i++) {
            ok = read_data(reading, json_object_array_get_idx(node, i), &part);
            json_object_array_add(*ret_value, part);
        }
    } else if (!text) {
        *ret_value = nullptr;
    } else if (yaml_tree_is_plain(node) && is_number(text)) {
        *ret_value = json_object_new_double_s(strtod(text, nullptr), text); // keeps every digit
    } else if (yaml_tree_is_plain(node) && (strcasecmp(text, "true") == 0 || strcasecmp(text, "false") == 0)) {
        *ret_value = json_object_new_boolean(strcasecmp(text, "true") == 0);
    } else {
        struct buffer expanded = {0};
        ok = !reading->expansion || expansion_run(reading->expansion, text, &expanded, reading->error);
        *ret_value = json_object_new_string(reading->expansion ? buffer_cstr(&expanded) : text);
        buffer_free(&expanded);
    }
    return ok;
}

// Returns an owned copy that keeps every digit.
static json_object *data_of(const struct json_value *value) {
    json_object *data;
    switch (value->kind) {
    case JSON_NULL:
        return nullptr;
    case JSON_NUMBER:
        return json_object_new_double_s(strtod(value->text, nullptr), value->text);
    case JSON_STRING:
        return json_object_new_string(value->text);
    case JSON_ARRAY:
        data = json_object_new_array();
        for (const struct json_value *element = value->first; element; element = element->next) {
            json_object_array_add(data, data_of(element));
        }
        return data;
    case JSON_OBJECT:
        data = json_object_new_object();
        for (const struct json_value *member = value->first; member; member = member->next) {
            json_object_object_add(data, member->name, data_of(member));
        }
        return data;
    default:
        return json_object_new_boolean(value->kind == JSON_TRUE);
    }
}

static json_object *json_text_of(json_object *data) {
    return json_object_new_string(
        json_object_to_json_string_ext(data, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
}

static bool is_collection(json_object *node) {
    return json_object_is_type(node, json_type_object) || json_object_is_type(node, json_type_array);
}

// Reads JSON that is written as YAML, as a text, or in the file that a text names. Such a file has no variables.
// Adds it to `json` under `name`: data as it is, and a template as its text.
[[nodiscard]] static bool read_json(struct reading *reading, const struct file_key *key, json_object *node,
                                    const char *name, json_object *json) {
    bool is_data = key->rule.type == VALUE_JSON, ok;
    json_object *value = nullptr;
    reading->expansion->in_template = !is_data;
    if (is_collection(node)) {
        json_object *data = nullptr;
        ok = read_data(reading, node, &data);
        value = is_data ? json_object_get(data) : json_text_of(data);
        json_object_put(data);
    } else {
        char *given = text_of(reading, key, node);
        struct buffer path = {0}, text = {0};
        ok = given && (!json_names_file(given) || read_other_file(reading, key, given, &path, &text) ||
                       error_wrap(reading->error, "expected keys below it, JSON, or the path of a file"));
        buffer_text(&text, ok && !path.bytes ? given : "");
        struct json_document *document = ok ? json_read_typed(&text, path.bytes, reading->error) : nullptr;
        ok = document != nullptr;
        if (ok) {
            value = is_data ? data_of(json_root(document)) : json_object_new_string(text.bytes);
        }
        json_free(document);
        buffer_free(&text);
        buffer_free(&path);
        free(given);
    }
    reading->expansion->in_template = false;
    json_object_object_add(json, name, value);
    return ok && (!is_data || json_object_is_type(value, json_type_object) ||
                  refuse(reading, "expected keys below it, or a file with a JSON object"));
}

[[nodiscard]] static bool read_templates(struct reading *reading, const struct file_key *key, json_object *map,
                                         json_object *json) {
    json_object *templates = json_object_new_object();
    json_object_object_add(json, key->rule.key, templates);
    json_object_object_foreach(map, type, node) {
        if (!read_json(reading, key, node, type, templates)) {
            return error_wrap(reading->error, "%.100s", type);
        }
    }
    return true;
}

json_object *file_value_template_written(json_object *node) {
    if (!is_collection(node)) {
        return json_object_get(node);
    }
    json_object *data = nullptr;
    (void)read_data(&(struct reading){0}, node, &data); // file_value_read has accepted it
    json_object *text = json_text_of(data);
    json_object_put(data);
    return text;
}

bool file_value_read(struct reading *reading, const struct file_key *key, json_object *node, json_object *json) {
    enum key_shape shape = file_key_shape(key);
    if (shape == SHAPE_MAP && !json_object_is_type(node, json_type_object)) {
        return refuse(reading, "expected keys below it, each as `name: value`");
    }
    if (shape == SHAPE_JSON) {
        return read_json(reading, key, node, key->rule.key, json);
    }
    if (key->rule.type == VALUE_TEMPLATES) {
        return read_templates(reading, key, node, json);
    }
    if (shape == SHAPE_SWITCH && is_collection(node)) {
        json_object *settings = nullptr;
        bool ok = read_data(reading, node, &settings);
        json_object_object_add(json, key->rule.key, settings);
        return ok;
    }
    if (shape == SHAPE_MAP || shape == SHAPE_LIST) {
        return shape == SHAPE_MAP ? read_pairs(reading, key, node, json) : read_list(reading, key, node, json);
    }
    int uses = reading->expansion->uses;
    char *text = text_of(reading, key, node);
    bool ok = text && read_scalar(reading, key, text, reading->expansion->uses == uses, json);
    free(text);
    return ok;
}
