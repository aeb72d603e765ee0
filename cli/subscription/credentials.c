#include "cli/subscription/credentials.h"
#include "cli/line/arguments.h"
#include "common/base/text_file.h"
#include "common/webhook/pem.h"
#include <assert.h>
#include <string.h>

enum { AUTHORIZATION_MOST_BYTES = 4096, CREDENTIALS_MOST_BYTES = 32768 };

static const char stand_in[] = "sealed:";

// NULL if the command has no such flag, or if it was not given.
static const char *path_of(const struct cli *cli, const char *flag) {
    return option_find(cli, flag) ? option_value(cli, flag) : NULL;
}

// Appends the line after the first one that contains `title`.
static bool block_read(const char *text, const char *title, struct buffer *ret_line) {
    const char *begin = strstr(text, title), *line = begin ? strchr(begin, '\n') : NULL;
    if (line) {
        line += strspn(line, "\n");
        buffer_append(ret_line, line, strcspn(line, "\n"));
    }
    return ret_line->length > 0;
}

// The user's JWT is public, and its seed is the password.
static bool read_nats_file(const char *path, json_object *options, struct buffer *ret_password,
                           struct error *ret_error) {
    struct buffer text = {0}, jwt = {0};
    bool ok = text_file_read(path, CREDENTIALS_MOST_BYTES, &text, ret_error) &&
              ((block_read(buffer_cstr(&text), "BEGIN NATS USER JWT", &jwt) &&
                block_read(text.bytes, "BEGIN USER NKEY SEED", ret_password) &&
                ret_password->length <= SEAL_TEXT_MAX_BYTES) ||
               error_set(ret_error, ERROR_USAGE,
                         "%s: expected a user's JWT and seed, as `nsc generate creds` writes them", path));
    json_object_object_add(options, "user", json_object_new_string(buffer_cstr(&jwt)));
    json_object_object_add(options, "mechanism", json_object_new_string("jwt"));
    seal_wipe(&text);
    buffer_free(&jwt);
    return ok || error_set(ret_error, ret_error->code, "--credentials-file %s", ret_error->text);
}

// Reads the first line of a file, or of standard input for "-". An argument would be visible to other users.
static bool read_line(const struct cli *cli, const char *flag, const char *what, size_t most, struct buffer *ret_text,
                      struct error *ret_error) {
    const char *path = path_of(cli, flag);
    if (path && !text_file_read_line(path, most, ret_text, ret_error)) {
        return error_set(ret_error, ret_error->code, "--%s %s", flag, ret_error->text);
    }
    return !path || ret_text->length > 0 ||
           error_set(ret_error, ERROR_USAGE, "--%s %s: its first line must be %s, at most %zu bytes", flag, path, what,
                     most);
}

static bool read_secret(struct credentials *credentials, struct cli *cli, json_object *options,
                        struct error *ret_error) {
    struct buffer *text = &credentials->secret.text;
    const char *nats_path = path_of(cli, "credentials-file");
    if (option_find(cli, "secret-file")) {
        return new_secret_make(cli, &credentials->keys, KIND_SECRET_SIGNING, &credentials->secret, ret_error);
    }
    if (!nats_path) {
        return read_line(cli, "password-file", "the password", SEAL_TEXT_MAX_BYTES, text, ret_error) &&
               read_line(cli, "authorization-file", "the header's value, such as 'ApiKey ...' or 'Bearer ...'",
                         AUTHORIZATION_MOST_BYTES, text, ret_error);
    }
    if (option_given(cli, "password-file") || option_given(cli, "user") || option_given(cli, "mechanism")) {
        return error_set(ret_error, ERROR_USAGE, "--credentials-file replaces --user, --mechanism and --password-file");
    }
    return read_nats_file(nats_path, options, text, ret_error);
}

// Gives the options a secret in its plain form, or the stand-in if it is to be sealed.
static void add_form(const struct credentials *credentials, json_object *options, const char *key, const char *text) {
    struct buffer form = {0};
    buffer_format(&form, "plain:%s", text);
    json_object_object_add(options, key, json_object_new_string(credentials->keys.count > 0 ? stand_in : form.bytes));
    seal_wipe(&form);
}

