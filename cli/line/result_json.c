#include "cli/line/result_json.h"
#include <assert.h>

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
    return NULL;
}
