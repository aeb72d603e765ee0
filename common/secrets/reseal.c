#include "common/secrets/reseal.h"
#include <json-c/json.h>
#include <string.h>

struct resealing {
    const struct seal_keys *opening, *sealing; // without a sealing key, the secrets become plain
    bool keeps_sealed, keeps_current;
    bool has_changed, was_sealed;
};

// Replaces the text of a JSON string, unless it is to be kept.
[[nodiscard]] static bool reseal_one(struct resealing *resealing, struct seal_place place, json_object *secret,
                                     struct error *ret_error) {
    int64_t end_s;
    const char *stored = json_object_get_string(secret), *form = seal_split(stored, &end_s);
    if (resealing->keeps_sealed ? !seal_is_plain(form)
                                : resealing->keeps_current && seal_is_current(resealing->sealing, form)) {
        return true;
    }
    struct buffer text = {0}, after = {0};
    bool is_old = end_s != INT64_MAX;
    if (!seal_open(resealing->opening, place, form, &text, is_old ? nullptr : ret_error)) {
        return is_old;
    }
    resealing->has_changed = true;
    resealing->was_sealed |= !seal_is_plain(form);
    bool ok =
        text.length <= SEAL_TEXT_MAX_BYTES || error_set(ret_error, ERROR_USAGE, "secret: it is too long to be sealed");
    if (ok) {
        buffer_append(&after, stored, (size_t)(form - stored));
        if (resealing->sealing->count > 0) {
            seal_text(resealing->sealing, place, buffer_cstr(&text), &after);
        } else {
            buffer_format(&after, "plain:%s", buffer_cstr(&text));
        }
        json_object_set_string(secret, after.bytes);
    }
    seal_wipe(&text);
    seal_wipe(&after);
    return ok;
}

[[nodiscard]] static bool reseal_each(struct resealing *resealing, const char *seal_id, const char *before,
                                      struct buffer *ret_after, struct error *ret_error) {
    json_object *purposes = json_tokener_parse(before);
    if (!purposes) {
        return error_set(ret_error, ERROR_USAGE, "secret: the stored secrets cannot be read");
    }
    bool ok = true;
    json_object_object_foreach(purposes, purpose, secrets) {
        for (size_t i = 0; ok && i < json_object_array_length(secrets); i++) {
            json_object *secret = json_object_array_get_idx(secrets, i);
            ok = !secret || reseal_one(resealing, (struct seal_place){seal_id, purpose}, secret, ret_error);
        }
    }
    if (ok && resealing->has_changed) {
        buffer_text(ret_after, json_object_to_json_string(purposes));
    }
    json_object_put(purposes);
    return ok;
}

bool reseal_secrets(const struct seal_keys *keys, enum reseal_choice choice, const char *seal_id, const char *before,
                    struct buffer *ret_after, struct error *ret_error) {
    struct resealing resealing = {
        .opening = keys, .sealing = keys, .keeps_sealed = choice == RESEAL_PLAIN, .keeps_current = true};
    return reseal_each(&resealing, seal_id, before, ret_after, ret_error);
}

bool reseal_for_other_keys(const struct seal_keys *keys, const struct seal_keys *target_keys, const char *seal_id,
                           const char *before, struct buffer *ret_after, bool *ret_was_sealed,
                           struct error *ret_error) {
    struct resealing resealing = {.opening = keys, .sealing = target_keys, .has_changed = true};
    bool ok = reseal_each(&resealing, seal_id, before, ret_after, ret_error);
    *ret_was_sealed = resealing.was_sealed;
    return ok;
}
