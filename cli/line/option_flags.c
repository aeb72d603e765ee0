#include "cli/line/option_flags.h"
#include "cli/line/selection_flags.h"
#include "common/rules/options.h"
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

constexpr int FLAGS_MOST = 96;
constexpr int KINDS_MOST = 16;
constexpr int HELP_BYTES = 200;

struct table {
    struct command_option flags[FLAGS_MOST + 1];
    struct option_rule rules[FLAGS_MOST];
    int count;
};

static const struct command_option credentials_flag =
    FLAG("credentials-file", "FILE", "for nats: a .creds file, instead of --user, --mechanism and --password-file");
static const struct command_option sent_secret_flag = FLAG(
    "secret-file", "FILE", "for webhook: with the signature secret, its first line is the new secret; not for many");

static struct command_option *add_flag(struct table *table, struct command_option flag) {
    assert(table->count < FLAGS_MOST);
    table->flags[table->count] = flag;
    return &table->flags[table->count++];
}

// Adds a flag that is no option, in the section of the option `key`.
static struct command_option *add_flag_beside(struct table *table, struct command_option flag, const char *key) {
    flag.section = option_rule_section(option_rule_find(key));
    return add_flag(table, flag);
}

static void add_rule(struct table *table, const struct option_rule *rule, const char *help) {
    struct option_rule *copy = &table->rules[table->count];
    add_flag(table, (struct command_option)FLAG(rule->flag, rule->argument, help, .rule = copy,
                                                .section = option_rule_section(rule)));
    *copy = *rule;
    if (rule->type == VALUE_TEMPLATE) {
        add_flag(table, (struct command_option)BODY_FILE_FLAG);
    }
}

const struct command_option *option_flags_to_add(unsigned kind) {
    static struct table tables[KINDS_MOST];
    struct table *table = &tables[ffs((int)kind)];
    if (table->count > 0) {
        return table->flags;
    }
    // A broker takes the other brokers' flags, which --help hides, so that the database explains the mistake.
    unsigned taken = (kind & FOR_BROKERS) ? FOR_BROKERS : kind;
    for (const struct option_rule *row = option_rules; row->key; row++) {
        struct option_rule rule = option_rule_for(row, kind);
        if ((row->kinds & taken) && rule.flag && !(rule.traits & (TRAIT_DERIVED | TRAIT_SET_ONLY | TRAIT_POSITIONAL))) {
            add_rule(table, &rule, rule.kinds ? rule.help : nullptr);
        }
    }
    if (kind != FOR_WORKER) {
        const char *secret = kind == FOR_WEBHOOK ? "secret" : kind == FOR_INDEX ? "authorization" : "password";
        add_flag_beside(table, (struct command_option)REPLACE_KEY_FLAG, secret);
    }
    if (kind == FOR_WEBHOOK) {
        add_flag_beside(table, (struct command_option)ED25519_FLAG, "secret");
    } else if (kind & FOR_BROKERS) {
        add_flag_beside(table, credentials_flag, "password")->help = kind == FOR_NATS ? credentials_flag.help : nullptr;
    }
    return table->flags;
}

// Adds a flag of `subscription set`. Its help says which kinds take it.
static void add_change(struct table *table, const struct option_rule *rule, unsigned kinds) {
    static char helps[FLAGS_MOST][HELP_BYTES];
    struct buffer prefix = {0};
    if (kinds != FOR_ALL) {
        buffer_text(&prefix, "for ");
        option_kinds_write(kinds, &prefix);
        buffer_text(&prefix, ": ");
    }
    char *help = helps[table->count];
    add_rule(table, rule, help);
    snprintf(help, HELP_BYTES, "%s%s%s%s", buffer_cstr(&prefix), rule->help,
             (rule->traits & TRAIT_REBUILDS) ? "; it is rebuilt online" : "", rule->unshared ? "; not for many" : "");
    buffer_free(&prefix);
}

// The kind is not known before the database is asked, so these flags read what any kind allows.
static const struct command_option *flags_to_set(void) {
    static const struct command_option own[] = {
        FLAG("unset", "FLAG,FLAG", "restore the default of a flag: scope, rate, header, ordered, ..."),
        REPLACE_KEY_FLAG,
        UNSEALED_FLAG,
        MANY_OPTIONS,
    };
    static struct table table;
    if (table.count > 0) {
        return table.flags;
    }
    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        add_flag(&table, own[i]);
    }
    for (const struct option_rule *row = option_rules; row->key; row++) {
        struct option_rule negated = {0};
        unsigned kinds = option_rule_changeable_kinds(row);
        for (unsigned kind = 1; kind < FOR_ALL; kind <<= 1) {
            struct option_rule rule = option_rule_for(row, kind);
            negated = option_rule_is_negated(&rule) ? rule : negated;
        }
        if (kinds && row->flag) {
            add_change(&table, row, kinds);
        }
        if (kinds && negated.flag) {
            add_change(&table, &negated, kinds);
        }
    }
    add_flag_beside(&table, credentials_flag, "password");
    add_flag_beside(&table, sent_secret_flag, "secret");
    return table.flags;
}

// An import takes the flags of a new webhook, for all its lines.
static const struct command_option *flags_to_import(void) {
    static const struct command_option own[] = {
        FLAG("dry-run", nullptr, "check every line without changing anything"),
        FLAG("owner", "ROLE", "the role that owns the customers' portal links, if that is not this login"),
        FLAG("ignore", "COLUMN,...", "columns of the file to skip, by title or number"),
        FLAG("new-secrets", nullptr, "make a secret for each line that has none; it is not shown"),
        {0},
    };
    static struct table table;
    const struct command_option *const lists[] = {own, option_flags_to_add(FOR_WEBHOOK)};
    if (table.count > 0) {
        return table.flags;
    }
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        for (const struct command_option *flag = lists[i]; flag->flag; flag++) {
            add_flag(&table, *flag)->help = strcmp(flag->flag, "ed25519") == 0 ? nullptr : flag->help;
        }
    }
    return table.flags;
}

unsigned option_flags_kind(const struct command *command) {
    static const char prefix[] = "subscription add ";
    bool adds = strncmp(command->path, prefix, sizeof prefix - 1) == 0;
    return adds ? option_kind_find(command->path + sizeof prefix - 1) : 0;
}

const struct command_option *option_flags_of(const struct command *command) {
    if (command->options) {
        return command->options;
    }
    if (strcmp(command->path, "endpoint import") == 0) {
        return flags_to_import();
    }
    unsigned kind = option_flags_kind(command);
    return kind ? option_flags_to_add(kind) : strcmp(command->path, "subscription set") == 0 ? flags_to_set() : nullptr;
}
