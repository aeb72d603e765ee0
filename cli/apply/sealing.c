#include "cli/apply/sealing.h"
#include "cli/key_check.h"
#include "cli/secrets.h"
#include "common/base/typed.h"
#include "common/rules/options.h"
#include <openssl/hmac.h>
#include <string.h>

// One for each key, so that a secret is still recognized while the key is being changed. Without a key, a fingerprint
// does not help to guess the secret.
static json_object *fingerprints_of(const struct seal_keys *keys, const char *name, const char *secret) {
    json_object *list = json_object_new_array();
    struct buffer text = {0}, hex = {0};
    buffer_format(&text, "fingerprint of %s:%s", name, secret);
    for (const struct seal_key *key = keys->keys; key < keys->keys + keys->count; key++) {
        unsigned char digest[EVP_MAX_MD_SIZE];
        HMAC(EVP_sha256(), key->bytes, sizeof key->bytes, (unsigned char *)text.bytes, text.length, digest, nullptr);
        buffer_clear(&hex);
        buffer_format(&hex, "%s:", key->id);
        buffer_hex(&hex, digest, 16);
        json_object_array_add(list, json_object_new_string(hex.bytes));
    }
    seal_wipe(&text);
    buffer_free(&hex);
    return list;
}

// Returns the secret that a text stands for (owned). As in SQL, it may have the prefix of its stored form.
static json_object *without_prefix(const char *text) {
    text += strncmp(text, "plain:", strlen("plain:")) == 0 ? strlen("plain:") : 0;
    size_t length = strlen(text);
    text = typed_trim(text, &length);
    return json_object_new_string_len(text, (int)length);
}

static void take_secrets(struct sealing *sealing, const char *name, json_object *options) {
    json_object *texts = json_object_new_object(), *fingerprints = json_object_new_object();
    json_object_object_add(sealing->secrets, name, texts);
    json_object_object_add(options, "fingerprints", fingerprints);
    for (const struct option_rule *rule = option_rules; rule->key; rule++) {
        const char *key = rule->key;
        json_object *text = json_object_object_get(options, key);
        if (text && (rule->traits & TRAIT_SECRET)) {
            json_object_object_add(texts, key, without_prefix(json_object_get_string(text)));
            json_object_object_add(fingerprints, key,
                                   fingerprints_of(&sealing->keys, key, json_object_get_string(text)));
        }
    }
    secrets_seal(&sealing->keys, &(struct secret_place){.seal_id = "plan"}, texts, options);
}

[[nodiscard]] static bool check_needs_no_key(const char *name, json_object *options, struct error *ret_error) {
    for (const struct option_rule *rule = option_rules; rule->key; rule++) {
        if (rule->type == VALUE_SEALED && json_object_object_get(options, rule->key)) {
            return error_set(ret_error, ERROR_USAGE,
                             "%s: %s is stored sealed only: set ROWBELL_SECRET_KEY, here and for the dispatchers", name,
                             rule->key);
        }
    }
    return true;
}

bool sealing_init(struct sealing *sealing, json_object *subscriptions, struct error *ret_error) {
    *sealing = (struct sealing){.secrets = json_object_new_object()};
    if (!secrets_keys(&sealing->keys, ret_error)) {
        return false;
    }
    if (!subscriptions) {
        return true;
    }
    json_object_object_foreach(subscriptions, name, options) {
        if (sealing->keys.count > 0) {
            take_secrets(sealing, name, options);
        } else if (!check_needs_no_key(name, options, ret_error)) {
            return false;
        }
    }
    return true;
}

void sealing_close(struct sealing *sealing) {
    seal_keys_close(&sealing->keys);
    json_object_put(sealing->secrets);
}

static const char *text_at(json_object *object, const char *key) {
    return json_object_get_string(json_object_object_get(object, key));
}

static json_object *key_ids_of(const struct seal_keys *keys) {
    json_object *ids = json_object_new_array();
    for (int i = 0; i < keys->count; i++) {
        json_object_array_add(ids, json_object_new_string(keys->keys[i].id));
    }
    return ids;
}

