#include "cli/line/result_json.h"
#include "common/base/buffer.h"
#include <assert.h>
#include <string.h>

json_object *result_json_parse(const char *text, json_type type, struct error *ret_error) {
    json_tokener *tokener = json_tokener_new_ex(RESULT_JSON_DEPTH_MOST);
    assert(tokener);
    json_object *json = json_tokener_parse_ex(tokener, text ? text : "null", -1);
    enum json_tokener_error problem = json_tokener_get_error(tokener);
    json_tokener_free(tokener);
    if (json_object_is_type(json, type)) {
        return json;
    }
    error_set(ret_error, ERROR_SQL, "expected a JSON %s from the database: %s", json_type_to_name(type),
              problem == json_tokener_success ? "it has another type" : json_tokener_error_desc(problem));
    json_object_put(json);
    return nullptr;
}

// json-c would cut an integer of the data to 64 bits. It keeps the text of a number that has an exponent.
json_object *result_json_parse_exactly(const char *json, struct error *ret_error) {
    struct buffer text = {0};
    for (bool quoted = false; *json != '\0';) {
        size_t number = quoted ? 0 : strspn(json, "0123456789.");
        size_t length = number > 0 ? number : quoted && *json == '\\' ? 2 : 1;
        quoted ^= *json == '"';
        buffer_append(&text, json, length);
        buffer_text(&text, number > 18 && !memchr(json, '.', number) ? "e0" : "");
        json += length;
    }
    json_object *parsed = result_json_parse(buffer_cstr(&text), json_type_object, ret_error);
    buffer_free(&text);
    return parsed;
}