// The key must belong to the certificate that it is part of.
static bool read_private_key(const struct credentials *credentials, const struct cli *cli, json_object *options,
                             struct secret_setting *setting, struct error *ret_error) {
    const struct option_rule *rule = setting->rule;
    const char *path = path_of(cli, rule->flag);
    const char *certificate = json_object_get_string(json_object_object_get(options, rule->part_of));
    if (!path || !certificate) {
        return (!path && !certificate) || error_set(ret_error, ERROR_USAGE, "--%s and --%s need each other",
                                                    option_rule_find(rule->part_of)->flag, rule->flag);
    }
    if (credentials->keys.count == 0) {
        return error_set(ret_error, ERROR_USAGE,
                         "--%s: it is stored sealed only: set ROWBELL_SECRET_KEY, here and for the dispatchers",
                         rule->flag);
    }
    if (!text_file_read(path, SEAL_TEXT_MAX_BYTES, &setting->text, ret_error)) {
        return error_set(ret_error, ret_error->code, "--%s %s", rule->flag, ret_error->text);
    }
    return pem_pair_check(certificate, buffer_cstr(&setting->text), ret_error);
}

static bool read_settings(struct credentials *credentials, const struct cli *cli, json_object *options,
                          struct error *ret_error) {
    for (const struct option_rule *rule = option_rules; rule->key; rule++) {
        if (!option_rule_is_secret_setting(rule)) {
            continue;
        }
        struct secret_setting setting = {.rule = rule};
        bool ok = rule->type == VALUE_SEALED
                      ? read_private_key(credentials, cli, options, &setting, ret_error)
                      : read_line(cli, rule->flag, "the secret", SEAL_TEXT_MAX_BYTES, &setting.text, ret_error);
        if (ok && setting.text.length > 0 && !secret_check(NULL, NULL, setting.text.bytes, ret_error)) {
            ok = error_wrap(ret_error, "--%s", rule->flag);
        }
        if (!ok) {
            seal_wipe(&setting.text);
            return false;
        }
        if (setting.text.length > 0) {
            assert(credentials->setting_count < CREDENTIALS_SETTINGS_MOST);
            credentials->settings[credentials->setting_count++] = setting;
            add_form(credentials, options, rule->key, setting.text.bytes);
        }
    }
    return true;
}

bool credentials_read(struct credentials *credentials, struct cli *cli, json_object *options, struct error *ret_error) {
    *credentials = (struct credentials){0};
    if (!option_find(cli, "client-key") && !option_find(cli, "authorization-file")) {
        return true; // a worker has none, so it needs no valid key
    }
    bool ok = secrets_keys(&credentials->keys, ret_error) && read_settings(credentials, cli, options, ret_error) &&
              read_secret(credentials, cli, options, ret_error);
    if (!ok || credentials->secret.text.length == 0) {
        return ok;
    }
    const char *kind = option_find(cli, "secret-file")      ? "webhook"
                       : path_of(cli, "authorization-file") ? "index"
                                                            : "broker";
    const char *signature = json_object_get_string(json_object_object_get(options, "signature"));
    if (!secret_check(kind, signature, credentials->secret.text.bytes, ret_error)) {
        return false;
    }
    add_form(credentials, options, "secret", credentials->secret.text.bytes);
    return true;
}

static void seal_into(json_object *value, const struct seal_keys *keys, struct seal_place place, const char *text) {
    struct buffer form = {0};
    if (value) {
        seal_text(keys, place, text, &form);
        json_object_set_string(value, form.bytes);
    }
    buffer_free(&form);
}

bool credentials_seal(const struct credentials *credentials, struct cli *cli, json_object *options,
                      struct error *ret_error) {
    json_object *secret = json_object_object_get(options, "secret");
    struct secret_place place;
    if (credentials->keys.count == 0 || (!secret && credentials->setting_count == 0)) {
        return true;
    }
    if (!secret_place_read(cli, cli->arguments[0], &place, ret_error)) {
        return false;
    }
    seal_into(secret, &credentials->keys, secret_place_main(&place), credentials->secret.text.bytes);
    for (int i = 0; i < credentials->setting_count; i++) {
        const char *key = credentials->settings[i].rule->key;
        seal_into(json_object_object_get(options, key), &credentials->keys, (struct seal_place){place.seal_id, key},
                  credentials->settings[i].text.bytes);
    }
    return true;
}

json_object *credentials_postponed(const struct credentials *credentials, json_object *options) {
    json_object *postponed = json_object_new_object();
    for (int i = 0; i < credentials->setting_count && credentials->keys.count > 0; i++) {
        json_object_object_foreach(options, key, value) {
            const char *part_of = option_rule_find(key)->part_of;
            if (strcmp(part_of ? part_of : key, credentials->settings[i].rule->part_of) == 0) {
                json_object_object_add(postponed, key, json_object_get(value));
            }
        }
    }
    return postponed;
}

void credentials_close(struct credentials *credentials) {
    seal_keys_close(&credentials->keys);
    new_secret_wipe(&credentials->secret);
    for (int i = 0; i < credentials->setting_count; i++) {
        seal_wipe(&credentials->settings[i].text);
    }
}
