#include "cli/apply/file_keys.h"
#include "cli/line/option_flags.h"
#include "common/base/typed.h"
#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define ROW(name, value, ...) {.key = #name, .type = VALUE_##value, OPTION_FLAG(__VA_ARGS__)},
#define HELP_OF(help, ...) help // without the section of --help that may follow
#define KEY(name, value, text) {.key = #name, .type = VALUE_##value, .flag = #name, .help = (text)}

static const struct option_rule top_rules[] = {
    KEY(name, TEXT, "tells this file from others that manage the same database (default)"),
    KEY(tables, JSON, "tables to publish, by name or by a pattern such as public.*"),
    KEY(types, JSON, "types of the events that the application records, or that are built from a table"),
    KEY(subscriptions, JSON, "subscriptions, by name"),
    KEY(schedules, JSON, "events at the times of a cron expression, by name"),
    {0},
};
static const struct option_rule table_rules[] = {
    KEY(exclude, LIST, "tables that the pattern leaves out"),
#define PUBLISH_OPTION(name, value, option, argument, ...) ROW(name, value, option, argument, HELP_OF(__VA_ARGS__, ))
#define PUBLISH_STORED(...)
#include "common/rules/publish_options.def"
    {.key = "webhook", .type = VALUE_BOOLEAN, .flag = "no-webhook"},
    {0},
};
static const struct option_rule type_rules[] = {
    KEY(description, TEXT, "what the event means"),
    KEY(webhook, BOOLEAN, "its events may be sent to webhooks and brokers"),
    KEY(schema, JSON, "the JSON Schema of its data, or of its object"),
    KEY(example, JSON, "data, or an object, for documents and test events"),
    KEY(body, TEMPLATE, "the template that webhooks send for it, unless they have a template or a format of their own"),
#define SOURCE_OPTION ROW
#include "common/rules/source_options.def"
    {0},
};
static const struct option_rule schedule_rules[] = {
    KEY(cron, TEXT, "minute, hour, day of month, month and day of week, in quotes"),
#define SCHEDULE_OPTION ROW
#include "common/rules/schedule_options.def"
    {0},
};
static const struct option_rule subscription_rules[] = {
    KEY(kind, TEXT, "how its events are delivered"),
    KEY(owner, TEXT, "the role whose members may manage it and run its jobs; else whoever adds it"),
    KEY(renamed_from, TEXT, "its former name; it keeps its jobs, secret and history"),
    {0},
};

static struct file_key *add_key(struct file_keys *keys, const struct option_rule *rule, const char *suffix) {
    assert(keys->count < (int)(sizeof keys->keys / sizeof *keys->keys));
    struct file_key *key = &keys->keys[keys->count++];
    *key = (struct file_key){.rule = *rule, .is_hidden = !rule->help};
    size_t unit = rule->type == VALUE_DURATION ? strlen("_ms") : 0; // in the file, the value has its unit
    snprintf(key->name, sizeof key->name, "%.*s%s", (int)(strlen(rule->key) - unit), rule->key, suffix);
    return key;
}

// A secret has two keys, NAME and NAME_file. The document calls the main one `secret`, whatever its kind does.
static void add_secret(struct file_keys *keys, const struct option_rule *rule) {
    const char *key = option_rule_is_secret_setting(rule) ? rule->key : "secret";
    add_key(keys, rule, "")->rule = (struct option_rule){
        .key = key, .type = VALUE_SECRET, .flag = "", .help = "the secret, from a variable: ${NAME}"};
    struct file_key *path = add_key(keys, rule, "_file");
    path->rule.key = key;
    path->is_path = true;
}

static void add_kind(struct file_keys *keys, unsigned kind) {
    struct option_rule url = option_rule_for(option_rule_find("url"), kind);
    if (url.traits & TRAIT_POSITIONAL) {
        add_key(keys, &url, "");
    }
    for (const struct command_option *option = option_flags_to_add(kind); option->flag; option++) {
        if (option->rule && option->rule->type == VALUE_SECRET) {
            add_secret(keys, option->rule);
        } else if (option->rule) {
            add_key(keys, option->rule, "")->is_hidden = !option->help;
        }
    }
}

void file_keys_init(struct file_keys *keys, const char *place) {
    const struct option_rule *rules = *place == '\0'                    ? top_rules
                                      : strcmp(place, "tables") == 0    ? table_rules
                                      : strcmp(place, "types") == 0     ? type_rules
                                      : strcmp(place, "schedules") == 0 ? schedule_rules
                                                                        : subscription_rules;
    keys->count = 0;
    for (const struct option_rule *rule = rules; rule->key; rule++) {
        struct file_key *key = add_key(keys, rule, "");
        key->is_section = rules == top_rules && rule->type == VALUE_JSON;
        if (rules == table_rules && strcmp(rule->key, "scope") == 0) {
            key->rule.type = VALUE_LIST; // it has the columns of subscope too
        }
    }
    if (rules == subscription_rules) {
        add_kind(keys, option_kind_find(place));
    }
}

static bool is_spelling(const char *typed, const char *name) {
    for (;; typed++, name++) {
        typed += strspn(typed, "-_");
        name += strspn(name, "-_");
        if (*name == '\0' || tolower((unsigned char)*typed) != *name) {
            return *typed == '\0' && *name == '\0';
        }
    }
}

const struct file_key *file_keys_find(const struct file_keys *keys, const char *typed, bool *ret_negated) {
    for (const struct file_key *key = keys->keys; key < keys->keys + keys->count; key++) {
        bool by_flag = *key->rule.flag != '\0' && is_spelling(typed, key->rule.flag);
        char with_file[sizeof key->name + sizeof "_file"]; // as in --body-file
        snprintf(with_file, sizeof with_file, "%.*s_file", (int)sizeof key->name, key->name);
        if (by_flag || is_spelling(typed, key->name) ||
            (file_key_shape(key) == SHAPE_JSON && is_spelling(typed, with_file))) {
            *ret_negated = by_flag && option_rule_is_negated(&key->rule);
            return key;
        }
    }
    return nullptr;
}

const char *file_keys_nearest(const struct file_keys *keys, const char *typed) {
    const char *nearest = keys->keys[0].name;
    for (int i = 1; i < keys->count; i++) {
        if (!keys->keys[i].is_hidden && typed_distance(typed, keys->keys[i].name) < typed_distance(typed, nearest)) {
            nearest = keys->keys[i].name;
        }
    }
    return nearest;
}

enum key_shape file_key_shape(const struct file_key *key) {
    switch (key->rule.type) {
    case VALUE_DELAYS:
    case VALUE_NAMES:
    case VALUE_LIST:
    case VALUE_PATTERNS:
        return SHAPE_LIST;
    case VALUE_HEADERS:
    case VALUE_STATUSES:
    case VALUE_PROPERTIES:
    case VALUE_TEMPLATES:
        return SHAPE_MAP;
    case VALUE_TEMPLATE:
    case VALUE_JSON:
        return key->is_section ? SHAPE_MAP : SHAPE_JSON;
    case VALUE_SWITCH:
        return SHAPE_SWITCH;
    default:
        return SHAPE_ONE;
    }
}

bool file_key_hides_headers(const struct file_key *key) {
    return key->rule.type == VALUE_HEADERS && (key->rule.traits & TRAIT_HIDDEN);
}
