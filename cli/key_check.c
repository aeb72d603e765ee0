#include "cli/key_check.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "common/rules/options.h"
#include <string.h>

static bool has_flag(const struct cli *cli, const char *flag) {
    return option_find(cli, flag) && option_given(cli, flag);
}

static void add_headers(struct buffer *parts, json_object *headers) {
    if (!json_object_is_type(headers, json_type_object)) {
        return;
    }
    json_object_object_foreach(headers, name, value) {
        if (value) {
            struct buffer part = {0};
            buffer_format(&part, "header %s", name);
            db_array_text(parts, part.bytes);
            buffer_free(&part);
        }
    }
}

// Returns a view of the array.
static const char *list_parts(struct secret_write write, struct buffer *parts) {
    db_array_begin(parts);
    if (write.has_secret) {
        db_array_text(parts, "secret");
    }
    for (const struct option_rule *rule = option_rules; rule->key; rule++) {
        if ((rule->traits & TRAIT_SECRET) && json_object_object_get(write.options, rule->key)) {
            db_array_text(parts, option_rule_is_secret_setting(rule) ? rule->key : "secret");
        }
    }
    json_object *hides = nullptr;
    bool is_shown = json_object_object_get_ex(write.options, "secret_url", &hides) && !json_object_get_boolean(hides);
    if (json_object_get_boolean(hides)) {
        db_array_text(parts, "secret_url");
    }
    if (json_object_object_get(write.options, "url") && !is_shown) {
        db_array_text(parts, "url");
    }
    add_headers(parts, json_object_object_get(write.options, "headers"));
    add_headers(parts, json_object_object_get(write.options, "add_headers"));
    return db_array_end(parts);
}

bool key_check(struct cli *cli, const struct seal_keys *keys, struct secret_write write, struct error *ret_error) {
    if (keys->count > 0 && has_flag(cli, "unsealed")) {
        return error_set(ret_error, ERROR_USAGE, "--unsealed and ROWBELL_SECRET_KEY exclude each other");
    }
    bool is_asked = keys->count > 0 ? write.replaces_key || has_flag(cli, "replace-key") : has_flag(cli, "unsealed");
    struct buffer parts = {0};
    PGresult *answer = nullptr;
    bool ok = strcmp(list_parts(write, &parts), "{}") == 0 ||
              cli_query(cli, &sql_key_check,
                        DB_VALUES(SEAL_KEY_IDS(keys), write.subscription, parts.bytes, is_asked ? "true" : "false"),
                        &answer, ret_error);
    if (answer && db_text(answer, 0, 0)) {
        ok = error_set(ret_error, ERROR_USAGE, "%s", db_text(answer, 0, 0));
    }
    PQclear(answer);
    buffer_free(&parts);
    return ok;
}

bool key_check_knows_keys(const struct cli *cli, const struct seal_keys *keys) {
    return keys->count > 0 || has_flag(cli, "unsealed");
}

// The change is committed, so a login that may not ask only misses the warning.
void key_check_rest(struct cli *cli, const struct seal_keys *keys, const char *subscription) {
    if (key_check_knows_keys(cli, keys)) {
        (void)cli_query(cli, &sql_key_warn_of_rest, DB_VALUES(SEAL_KEY_IDS(keys), subscription), nullptr,
                        &(struct error){0});
    }
}
