#include "cli/import/import_line.h"
#include "common/base/buffer.h"
#include "common/base/plain_text.h"
#include "common/base/typed.h"
#include "common/webhook/webhook_header.h"
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

static const char name_characters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";

// Each row has a column, and then other titles for it.
static const char *const columns[][9] = {
    {"customer", "customerid"},
    {"url", "endpointurl", "webhookurl"},
    {"types", "type", "eventtypes", "eventtype", "events", "filtertypes", "event", "topic"},
    {"secret", "signingsecret"},
    {"headers", "header"},
    {"scope"},
    {"description"},
    {"state", "status"},
    {"enabled", "isenabled", "active", "isactive"},
    {"disabled", "isdisabled", "inactive", "isinactive", "paused", "ispaused"},
    {"disabledat", "pausedat", "deactivatedat"},
};

const char *import_column_find(const char *title) {
    char word[32] = "";
    for (size_t length = 0; *title && length < sizeof word - 1; title++) {
        if (isalnum((unsigned char)*title)) {
            word[length++] = (char)tolower((unsigned char)*title);
        }
    }
    for (size_t row = 0; row < sizeof columns / sizeof *columns; row++) {
        for (const char *const *name = columns[row]; *name; name++) {
            if (strcmp(*name, word) == 0) {
                return columns[row][0];
            }
        }
    }
    return nullptr;
}

json_object *import_line_new(int number) {
    json_object *line = json_object_new_object();
    json_object_object_add(line, "line", json_object_new_int(number));
    return line;
}

const char *import_line_text(json_object *line, const char *key) {
    return json_object_get_string(json_object_object_get(line, key));
}

bool import_line_refuse(json_object *line, const char *format, ...) {
    char text[600];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    plain_text_make(text, strlen(text));
    if (!import_line_text(line, "problem")) {
        json_object_object_add(line, "problem", json_object_new_string(text));
    }
    return false;
}

static bool differs(void *word, const char *item) {
    return strcasecmp(word, item) != 0;
}

static bool is_among(const char *word, const char *list) {
    return !typed_each(list, differs, (void *)word);
}

// ---- the state

static bool tells_state(const char *column) {
    return is_among(column, "state,enabled,disabled,disabledat");
}

// Returns active, paused, or NULL if the text is unclear. That holds for a number under the title state, where 0 is
// often the first of a list, and for a NULL under the title enabled.
static const char *state_of(const char *column, const char *text) {
    bool is_negated = strcmp(column, "disabled") == 0, is_number = isdigit((unsigned char)*text);
    if (*text == '\0' || is_among(text, "null,\\N")) {
        return strcmp(column, "enabled") == 0 ? nullptr : "active";
    }
    if (strcmp(column, "disabledat") == 0) {
        return is_number && strpbrk(text, "123456789") && strncmp(text, "000", 3) != 0 ? "paused" : nullptr;
    }
    if (is_number && strcmp(column, "state") == 0) {
        return nullptr;
    }
    if (is_among(text, "true,t,yes,y,on,1,1.0")) {
        return is_negated ? "paused" : "active";
    }
    if (is_among(text, "false,f,no,n,off,0,0.0")) {
        return is_negated ? "active" : "paused";
    }
    return is_among(text, "active,enabled,activated,live")                            ? "active"
           : is_among(text, "paused,disabled,inactive,deactivated,suspended,stopped") ? "paused"
                                                                                      : nullptr;
}

// Of several such columns, each can pause the endpoint.
static void read_state(json_object *line, const char *column, const char *text) {
    const char *state = state_of(column, text);
    if (!state) {
        import_line_refuse(line, "the state must be active or paused. A column such as enabled or disabled takes true, "
                                 "false, 1 or 0, and disabled_at a time or nothing");
    } else if (*text && (!import_line_text(line, "state") || strcmp(state, "paused") == 0)) {
        json_object_object_add(line, "state", json_object_new_string(state));
    }
}

// ---- types

static void add_type(json_object *line, const char *text, size_t length) {
    text = typed_trim(text, &length);
    if (length == 0) {
        return;
    }
    if (!json_object_object_get(line, "types")) {
        json_object_object_add(line, "types", json_object_new_array());
    }
    json_object_array_add(json_object_object_get(line, "types"), json_object_new_string_len(text, (int)length));
}

