// change: the commands `subscription add`, `set` and `rotate-secret`.
#include "cli/key_check.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/managed.h"
#include "cli/line/option_flags.h"
#include "cli/line/output.h"
#include "cli/line/patterns.h"
#include "cli/sql.h"
#include "cli/subscription/bulk.h"
#include "cli/subscription/credentials.h"
#include "cli/subscription/option_values.h"
#include "common/base/config.h"
#include "common/broker/broker.h"
#include "common/db/db_row.h"
#include "common/http/http_client.h"
#include <stdio.h>
#include <string.h>

static const char *text_of(json_object *json) {
    return json_object_to_json_string_ext(json, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE);
}

static bool add_pattern(void *patterns, const char *pattern) {
    json_object_array_add(patterns, json_object_new_string(pattern));
    return true;
}

// Connects, and then adds --type to the options, because only the database knows which commas belong to a name.
[[nodiscard]] static bool connect_with_types(struct cli *cli, json_object *options, struct error *ret_error) {
    if (!cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error)) {
        return false;
    }
    if (option_given(cli, "type")) {
        json_object *patterns = json_object_new_array();
        json_object_object_add(options, "types", patterns);
        patterns_each(cli, "type", add_pattern, patterns);
    }
    return true;
}

// ---- subscription add

[[nodiscard]] static bool check_url(struct cli *cli, const char *url, struct error *ret_error) {
    struct error refused = {0};
    return http_url_check(url, option_given(cli, "allow-http"), &refused) ||
           error_set(ret_error, refused.code, "%s: expected https://host/path, or http://host/path with --allow-http",
                     refused.text);
}

// The command names the broker, so the scheme may be left out. rowbell.add_broker explains a malformed URL.
[[nodiscard]] static bool read_broker_url(const struct cli *cli, struct buffer *ret_url, struct error *ret_error) {
    const char *name = strrchr(cli->command->path, ' ') + 1, *typed = cli->arguments[1];
    for (const struct broker_protocol *broker = broker_table; broker->name && !strstr(typed, "://"); broker++) {
        if (strcmp(broker->name, name) == 0) {
            buffer_format(ret_url, "%s://", broker->has_queue_urls ? broker->tls_scheme : broker->scheme);
        }
    }
    buffer_text(ret_url, typed);
    struct broker_url url;
    if (!broker_url_parse(ret_url->bytes, &url, nullptr)) {
        return true;
    }
    const char *meant = broker_kind_name(url.kind);
    return strcmp(meant, name) == 0 ||
           error_set(ret_error, ERROR_USAGE,
                     "this URL is for %s: use rowbell subscription add %s, or see rowbell subscription add %s --help",
                     meant, meant, name);
}

// Reads the URL argument, and checks that the flags without a default are given.
[[nodiscard]] static bool read_arguments(struct cli *cli, unsigned kind, json_object *options,
                                         struct error *ret_error) {
    if (kind == FOR_INDEX && !option_given(cli, "target")) {
        return error_set(ret_error, ERROR_USAGE, "--target is missing: %s", option_rule_find("target")->help);
    }
    if (!option_given(cli, "type")) {
        return error_set(ret_error, ERROR_USAGE,
                         "--type is missing: give at least one pattern such as posts.update, 'posts.*' or '*'");
    }
    json_object_object_add(options, "all_scopes", json_object_new_boolean(!option_given(cli, "scope")));
    const char *typed = cli->arguments[1];
    if (!typed) {
        return true;
    }
    struct buffer url = {0};
    bool ok = kind == FOR_WEBHOOK ? check_url(cli, typed, ret_error) : read_broker_url(cli, &url, ret_error);
    json_object_object_add(options, "url", json_object_new_string(url.length > 0 ? url.bytes : typed));
    buffer_free(&url);
    return ok;
}

static void print_added(const struct cli *cli, unsigned kind, const PGresult *added, const struct new_secret *secret) {
    const char *name = cli->arguments[0];
    json_object *json = cli->json ? output_json_row(added, 0) : nullptr;
    if (json) {
        json_object_object_del(json, "secret");
        json_object_object_del(json, "republished");
    } else if (kind == FOR_WEBHOOK) {
        printf("subscription %s was added\n", name);
    } else if (kind == FOR_WORKER) {
        printf("subscription %s was added; run its jobs with: rowbell worker %s -- COMMAND\n", name, name);
    } else if (kind == FOR_INDEX) {
        printf("subscription %s was added; its tables are indexed now: rowbell index status %s\n", name, name);
    } else {
        printf("subscription %s was added; try it with: rowbell subscription test %s\n", name, name);
    }
    if (kind == FOR_WEBHOOK) {
        new_secret_print(secret, PQgetvalue(added, 0, 2), json);
    }
    if (json) {
        output_json(json);
    }
}