bool sealing_compare(struct sealing *sealing, struct cli *cli, json_object *document, struct error *ret_error) {
    json_object *subscriptions = json_object_object_get(document, "subscriptions");
    if (!subscriptions) {
        return true;
    }
    json_object_object_foreach(subscriptions, name, options) {
        if (key_check_knows_keys(cli, &sealing->keys)) {
            json_object_object_add(options, "key_ids", key_ids_of(&sealing->keys));
        }
        const char *former = text_at(options, "renamed_from");
        if ((former && !secrets_seal_hidden(cli, &sealing->keys, former, options, ret_error)) ||
            !secrets_seal_hidden(cli, &sealing->keys, name, options, ret_error)) {
            return false;
        }
    }
    return true;
}

bool sealing_check_key(const struct sealing *sealing, struct cli *cli, json_object *step, struct error *ret_error) {
    const char *action = text_at(step, "action"), *kind = text_at(step, "kind");
    json_object *options = json_object_object_get(step, "options");
    if (!action || !kind || !options) {
        return true;
    }
    bool is_new_webhook = strcmp(action, "change") != 0 && strcmp(kind, "webhook") == 0;
    struct secret_write write = {.subscription = text_at(step, "stored_name"),
                                 .options = options,
                                 .has_secret = is_new_webhook || text_at(step, "rotation")};
    return key_check(cli, &sealing->keys, write, ret_error);
}

bool sealing_check(struct sealing *sealing, struct cli *cli, json_object *step, json_object *entry,
                   struct error *ret_error) {
    json_object *texts = json_object_object_get(sealing->secrets, text_at(step, "entry"));
    json_object *changes = json_object_object_get(step, "options");
    json_object_object_foreach(texts, key, text) {
        bool is_main = strcmp(key, "secret") == 0;
        bool is_passed = text_at(changes, key) || (is_main && text_at(step, "rotation"));
        if (is_passed && !secret_check(is_main ? text_at(step, "kind") : nullptr, text_at(entry, "signature"),
                                       json_object_get_string(text), ret_error)) {
            return is_main ? false : error_wrap(ret_error, "%s", key);
        }
    }
    return strcmp(text_at(step, "action"), "change") != 0 ||
           secrets_check_stored(cli, &sealing->keys, text_at(step, "stored_name"), changes, ret_error);
}

// Its fingerprint is a constant, so a deploy that has lost the race to add the webhook sees no change.
static void generate_secret(struct sealing *sealing, const struct secret_place *place, json_object *options) {
    struct buffer secret = {0}, form = {0};
    secret_generate(&secret);
    seal_text(&sealing->keys, secret_place_main(place), secret.bytes, &form);
    json_object_object_add(options, "secret", json_object_new_string(form.bytes));
    json_object *fingerprints = nullptr; // a copy, because the document is applied to further databases
    json_object_deep_copy(json_object_object_get(options, "fingerprints"), &fingerprints, nullptr);
    json_object_object_add(fingerprints, "secret", json_tokener_parse("[\"generated\"]"));
    json_object_object_add(options, "fingerprints", fingerprints);
    seal_wipe(&secret);
    buffer_free(&form);
}

bool sealing_fill(struct sealing *sealing, struct cli *cli, json_object *step, bool is_new, json_object *options,
                  struct error *ret_error) {
    struct secret_place place;
    if (!secret_place_read(cli, text_at(step, is_new ? "name" : "stored_name"),
                           is_new ? text_at(step, "kind") : nullptr, &place, ret_error)) {
        return false;
    }
    secrets_seal(&sealing->keys, &place, json_object_object_get(sealing->secrets, text_at(step, "name")), options);
    if (is_new && place.secret == KIND_SECRET_SIGNING && !text_at(options, "secret")) {
        generate_secret(sealing, &place, options);
    }
    return is_new || secrets_seal_hidden(cli, &sealing->keys, text_at(step, "stored_name"), options, ret_error);
}