// An empty list may be an endpoint that has chosen nothing, so --type must not fill it.
static void check_has_types(json_object *line) {
    if (!json_object_object_get(line, "types")) {
        import_line_refuse(line, "types: the list is empty: name the types, write * for all, or remove the line");
    }
}

// Also reads the arrays of PostgreSQL and Python: {a,b} and ['a', 'b'].
static void read_types(json_object *line, const char *text) {
    while (*text) {
        size_t length = strcspn(text, ",;| \t\r\n{}[]\"'");
        add_type(line, text, length);
        text += length + (text[length] != '\0');
    }
    check_has_types(line);
}

// ---- headers

static bool refuse_headers(json_object *line) {
    return import_line_refuse(line, "headers: expected {\"name\": \"value\"}, or a line 'name: value' for each header");
}

const char *import_line_header(json_object *line, const char *name) {
    json_object *headers = json_object_object_get(line, "headers");
    if (headers) {
        json_object_object_foreach(headers, given, value) {
            if (strcasecmp(given, name) == 0) {
                return json_object_get_string(value);
            }
        }
    }
    return nullptr;
}

static int count_headers(json_object *line) {
    json_object *headers = json_object_object_get(line, "headers");
    return headers ? json_object_object_length(headers) : 0;
}

// True if the header only repeats what a dispatcher sends, or concerns the earlier sender's connection.
static bool is_needless(const char *name, const char *value) {
    return is_among(name, "accept-encoding,connection,content-length,keep-alive") ||
           (strcasecmp(name, "content-type") == 0 &&
            is_among(value, "application/json,application/json;charset=utf-8,application/json; charset=utf-8"));
}

void import_line_add_header(json_object *line, const char *given_name, const char *given_value) {
    char *name = typed_copy(given_name), *value = typed_copy(given_value);
    struct error error = {0};
    if (*name == '\0' || strpbrk(name, " \t\r\n\"=:,;/{}[]")) {
        refuse_headers(line); // webhook_header_check would quote it
    } else if (is_needless(name, value)) {
        // it is left out
    } else if (!webhook_header_check(name, value, strlen(value), &error)) {
        import_line_refuse(line, "headers: %s", error.text);
    } else if (count_headers(line) == WEBHOOK_HEADERS_MAX) {
        import_line_refuse(line, "headers: at most %d", WEBHOOK_HEADERS_MAX);
    } else if (import_line_header(line, name)) {
        import_line_refuse(line, "headers: %.60s is given twice", name);
    } else {
        if (count_headers(line) == 0) {
            json_object_object_add(line, "headers", json_object_new_object());
        }
        json_object_object_add(json_object_object_get(line, "headers"), name, json_object_new_string(value));
    }
    free(name);
    free(value);
}

// "a: 1; b: 2" can be one header or two.
static bool may_be_several_headers(const char *value) {
    while ((value = strpbrk(value, ",;|"))) {
        value += 1 + strspn(value + 1, " ");
        size_t name = strspn(value, name_characters);
        if (name > 0 && value[name] == ':' && value[name + 1] != '/') {
            return true;
        }
    }
    return false;
}

static void read_headers(json_object *line, char *text) {
    char *rest = nullptr;
    for (char *name = strtok_r(text, "\r\n", &rest); name; name = strtok_r(nullptr, "\r\n", &rest)) {
        char *colon = strchr(name, ':');
        if (!colon || may_be_several_headers(colon)) {
            refuse_headers(line);
            return;
        }
        *colon = '\0';
        import_line_add_header(line, name, colon + 1);
    }
}

// ---- a column

// Returns false unless the value is an array of types, or an object of headers. Either may be empty, or null.
[[nodiscard]] static bool read_collection(json_object *line, const char *column, const struct json_value *value) {
    bool is_types = strcmp(column, "types") == 0;
    if (!value || (!is_types && strcmp(column, "headers") != 0) || value->text ||
        !(value->kind == (is_types ? JSON_ARRAY : JSON_OBJECT) || value->kind == JSON_NULL ||
          (value->kind == JSON_ARRAY && value->count == 0))) {
        return false;
    }
    for (const struct json_value *item = value->first; item; item = item->next) {
        if (!item->text) {
            import_line_refuse(line, "%s: each must be a text", column);
        } else if (is_types) {
            add_type(line, item->text, strlen(item->text));
        } else {
            import_line_add_header(line, item->name, item->text);
        }
    }
    if (is_types && value->kind != JSON_NULL) {
        check_has_types(line);
    }
    return true;
}

