#include "common/webhook/reseal.h"
#include <json-c/json.h>
#include <string.h>

static bool is_chosen(const struct seal_keys *keys, enum reseal_choice choice, const char *stored) {
    const char *form = seal_split(stored, &(int64_t){0});
    return choice == RESEAL_PLAIN ? seal_is_plain(form) : !seal_is_current(keys, form);
}

// Replaces the text of a JSON string.
static bool reseal_one(const struct seal_keys *keys, struct seal_place place, json_object *secret,
                       struct error *ret_error) {
    const char *stored = json_object_get_string(secret), *form = seal_split(stored, &(int64_t){0});
    struct buffer text = {0}, sealed = {0};
    bool ok = seal_open(keys, place, form, &text, ret_error) &&
              (text.length <= SEAL_TEXT_MAX_BYTES ||
               error_set(ret_error, ERROR_USAGE, "secret: it is too long to be sealed"));
    if (ok) {
        buffer_append(&sealed, stored, (size_t)(form - stored));
        seal_text(keys, place, buffer_cstr(&text), &sealed);
        json_object_set_string(secret, sealed.bytes);
    }
    seal_wipe(&text);
    buffer_free(&sealed);
    return ok;
}

bool reseal_secrets(const struct seal_keys *keys, enum reseal_choice choice, const char *seal_id, const char *before,
                    struct buffer *ret_after, struct error *ret_error) {
    json_object *purposes = json_tokener_parse(before);
    if (!purposes) {
        return error_set(ret_error, ERROR_USAGE, "secret: the stored secrets cannot be read");
    }
    bool ok = true, has_changed = false;
    json_object_object_foreach(purposes, purpose, secrets) {
        for (size_t i = 0; ok && i < json_object_array_length(secrets); i++) {
            json_object *secret = json_object_array_get_idx(secrets, i);
            if (secret && is_chosen(keys, choice, json_object_get_string(secret))) {
                ok = reseal_one(keys, (struct seal_place){seal_id, purpose}, secret, ret_error);
                has_changed = true;
            }
        }
    }
    if (ok && has_changed) {
        buffer_text(ret_after, json_object_to_json_string(purposes));
    }
    json_object_put(purposes);
    return ok;
}
