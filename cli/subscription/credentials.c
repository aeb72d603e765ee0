#include "cli/subscription/credentials.h"
#include "cli/key_check.h"
#include "cli/line/arguments.h"
#include "common/base/text_file.h"
#include "common/rules/options.h"
#include "common/webhook/pem.h"
#include <string.h>

constexpr int AUTHORIZATION_MOST_BYTES = 4096;
constexpr int CREDENTIALS_MOST_BYTES = 32768;

// NULL if the command has no such flag, or if it was not given.
static const char *path_of(const struct cli *cli, const char *flag) {
    return option_find(cli, flag) ? option_value(cli, flag) : nullptr;
}

// Appends the line after the first one that contains `title`.
[[nodiscard]] static bool block_read(const char *text, const char *title, struct buffer *ret_line) {
    const char *begin = strstr(text, title), *line = begin ? strchr(begin, '\n') : nullptr;
    if (line) {
        line += strspn(line, "\n");
        buffer_append(ret_line, line, strcspn(line, "\n"));
    }
    return ret_line->length > 0;
}

// The user's JWT is public, and its seed is the password.
[[nodiscard]] static bool read_nats_file(const char *path, json_object *options, struct buffer *ret_password,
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
[[nodiscard]] static bool read_line(const struct cli *cli, const char *flag, const char *what, size_t most,
                                    struct buffer *ret_text, struct error *ret_error) {
    const char *path = path_of(cli, flag);
    if (path && !text_file_read_line(path, most, ret_text, ret_error)) {
        return error_set(ret_error, ret_error->code, "--%s %s", flag, ret_error->text);
    }
    return !path || ret_text->length > 0 ||
           error_set(ret_error, ERROR_USAGE, "--%s %s: its first line must be %s, at most %zu bytes", flag, path, what,
                     most);
}

[[nodiscard]] static bool read_secret(struct credentials *credentials, struct cli *cli, json_object *options,
                                      struct error *ret_error) {
    struct buffer *text = &credentials->secret.text;
    const char *nats_path = path_of(cli, "credentials-file");
    if (option_find(cli, "ed25519")) {
        return new_secret_make(cli, &credentials->keys, KIND_SECRET_SIGNING, &credentials->secret, ret_error);
    }
    if (path_of(cli, "secret-file")) {
        return nats_path || path_of(cli, "password-file")
                   ? error_set(ret_error, ERROR_USAGE, "--secret-file is for a webhook, which has no password")
                   : read_line(cli, "secret-file", "the secret", SEAL_TEXT_MAX_BYTES, text, ret_error);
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

// Keeps a secret for credentials_seal if there is a key, and else gives it to the options in its plain form.
static void add_secret(const struct credentials *credentials, json_object *options, const char *key, const char *text) {
    if (credentials->keys.count > 0) {
        json_object_object_add(credentials->unsealed, key, json_object_new_string(text));
        return;
    }
    struct buffer form = {0};
    buffer_format(&form, "plain:%s", text);
    json_object_object_add(options, key, json_object_new_string(form.bytes));
    seal_wipe(&form);
}

// The key must belong to the certificate that it is part of.
[[nodiscard]] static bool read_private_key(const struct credentials *credentials, const struct cli *cli,
                                           json_object *options, const struct option_rule *rule,
                                           struct buffer *ret_text, struct error *ret_error) {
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
    if (!text_file_read(path, SEAL_TEXT_MAX_BYTES, ret_text, ret_error)) {
        return error_set(ret_error, ret_error->code, "--%s %s", rule->flag, ret_error->text);
    }
    return pem_pair_check(certificate, buffer_cstr(ret_text), ret_error);
}

[[nodiscard]] static bool read_settings(struct credentials *credentials, const struct cli *cli, json_object *options,
                                        struct error *ret_error) {
    for (const struct option_rule *rule = option_rules; rule->key; rule++) {
        if (!option_rule_is_secret_setting(rule)) {
            continue;
        }
        struct buffer text = {0};
        bool ok = rule->type == VALUE_SEALED
                      ? read_private_key(credentials, cli, options, rule, &text, ret_error)
                      : read_line(cli, rule->flag, "the secret", SEAL_TEXT_MAX_BYTES, &text, ret_error);
        if (ok && text.length > 0) {
            ok = secret_check(nullptr, nullptr, text.bytes, ret_error) || error_wrap(ret_error, "--%s", rule->flag);
            add_secret(credentials, options, rule->key, text.bytes);
        }
        seal_wipe(&text);
        if (!ok) {
            return false;
        }
    }
    return true;
}

bool credentials_read(struct credentials *credentials, struct cli *cli, json_object *options, struct error *ret_error) {
    *credentials = (struct credentials){.unsealed = json_object_new_object()};
    if (!option_find(cli, "client-key") && !option_find(cli, "authorization-file")) {
        return true; // a worker has none, so it needs no valid key
    }
    bool ok = secrets_keys(&credentials->keys, ret_error) && read_settings(credentials, cli, options, ret_error) &&
              read_secret(credentials, cli, options, ret_error);
    if (!ok || credentials->secret.text.length == 0) {
        return ok;
    }
    bool is_new_webhook = option_find(cli, "ed25519") != nullptr;
    const char *kind = is_new_webhook || path_of(cli, "secret-file") ? "webhook"
                       : path_of(cli, "authorization-file")          ? "index"
                                                                     : "broker";
    // The database lets a change replace the secret only in the style `secret`.
    const char *signature =
        is_new_webhook ? json_object_get_string(json_object_object_get(options, "signature")) : "secret";
    if (!secret_check(kind, signature, credentials->secret.text.bytes, ret_error)) {
        return false;
    }
    add_secret(credentials, options, "secret", credentials->secret.text.bytes);
    return true;
}

bool credentials_seal(const struct credentials *credentials, struct cli *cli, const char *name, const char *new_kind,
                      json_object *options, struct error *ret_error) {
    struct secret_place place;
    if (json_object_object_length(credentials->unsealed) > 0 || (new_kind && credentials->keys.count > 0)) {
        if (!secret_place_read(cli, name, new_kind, &place, ret_error)) {
            return false;
        }
        secrets_seal(&credentials->keys, &place, credentials->unsealed, options);
    }
    struct secret_write write = {.subscription = new_kind ? nullptr : name,
                                 .options = options,
                                 .has_secret = new_kind && strcmp(new_kind, "webhook") == 0};
    return key_check(cli, &credentials->keys, write, ret_error) &&
           (new_kind || secrets_seal_hidden(cli, &credentials->keys, name, options, ret_error));
}

void credentials_close(struct credentials *credentials) {
    seal_keys_close(&credentials->keys);
    new_secret_wipe(&credentials->secret);
    json_object_put(credentials->unsealed);
}