void import_line_set_text(json_object *line, const char *column, const char *given) {
    bool is_types = strcmp(column, "types") == 0, is_headers = strcmp(column, "headers") == 0;
    char *text = typed_copy(given);
    struct json_document *json = is_types || is_headers ? json_read(text, strlen(text), &(struct error){0}) : nullptr;
    if (u8_check((const uint8_t *)text, strlen(text)) != nullptr ||
        (strcmp(column, "description") != 0 && strstr(text, "\xef\xbf\xbd"))) {
        import_line_refuse(line, "%s: it is not in UTF-8: save the file as \"CSV UTF-8\", or convert it with iconv",
                           column);
    } else if (tells_state(column)) {
        read_state(line, column, text);
    } else if (*text == '\0' || (json && read_collection(line, column, json_root(json)))) {
        // nothing is left to read
    } else if (is_types) {
        read_types(line, text);
    } else if (is_headers) {
        read_headers(line, text);
    } else {
        json_object_object_add(line, column, json_object_new_string(text));
    }
    if (strcmp(column, "secret") == 0 && *text && typed_has_blanks(given)) {
        json_object_object_add(line, "padded_secret", json_object_new_string(given));
    }
    json_free(json);
    free(text);
}

void import_line_set_json(json_object *line, const char *column, const struct json_value *value) {
    if (tells_state(column) && (value->kind == JSON_TRUE || value->kind == JSON_FALSE || value->kind == JSON_NULL)) {
        read_state(line, column, value->kind == JSON_TRUE ? "true" : value->kind == JSON_FALSE ? "false" : "");
    } else if (value->kind == JSON_NUMBER && strpbrk(value->text, ".eE")) {
        import_line_refuse(line, "%s: a number with a fraction or an exponent has lost its spelling: give a text",
                           column);
    } else if (value->text) {
        import_line_set_text(line, column, value->text);
    } else if (value->kind != JSON_NULL && !read_collection(line, column, value)) {
        import_line_refuse(line, "%s: expected %s", column,
                           strcmp(column, "types") == 0     ? "an array of texts"
                           : strcmp(column, "headers") == 0 ? "an object of texts"
                                                            : "a text");
    }
}

// ---- a line for each type

static bool has_same_text(json_object *line, json_object *other, const char *key, const char *fallback) {
    const char *text = import_line_text(line, key), *other_text = import_line_text(other, key);
    return strcmp(text ? text : fallback, other_text ? other_text : fallback) == 0;
}

static bool has_same_headers(json_object *line, json_object *other) {
    if (count_headers(line) > 0) {
        json_object_object_foreach(json_object_object_get(line, "headers"), name, value) {
            const char *other_value = import_line_header(other, name);
            if (!other_value || strcmp(other_value, json_object_get_string(value)) != 0) {
                return false;
            }
        }
    }
    return count_headers(line) == count_headers(other);
}

static bool contains(json_object *array, json_object *item) {
    for (size_t i = 0; i < json_object_array_length(array); i++) {
        if (json_object_equal(json_object_array_get_idx(array, i), item)) {
            return true;
        }
    }
    return false;
}

void import_line_join(json_object *line, json_object *first) {
    const char *conflict = !has_same_text(line, first, "secret", "")        ? "secret"
                           : !has_same_headers(line, first)                 ? "header or login"
                           : !has_same_text(line, first, "state", "active") ? "state"
                                                                            : nullptr;
    if (conflict) {
        import_line_refuse(line,
                           "line %s has the same customer and URL, but another %s: make them agree, or remove one. "
                           "For two endpoints, add a parameter such as ?n=2 to one URL",
                           import_line_text(first, "line"), conflict);
        return;
    }
    json_object *types = json_object_object_get(line, "types"), *all = json_object_object_get(first, "types");
    for (size_t i = 0; i < json_object_array_length(types); i++) {
        if (!contains(all, json_object_array_get_idx(types, i))) {
            json_object_array_add(all, json_object_get(json_object_array_get_idx(types, i)));
        }
    }
    if (!import_line_text(first, "description")) {
        json_object_object_add(first, "description", json_object_get(json_object_object_get(line, "description")));
    }
    json_object_object_add(line, "first", json_object_get(first));
}
