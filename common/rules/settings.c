#include "common/rules/settings.h"
#include <json-c/json.h>
#include <math.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

static const struct field {
    const char *key;
    size_t offset;
} fields[] = {
#define SETTING(key, ...) {#key, offsetof(struct settings, key)},
#include "common/rules/options.def"
    {0},
};

bool setting_property_is_allowed(const char *name) {
#define ROW(allowed, values) strcmp(name, allowed) == 0 ||
    return SETTINGS_PROPERTIES(ROW) false;
#undef ROW
}

// 500.0 is a whole number, as it is in SQL.
static bool is_in_range(const struct option_rule *rule, json_object *value) {
    double number = json_object_get_double(value);
    return (json_object_is_type(value, json_type_int) || json_object_is_type(value, json_type_double)) &&
           number >= rule->least && number <= rule->most && (rule->type == VALUE_RATE || number == floor(number));
}

[[nodiscard]] static bool read_number(const struct option_rule *rule, json_object *value, void *field,
                                      struct error *ret_error) {
    if (value && !is_in_range(rule, value)) {
        return error_set(ret_error, ERROR_USAGE, "must be %.10g to %.10g", rule->least, rule->most);
    }
    double number = value ? json_object_get_double(value) : strtod(rule->fallback ? rule->fallback : "0", nullptr);
    if (rule->type == VALUE_RATE) {
        *(double *)field = number;
    } else {
        *(unsigned *)field = (unsigned)number;
    }
    return true;
}

[[nodiscard]] static bool read_delays(const struct option_rule *rule, json_object *array, struct setting_delays *delays,
                                      struct error *ret_error) {
    bool ok = json_object_is_type(array, json_type_array) && json_object_array_length(array) <= OPTION_DELAYS_MOST;
    for (size_t i = 0; ok && i < json_object_array_length(array); i++) {
        json_object *delay = json_object_array_get_idx(array, i);
        ok = is_in_range(rule, delay);
        delays->ms[delays->count++] = ok ? (uint64_t)json_object_get_double(delay) : 0;
    }
    delays->given = ok;
    return ok || error_set(ret_error, ERROR_USAGE, "must be an array of at most %d delays, %.10g to %.10g ms",
                           OPTION_DELAYS_MOST, rule->least, rule->most);
}

[[nodiscard]] static bool read_text(const struct option_rule *rule, json_object *value, const char **text,
                                    struct error *ret_error) {
    if (!json_object_is_type(value, json_type_string)) {
        return error_set(ret_error, ERROR_USAGE, "must be a text");
    }
    *text = json_object_get_string(value);
    bool ok = !rule->choices;
    struct buffer list = {0};
    for (const char *const *choice = rule->choices; !ok && *choice; choice++) {
        ok = strcmp(*choice, *text) == 0;
        buffer_format(&list, "%s%s", list.length > 0 ? ", " : "", *choice);
    }
    ok = ok || error_set(ret_error, ERROR_OUTDATED, "must be one of %s", buffer_cstr(&list));
    buffer_free(&list);
    return ok;
}

// value is NULL if the key is missing.
[[nodiscard]] static bool read_value(const struct option_rule *rule, json_object *value, void *field,
                                     struct error *ret_error) {
    switch (rule->type) {
    case VALUE_BOOLEAN:
        *(bool *)field = json_object_get_boolean(value);
        return !value || json_object_is_type(value, json_type_boolean) ||
               error_set(ret_error, ERROR_USAGE, "must be true or false");
    case VALUE_INTEGER:
    case VALUE_DURATION:
    case VALUE_RATE:
        return read_number(rule, value, field, ret_error);
    case VALUE_DELAYS:
        return !value || read_delays(rule, value, field, ret_error);
    case VALUE_TEXT:
    case VALUE_SECRET:
    case VALUE_CERTIFICATES:
    case VALUE_SEALED:
    case VALUE_TEMPLATE:
        return !value || read_text(rule, value, field, ret_error);
    case VALUE_NAMES:
        *(json_object **)field = value;
        return !value || json_object_is_type(value, json_type_array) ||
               error_set(ret_error, ERROR_USAGE, "must be an array");
    default:
        break;
    }
    *(json_object **)field = value;
    return !value || json_object_is_type(value, json_type_object) ||
           error_set(ret_error, ERROR_USAGE, "must be an object");
}

[[nodiscard]] static bool check_keys(json_object *json, struct error *ret_error) {
    json_object_object_foreach(json, key, value) {
        const struct option_rule *rule = option_rules;
        while (rule->key && strcmp(rule->key, key) != 0) {
            rule++;
        }
        if (value && !rule->key) {
            return error_set(ret_error, ERROR_OUTDATED, "this release does not know the option %.60s", key);
        }
    }
    return true;
}

bool settings_init(struct settings *settings, const char *json, struct error *ret_error) {
    *settings = (struct settings){.json = json_tokener_parse(json ? json : "")};
    if (!json_object_is_type(settings->json, json_type_object)) {
        return error_set(ret_error, ERROR_USAGE, "settings: not a JSON object");
    }
    for (const struct field *field = fields; field->key; field++) {
        json_object *value = json_object_object_get(settings->json, field->key);
        if (!read_value(option_rule_find(field->key), value, (char *)settings + field->offset, ret_error)) {
            return error_wrap(ret_error, "%s", field->key);
        }
    }
    return check_keys(settings->json, ret_error);
}

void settings_close(struct settings *settings) {
    json_object_put(settings->json);
    *settings = (struct settings){0};
}
