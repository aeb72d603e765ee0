#include "cli/line/arguments.h"
#include "cli/line/option_flags.h"
#include "common/base/aliases.h"
#include "common/base/config_parse.h"
#include "common/base/flags.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/rules/options.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { PATH_BYTES = 100 };

static const struct command_option global_options[] = {
    FLAG("database-url", "URL", "the database, instead of ROWBELL_DATABASE_URL or DATABASE_URL"),
    FLAG("json", NULL, "print JSON instead of text"),
    FLAG("help", NULL, "print help for the command"),
    FLAG("version", NULL, "print the version"),
    {0},
};

// command may be NULL: only the global options exist then.
static const struct command_option *find_option(const struct command *command, const char *flag) {
    const struct command_option *const tables[] = {global_options, command ? option_flags_of(command) : NULL};
    for (size_t i = 0; i < 2; i++) {
        for (const struct command_option *option = tables[i]; option && option->flag; option++) {
            if (strcmp(option->flag, flag) == 0) {
                return option;
            }
        }
    }
    return NULL;
}

static const struct given_option *last_of(const struct cli *cli, const struct command_option *option) {
    for (int i = cli->given_count - 1; i >= 0; i--) {
        if (cli->given[i].option == option) {
            return &cli->given[i];
        }
    }
    return NULL;
}

static bool read_flag(struct cli *cli, struct flags *flags, struct error *ret_error) {
    const struct command_option *option = find_option(cli->command, flags->name);
    if (!option && aliases_resolve(flags)) {
        option = find_option(cli->command, flags->name);
    }
    if (!option && strcmp(flags->name, "databases") == 0) {
        return error_set(ret_error, ERROR_USAGE,
                         "--databases can follow only plan, apply, migrate, status and doctor: other commands work on "
                         "one database, so give --database-url");
    }
    if (!option) {
        return flags_unknown(flags, ret_error);
    }
    if (!option->argument && flags->value) {
        return error_set(ret_error, ERROR_USAGE, "--%s takes no value: see %s --help", option->flag, flags->program);
    }
    if (option->argument && !flags_take_value(flags, option->argument, ret_error)) {
        return false;
    }
    unsigned traits = flags_traits(option->flag, option->argument);
    const struct given_option *before = last_of(cli, option);
    char *value = flags->value ? flags_clean(flags->value, traits) : NULL;
    cli->given[cli->given_count++] = (struct given_option){option, value};
    return !(traits & FLAG_SINGLE) || !before || !value || strcmp(before->value, value) == 0 ||
           flags_repeated(option->flag, ret_error);
}

static bool in_group(const struct command *command, const char *prefix) {
    size_t length = strlen(prefix);
    return length == 0 || (strncmp(command->path, prefix, length) == 0 && strchr(" ", command->path[length]));
}

// Adds the word to the path if some command starts that way. Sets cli->command when the path is complete.
static bool extend_path(const struct command *table, char path[PATH_BYTES], const char *word, struct cli *cli) {
    size_t length = strlen(path);
    snprintf(path + length, PATH_BYTES - length, "%s%s", length > 0 ? " " : "", word);
    for (const struct command *command = table; command->path; command++) {
        if (in_group(command, path)) {
            cli->command = strcmp(command->path, path) == 0 ? command : NULL;
            return true;
        }
    }
    path[length] = '\0';
    return false;
}

// Appends "did you mean WORD? " if a command has a near word after the path.
static void write_near_word(const struct command *table, const char *path, const char *word, struct buffer *out) {
    for (const struct command *command = table; command->path && out->length == 0; command++) {
        if (in_group(command, path)) {
            const char *rest = command->path + strlen(path) + (path[0] != '\0');
            char next[PATH_BYTES];
            snprintf(next, sizeof next, "%.*s", (int)strcspn(rest, " "), rest);
            if (typed_is_near(word, next)) {
                buffer_format(out, "did you mean %s? Or ", next);
            }
        }
    }
}

static const char *shown(const char *word) {
    return typed_is_harmless(word) ? word : "(not shown)";
}

static bool unknown_command(const struct command *table, const char *path, const char *word, struct error *ret_error) {
    struct buffer near = {0};
    write_near_word(table, path, word, &near);
    if (path[0] != '\0') {
        error_set(ret_error, ERROR_USAGE, "%s is not a whole command: %ssee rowbell %s --help", path,
                  buffer_cstr(&near), path);
    } else {
        error_set(ret_error, ERROR_USAGE, "unknown command %s: %ssee rowbell --help", shown(word), buffer_cstr(&near));
    }
    buffer_free(&near);
    return false;
}