bool run_subscription_add(struct cli *cli, struct error *ret_error) {
    unsigned kind = option_flags_kind(cli->command);
    const char *stored_kind = (kind & FOR_BROKERS) ? "broker" : strrchr(cli->command->path, ' ') + 1;
    json_object *options = json_object_new_object();
    struct credentials credentials = {0};
    PGresult *added = nullptr;
    bool ok = read_arguments(cli, kind, options, ret_error) && option_values_of_command(cli, options, ret_error) &&
              credentials_read(&credentials, cli, options, ret_error) && connect_with_types(cli, options, ret_error) &&
              cli_script(cli, "begin", ret_error) &&
              credentials_seal(&credentials, cli, cli->arguments[0], stored_kind, options, ret_error) &&
              cli_query(cli, &sql_subscription_add, DB_VALUES(stored_kind, cli->arguments[0], text_of(options)), &added,
                        ret_error) &&
              cli_script(cli, "commit", ret_error);
    if (ok) {
        print_added(cli, kind, added, &credentials.secret);
    }
    PQclear(added);
    credentials_close(&credentials);
    json_object_put(options);
    return ok || cli_refusal(ret_error);
}

// ---- subscription set

struct unsetting {
    const struct cli *cli;
    json_object *changes;
    struct error *error;
};

// Returns the key that `--unset NAME` removes, or NULL. A secret setting goes only with the option that it is part of.
static const char *key_to_unset(const struct cli *cli, const char *name) {
    for (const struct command_option *option = option_flags_of(cli->command); option->flag; option++) {
        const struct option_rule *rule = option->rule;
        if (rule && strcmp(rule->type == VALUE_SECRET ? rule->key : rule->flag, name) == 0) {
            bool stays = (rule->traits & (TRAIT_REQUIRED | TRAIT_SET_ONLY)) || option_rule_is_secret_setting(rule);
            return stays ? nullptr : rule->key;
        }
    }
    return nullptr;
}

[[nodiscard]] static bool read_unset(void *arg, const char *flag) {
    struct unsetting *unsetting = arg;
    const char *key = key_to_unset(unsetting->cli, flag);
    if (!key) {
        return error_set(unsetting->error, ERROR_USAGE,
                         "--unset %s: give the name of a flag that can be left out, such as rate", flag);
    }
    if (json_object_object_get_ex(unsetting->changes, key, nullptr)) {
        return error_set(unsetting->error, ERROR_USAGE, "--unset %s: it is set by the same command", flag);
    }
    json_object_object_add(unsetting->changes, key, nullptr);
    if (strcmp(key, "scope") == 0) {
        json_object_object_add(unsetting->changes, "all_scopes", json_object_new_boolean(true));
    }
    return true;
}

[[nodiscard]] static bool store_changes(struct cli *cli, const char *name, const struct credentials *credentials,
                                        json_object *changes, struct error *ret_error) {
    PGresult *found = nullptr;
    bool ok = secrets_check_stored(cli, &credentials->keys, name, changes, ret_error) &&
              credentials_seal(credentials, cli, name, nullptr, changes, ret_error) &&
              cli_query(cli, &sql_subscription_set, DB_VALUES(name, text_of(changes)), &found, ret_error) &&
              (db_bool(found, 0, 0) ||
               error_set(ret_error, ERROR_SQL,
                         "there is no webhook, broker, worker or index %s: see rowbell subscription list", name));
    PQclear(found);
    return ok;
}

[[nodiscard]] static bool set_one(struct cli *cli, const struct credentials *credentials, json_object *changes,
                                  struct error *ret_error) {
    const char *name = cli->arguments[0];
    if (!connect_with_types(cli, changes, ret_error) || !store_changes(cli, name, credentials, changes, ret_error)) {
        return false;
    }
    output_done(cli->json, FIELDS("name", name), "subscription %s was changed", name);
    managed_note_change(cli, "subscription", name, name);
    key_check_rest(cli, &credentials->keys, name);
    return true;
}