static bool unexpected(const struct cli *cli, const struct flags *flags, struct error *ret_error) {
    const char *flag = cli->given_count > 0 ? cli->given[cli->given_count - 1].option->flag : "";
    if (strstr(flag, "header")) { // the rest of its value, which may be a credential
        return error_set(ret_error, ERROR_USAGE, "unexpected argument after --%s: put 'NAME: VALUE' in quotes", flag);
    }
    return error_set(ret_error, ERROR_USAGE, "unexpected argument %s: see %s --help", shown(flags->value),
                     flags->program);
}

// A word before the command is complete. `help` and `version` stand for their flags.
static bool read_word(const struct command *table, char path[PATH_BYTES], const char *given, struct cli *cli,
                      struct error *ret_error) {
    char *word = typed_copy(given);
    bool ok = true;
    if (strcmp(word, "help") == 0 || strcmp(word, "version") == 0) {
        cli->given[cli->given_count++] = (struct given_option){find_option(NULL, word), NULL};
    } else {
        ok = (*word != '\0' && extend_path(table, path, word, cli)) || unknown_command(table, path, word, ret_error);
    }
    free(word);
    return ok;
}

void arguments_free(struct cli *cli) {
    for (int i = 0; i < cli->given_count; i++) {
        free(cli->given[i].value);
    }
    for (int i = 0; i < cli->argument_count; i++) {
        free((char *)cli->arguments[i]);
    }
    free(cli->given);
    free(cli->arguments);
}

bool arguments_parse(const struct command *table, int argc, char **argv, struct cli *cli, bool *ret_exit,
                     struct error *ret_error) {
    char path[PATH_BYTES] = "", program[PATH_BYTES + 8] = "rowbell";
    struct flags flags = {.next = argv + 1, .end = argv + argc, .program = program};
    *ret_exit = false;
    cli->given = memory_alloc((size_t)argc * sizeof *cli->given);
    cli->arguments = memory_alloc(((size_t)argc + 2) * sizeof *cli->arguments);
    while (flags_next(&flags)) {
        if (flags.is_flag) {
            if (!read_flag(cli, &flags, ret_error)) {
                return false;
            }
        } else if (!cli->command) {
            if (!read_word(table, path, flags.value, cli, ret_error)) {
                return false;
            }
            snprintf(program, sizeof program, "rowbell%s%s", path[0] != '\0' ? " " : "", path);
        } else if (flags.ended && strstr(cli->command->arguments, " -- ")) {
            cli->program = flags.next - 1;
            break;
        } else if (cli->argument_count < cli->command->most) {
            cli->arguments[cli->argument_count++] = typed_copy(flags.value);
        } else {
            return unexpected(cli, &flags, ret_error);
        }
    }
    cli->json = option_given(cli, "json");
    bool version = option_given(cli, "version"), help = option_given(cli, "help") || (!cli->command && path[0] != '\0');
    *ret_exit = version || help;
    if (version) {
        printf("rowbell %s\n", ROWBELL_VERSION);
    } else if (help && cli->command) {
        arguments_print_command(stdout, cli->command);
    } else if (help) {
        arguments_print_tree(stdout, table, path);
    } else if (!cli->command) {
        return error_set(ret_error, ERROR_USAGE, "no command given: see rowbell --help");
    } else if (cli->argument_count < cli->command->least) {
        return error_set(ret_error, ERROR_USAGE, "%s needs %s: see %s --help", path, cli->command->arguments, program);
    }
    return true;
}

static void write_choices(const char *const *choices, const char *prefix, struct buffer *out) {
    for (const char *const *choice = choices; choice && *choice; choice++) {
        buffer_format(out, "%s%s", choice == choices ? prefix : ", ", *choice);
    }
}

static void print_options(FILE *file, const struct command_option *options) {
    struct buffer out = {0}, text = {0};
    for (const struct command_option *option = options; option->flag; option++) {
        if (!option->help) {
            continue;
        }
        buffer_clear(&text);
        buffer_text(&text, option->help);
        write_choices(option->choices, ": ", &text);
        if (option->rule) {
            option_rule_write_range(option->rule, "; ", &text);
        }
        flags_help(&out, option->flag, option->argument, text.bytes);
    }
    fputs(buffer_cstr(&out), file);
    buffer_free(&out);
    buffer_free(&text);
}