struct shared_changes {
    const struct credentials *credentials;
    json_object *changes; // its secrets are sealed again for each subscription
    unsigned kinds;       // those that have all the options
};

// Refuses the options that many subscriptions cannot share, and finds the kinds that have the others.
[[nodiscard]] static bool check_shared(const struct cli *cli, struct shared_changes *shared, struct error *ret_error) {
    if (option_given(cli, "secret-file")) {
        return error_set(ret_error, ERROR_USAGE,
                         "--secret-file cannot be changed for many subscriptions, because each receiver would learn "
                         "the secret of the others");
    }
    shared->kinds = FOR_ALL;
    for (const struct command_option *option = option_flags_of(cli->command); option->flag; option++) {
        const struct option_rule *rule = option->rule ? option_rule_find(option->rule->key) : nullptr;
        if (!rule ||
            !(option_given(cli, option->flag) || json_object_object_get_ex(shared->changes, rule->key, nullptr))) {
            continue;
        }
        if (rule->unshared) {
            return error_set(ret_error, ERROR_USAGE, "--%s cannot be changed for many subscriptions, because %s",
                             option->flag, rule->unshared);
        }
        shared->kinds &= option_rule_changeable_kinds(rule);
        if (shared->kinds == 0) {
            return error_set(
                ret_error, ERROR_USAGE,
                "no kind of subscription has both --%s and the other options: set it in a command of its own",
                option->flag);
        }
    }
    return true;
}

static bool has_options(const struct bulk *bulk, const char *kind) {
    const struct shared_changes *shared = bulk->arg;
    return (option_kinds_of_stored(kind) & shared->kinds) != 0;
}

[[nodiscard]] static bool set_selected(struct bulk *bulk, const char *name, const char *kind, struct error *ret_error) {
    const struct shared_changes *shared = bulk->arg;
    if (!store_changes(bulk->cli, name, shared->credentials, shared->changes, ret_error)) {
        return false;
    }
    managed_note_change(bulk->cli, "subscription", name, name);
    return true;
}

[[nodiscard]] static bool set_many(struct cli *cli, const struct credentials *credentials, json_object *changes,
                                   struct error *ret_error) {
    struct shared_changes shared = {.credentials = credentials, .changes = changes};
    struct bulk bulk = {
        .cli = cli, .change = set_selected, .arg = &shared, .suits = has_options, .action = "set", .verb = "changed"};
    return bulk_check(cli, ret_error) && check_shared(cli, &shared, ret_error) &&
           connect_with_types(cli, changes, ret_error) && bulk_run(&bulk, ret_error);
}

bool run_subscription_set(struct cli *cli, struct error *ret_error) {
    json_object *changes = json_object_new_object();
    struct credentials credentials = {0};
    bool ok = option_values_of_command(cli, changes, ret_error) &&
              credentials_read(&credentials, cli, changes, ret_error) &&
              option_each(cli, "unset", ',', read_unset, &(struct unsetting){cli, changes, ret_error});
    if (ok && json_object_object_length(changes) + json_object_object_length(credentials.unsealed) == 0 &&
        !option_given(cli, "type")) {
        ok = error_set(ret_error, ERROR_USAGE, "nothing to set: see rowbell subscription set --help");
    }
    ok = ok && (cli->argument_count > 0 ? set_one(cli, &credentials, changes, ret_error)
                                        : set_many(cli, &credentials, changes, ret_error));
    credentials_close(&credentials);
    json_object_put(changes);
    return ok || cli_refusal(ret_error);
}

// ---- subscription rotate-secret

// A login may rotate a secret without the right to read its style. So if the secret does not suit every
// style, the database is asked to take a harmless text with the same faults, and that rotation is rolled back.
[[nodiscard]] static bool check_rotated(struct cli *cli, const struct secret_place *place, const char *text,
                                        struct error *ret_error) {
    struct error unsuited = {0};
    bool is_standard = secret_check(place->kind, nullptr, text, &unsuited);
    bool can_be_sent = secret_check(place->kind, "secret", text, &(struct error){0});
    if (is_standard && can_be_sent) {
        return true;
    }
    const char *trial = is_standard   ? "plain:whsk_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
                        : can_be_sent ? "plain:trial"
                                      : "plain:a\ttrial";
    if (!secret_check(place->kind, "body", text, ret_error)) {
        return false;
    }
    bool ok =
        cli_script(cli, "begin", ret_error) &&
        cli_query(cli, &sql_subscription_rotate_secret, DB_VALUES(cli->arguments[0], "0", trial), nullptr, ret_error) &&
        cli_script(cli, "rollback", ret_error);
    if (!ok && strcmp(ret_error->sqlstate, "22023") == 0 && strstr(ret_error->text, "standard signature")) {
        *ret_error = unsuited;
    }
    return ok || cli_refusal(ret_error);
}

// A signature with room for one secret ends the old one at once. A login that may not ask gets only the warning of SQL.
static bool keeps_old_secret(struct cli *cli) {
    PGresult *secrets = nullptr;
    struct error denied = {0};
    bool keeps = !cli_query(cli, &sql_subscription_sealed_secrets, 1, cli->arguments, &secrets, &denied) ||
                 PQntuples(secrets) > 1;
    PQclear(secrets);
    return keeps;
}

bool run_subscription_rotate_secret(struct cli *cli, struct error *ret_error) {
    long grace_ms = 24L * 60 * 60 * 1000;
    const char *grace = option_value(cli, "grace");
    if (grace && (!config_parse_duration_ms(grace, &grace_ms, nullptr) || grace_ms > 7L * 24 * 60 * 60 * 1000)) {
        return error_set(ret_error, ERROR_USAGE, "--grace %s: expected a duration from 0s to 7d", grace);
    }
    struct seal_keys keys;
    struct new_secret secret = {0};
    if (!secrets_keys(&keys, ret_error)) {
        return false;
    }
    struct secret_place place;
    struct buffer form = {0};
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              secret_place_read(cli, cli->arguments[0], nullptr, &place, ret_error) &&
              new_secret_make(cli, &keys, place.secret, &secret, ret_error);
    if (ok && place.secret == KIND_SECRET_AUTHORIZATION && !option_value(cli, "secret-file")) {
        ok = error_set(ret_error, ERROR_USAGE,
                       "%s is an index or a broker: give its new authorization or password with --secret-file",
                       cli->arguments[0]);
    }
    ok = ok && (secret.text.length == 0 || check_rotated(cli, &place, secret.text.bytes, ret_error));
    // A rotation without grace needs nothing of the old secret, and is how a lost key is replaced.
    struct secret_write write = {.subscription = cli->arguments[0], .has_secret = true, .replaces_key = grace_ms == 0};
    ok = ok && key_check(cli, &keys, write, ret_error);
    if (ok && keys.count > 0) {
        seal_text(&keys, secret_place_main(&place), secret.text.bytes, &form);
    } else {
        new_secret_plain(&secret, &form);
    }
    PGresult *result = nullptr;
    const char *values[] = {cli->arguments[0], DB_INT(grace_ms), form.length > 0 ? form.bytes : nullptr};
    ok = ok &&
         (cli_query(cli, &sql_subscription_rotate_secret, 3, values, &result, ret_error) || cli_refusal(ret_error));
    if (ok) {
        key_check_rest(cli, &keys, cli->arguments[0]);
    }
    seal_keys_close(&keys);
    bool has_grace = ok && grace_ms > 0 && keeps_old_secret(cli);
    if (ok && cli->json) {
        json_object *json = output_json_row(result, 0);
        if (grace_ms > 0 && !has_grace && place.secret == KIND_SECRET_SIGNING) {
            json_object_object_add(json, "old_until", json_object_get(json_object_object_get(json, "now")));
        }
        json_object_object_del(json, "now");
        json_object_object_add(json, "name", json_object_new_string(cli->arguments[0]));
        new_secret_print(&secret, PQgetvalue(result, 0, 0), json);
        output_json(json);
    } else if (ok && place.secret == KIND_SECRET_AUTHORIZATION) {
        printf("subscription %s uses the new credential; the old one is no longer sent\n", cli->arguments[0]);
    } else if (ok) {
        printf("subscription %s signs with a new secret%s%s\n", cli->arguments[0],
               has_grace ? "; the old one also signs until " : "; the old one no longer signs",
               has_grace ? PQgetvalue(result, 0, 1) : "");
        new_secret_print(&secret, PQgetvalue(result, 0, 0), nullptr);
    }
    PQclear(result);
    seal_wipe(&form);
    new_secret_wipe(&secret);
    return ok;
}