void arguments_print_tree(FILE *file, const struct command *table, const char *prefix) {
    if (prefix[0] == 0) {
        fputs("rowbell: rings when a row changes\n\nUsage: rowbell COMMAND [ARGUMENTS] [FLAGS]\n\nCommands:\n", file);
    } else {
        fprintf(file, "Usage: rowbell %s COMMAND [ARGUMENTS] [FLAGS]\n\nCommands:\n", prefix);
    }
    char group[100] = "";
    for (const struct command *command = table; command->path; command++) {
        if (!in_group(command, prefix)) {
            continue;
        }
        // The commands of a group are adjacent in the table. The group's name is printed once, above them.
        const char *space = strchr(command->path, ' ');
        const char *name = command->path;
        int indent = 2;
        if (space) {
            size_t length = (size_t)(space - command->path);
            if (strlen(group) != length || strncmp(group, command->path, length) != 0) {
                snprintf(group, sizeof group, "%.*s", (int)length, command->path);
                fprintf(file, "  %s\n", group);
            }
            name = space + 1;
            indent = 4;
        }
        char left[80];
        snprintf(left, sizeof left, "%*s%s%s%s", indent, "", name, command->arguments[0] != 0 ? " " : "",
                 command->arguments);
        fprintf(file, "%-29s  %s\n", left, command->sentence);
    }
    fputs("\nFlags of every command:\n", file);
    print_options(file, global_options);
    fputs(
        "\nrowbell COMMAND --help lists a command's own flags.\n"
        "Exit status: 0 done, 1 failed, 2 wrong usage, 3 database or gateway unreachable, 4 schema missing or newer,\n"
        "5 doctor, plan or index verify found problems.\n",
        file);
}

void arguments_print_command(FILE *file, const struct command *command) {
    const char *program = strstr(command->arguments, " -- ");
    int length = program ? (int)(program - command->arguments) : (int)strlen(command->arguments);
    fprintf(file, "Usage: rowbell %s%s%.*s [FLAGS]%s\n\n%s.\n\n", command->path, length > 0 ? " " : "", length,
            command->arguments, command->arguments + length, command->sentence);
    if (option_flags_of(command)) {
        fputs("Flags:\n", file);
        print_options(file, option_flags_of(command));
        fputs("\n", file);
    }
    fputs("Flags of every command:\n", file);
    print_options(file, global_options);
}

const struct command_option *option_find(const struct cli *cli, const char *flag) {
    return find_option(cli->command, flag);
}

static const struct given_option *last_given(const struct cli *cli, const char *flag) {
    const struct command_option *option = find_option(cli->command, flag);
    assert(option); // catches a misspelt flag in our own code
    return last_of(cli, option);
}

bool option_given(const struct cli *cli, const char *flag) {
    return last_given(cli, flag) != NULL;
}

const char *option_value(const struct cli *cli, const char *flag) {
    const struct given_option *given = last_given(cli, flag);
    return given ? given->value : NULL;
}

static bool stop(void *arg, const char *item) {
    return false;
}

bool option_each_part(const char *value, char separator, bool (*each)(void *arg, const char *value), void *arg) {
    bool has_items = separator != 0 && !typed_each(value, stop, NULL);
    return has_items ? typed_each(value, each, arg) : each(arg, value);
}

bool option_each(const struct cli *cli, const char *flag, char separator, bool (*each)(void *arg, const char *value),
                 void *arg) {
    const struct command_option *option = find_option(cli->command, flag);
    assert(option);
    for (int i = 0; i < cli->given_count; i++) {
        if (cli->given[i].option == option && !option_each_part(cli->given[i].value, separator, each, arg)) {
            return false;
        }
    }
    return true;
}

bool option_check_choice(const char *flag, const char *value, const char *const *choices, struct error *ret_error) {
    for (const char *const *choice = choices; *choice; choice++) {
        if (strcmp(value, *choice) == 0) {
            return true;
        }
    }
    struct buffer list = {0};
    write_choices(choices, "", &list);
    error_set(ret_error, ERROR_USAGE, "--%s %s: expected one of %s", flag, shown(value), buffer_cstr(&list));
    buffer_free(&list);
    return false;
}

bool option_choice(const struct cli *cli, const char *flag, const char *const *choices, struct error *ret_error) {
    const char *value = option_value(cli, flag);
    return !value || option_check_choice(flag, value, choices, ret_error);
}

bool option_integer(const struct cli *cli, const char *flag, int64_t least, int64_t most, int64_t *ret_value,
                    struct error *ret_error) {
    const char *text = option_value(cli, flag);
    if (!text) {
        return true;
    }
    int64_t value = 0;
    if (!config_parse_whole(text, most, &value, NULL) || value < least) {
        return error_set(ret_error, ERROR_USAGE, "--%s %s: expected a whole number from %lld to %lld", flag,
                         shown(text), (long long)least, (long long)most);
    }
    *ret_value = value;
    return true;
}
