#include "common/base/config.h"
#include "common/base/aliases.h"
#include "common/base/buffer.h"
#include "common/base/flags.h"
#include "common/base/memory.h"
#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static const struct config_option common_options[] = {
#define OPTION(kind, field, flag, fallback, argument, help)                                                            \
    {CONFIG_##kind, offsetof(struct config_common, field), flag, fallback, argument, help},
#include "common/base/config.def"
#undef OPTION
};
enum { COMMON_COUNT = sizeof common_options / sizeof common_options[0] };

// These variables also work without the ROWBELL_ prefix, so they can be shared with other programs.
static const char *const plain_variables[] = {"database-url", "direct-database-url", "redis-url"};

// The program's own options come first, then the common ones. --help uses this order.
static const struct config_option *option_at(const struct config_program *program, size_t index) {
    return index < program->option_count ? &program->options[index] : &common_options[index - program->option_count];
}

static size_t option_total(const struct config_program *program) {
    return program->option_count + COMMON_COUNT;
}

enum { VARIABLE_SIZE = 80 };

static void variable_name(const char *flag, const char *prefix, char ret_name[VARIABLE_SIZE]) {
    int length = snprintf(ret_name, VARIABLE_SIZE, "%s%s", prefix, flag);
    assert(length > 0 && length < VARIABLE_SIZE);
    for (char *c = ret_name; *c != '\0'; c++) {
        *c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
    }
}

static bool has_plain_variable(const struct config_option *option) {
    for (size_t i = 0; i < sizeof plain_variables / sizeof plain_variables[0]; i++) {
        if (strcmp(plain_variables[i], option->flag) == 0) {
            return true;
        }
    }
    return false;
}

// An empty variable counts as unset: compose files pass `${REDIS_URL:-}` on.
static const char *variable_read(const char *flag, const char *prefix, char ret_name[VARIABLE_SIZE]) {
    variable_name(flag, prefix, ret_name);
    const char *value = getenv(ret_name);
    return value && value[0] != '\0' ? value : NULL;
}

static const char *variable_value(const struct config_program *program, const struct config_option *option,
                                  char ret_name[VARIABLE_SIZE]) {
    const char *value = variable_read(option->flag, "ROWBELL_", ret_name);
    if (!value && has_plain_variable(option)) {
        value = variable_read(option->flag, "", ret_name);
    }
    const char *old = aliases_old_name(program->name, option->flag);
    return !value && old ? variable_read(old, "ROWBELL_", ret_name) : value;
}

// Reports a bad value. A user may give a password to the wrong flag, so only a short, harmless value is repeated.
static bool refuse(const char *value, const char *problem, const char *detail, struct error *ret_error) {
    static const char *const signs[] = {"@", "://", "pass", "secret", "key", "token", "whsec"};
    bool hide = strlen(value) > 40;
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        hide = hide || strcasestr(value, signs[i]);
    }
    return hide ? error_set(ret_error, ERROR_USAGE, "the value given is %s %s", problem, detail)
                : error_set(ret_error, ERROR_USAGE, "\"%s\" is %s %s", value, problem, detail);
}

bool config_parse_integer(const char *text, long *ret_value, struct error *ret_error) {
    if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0') {
        return refuse(text, "not", "a whole number", ret_error);
    }
    long long value = strtoll(text, NULL, 10);
    if (value > INT32_MAX) {
        return refuse(text, "more than", "2147483647", ret_error);
    }
    *ret_value = (long)value;
    return true;
}

bool config_parse_boolean(const char *text, bool *ret_value, struct error *ret_error) {
    static const struct {
        const char *text;
        bool value;
    } words[] = {{"true", true},   {"1", true},  {"yes", true}, {"on", true},
                 {"false", false}, {"0", false}, {"no", false}, {"off", false}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(words[i].text, text) == 0) {
            *ret_value = words[i].value;
            return true;
        }
    }
    return refuse(text, "neither", "true nor false", ret_error);
}

static const struct {
    const char *unit;
    long ms;
} units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}};

void config_write_duration(struct buffer *out, long ms) {
    size_t i = ms == 0 ? 1 : sizeof units / sizeof units[0] - 1;
    while (i > 0 && ms % units[i].ms != 0) {
        i--;
    }
    buffer_format(out, "%ld%s", ms / units[i].ms, units[i].unit);
}

bool config_parse_duration_ms(const char *text, long *ret_ms, struct error *ret_error) {
    static const long most_ms = 3650L * 86400000;
    char *end = NULL;
    errno = 0;
    long value = isdigit((unsigned char)text[0]) ? strtol(text, &end, 10) : -1;
    for (size_t i = 0; value >= 0 && i < sizeof units / sizeof units[0]; i++) {
        if (strcmp(units[i].unit, end) != 0) {
            continue;
        }
        if (errno == ERANGE || value > most_ms / units[i].ms) {
            return refuse(text, "more than", "3650d", ret_error);
        }
        *ret_ms = value * units[i].ms;
        return true;
    }
    return refuse(text, "not", "a duration such as 200ms, 5s, 1m, 24h or 7d", ret_error);
}

bool config_parse_address(const char *text, char *ret_host, size_t host_size, int *ret_port, struct error *ret_error) {
    const char *colon = strrchr(text, ':');
    bool bracketed = text[0] == '[';
    const char *host = bracketed ? text + 1 : text;
    size_t length = !colon ? 0 : (size_t)(colon - host);
    if (bracketed) {
        length = length > 0 && colon[-1] == ']' ? length - 1 : 0;
    }
    char copy[64];
    unsigned char address[16];
    if (colon && length > 0 && length < sizeof copy && length < host_size) {
        memcpy(copy, host, length);
        copy[length] = '\0';
        // Digits only: "+80", " 80" and "80x" are invalid.
        char *end = NULL;
        long port = isdigit((unsigned char)colon[1]) && strlen(colon + 1) <= 5 ? strtol(colon + 1, &end, 10) : -1;
        if (port >= 0 && port <= 65535 && *end == '\0' &&
            inet_pton(bracketed ? AF_INET6 : AF_INET, copy, address) == 1) {
            memcpy(ret_host, copy, length + 1);
            *ret_port = (int)port;
            return true;
        }
    }
    return refuse(text, "not", "ADDRESS:PORT such as 127.0.0.1:8080 or [::1]:0", ret_error);
}

// An argument such as "logfmt|json" lists the allowed values.
static bool is_choice(const struct config_option *option) {
    return option->kind == CONFIG_STRING && strchr(option->argument, '|') &&
           strspn(option->argument, "abcdefghijklmnopqrstuvwxyz|-") == strlen(option->argument);
}

static bool choice_has(const char *choices, const char *value) {
    size_t length = strlen(value);
    for (const char *at = choices; at; at = strchr(at, '|'), at = !at ? NULL : at + 1) {
        if (strcspn(at, "|") == length && memcmp(at, value, length) == 0) {
            return length > 0;
        }
    }
    return false;
}

static void *field_of(void *config, const struct config_option *option) {
    return (char *)config + option->offset;
}

static void list_free(struct config_list *list) {
    free(list->items);
    *list = (struct config_list){0};
}

// One block: the pointers, then the text that they point into.
static void list_split(struct config_list *list, const char *text) {
    size_t most = 1;
    for (const char *c = text; *c != '\0'; c++) {
        most += *c == ',';
    }
    size_t length = strlen(text) + 1;
    list->items = memory_alloc(most * sizeof list->items[0] + length);
    char *copy = (char *)(list->items + most);
    memcpy(copy, text, length);
    char *rest = NULL;
    for (char *item = strtok_r(copy, ",", &rest); item; item = strtok_r(NULL, ",", &rest)) {
        item += strspn(item, " ");
        for (size_t end = strlen(item); end > 0 && item[end - 1] == ' ';) {
            item[--end] = '\0';
        }
        if (item[0] != '\0') {
            list->items[list->count++] = item;
        }
    }
}

static void list_add(struct config_list *list, const char *item) {
    list->items = memory_resize(list->items, list->count + 1, sizeof list->items[0]);
    list->items[list->count++] = item;
}

// Everything but lists.
static bool set_scalar(void *config, const struct config_option *option, const char *value, struct error *ret_error) {
    void *field = field_of(config, option);
    switch (option->kind) {
    case CONFIG_STRING:
        if (is_choice(option) && !choice_has(option->argument, value)) {
            return refuse(value, "not one of", option->argument, ret_error);
        }
        *(const char **)field = value;
        return true;
    case CONFIG_INT:
        return config_parse_integer(value, field, ret_error);
    case CONFIG_FLAG:
        return config_parse_boolean(value, field, ret_error);
    case CONFIG_DURATION:
        return config_parse_duration_ms(value, field, ret_error);
    case CONFIG_LIST:
        break;
    }
    assert(false);
    return false;
}

static void set_zero(void *config, const struct config_option *option) {
    static const size_t sizes[] = {[CONFIG_STRING] = sizeof(CONFIG_TYPE_STRING),
                                   [CONFIG_INT] = sizeof(CONFIG_TYPE_INT),
                                   [CONFIG_FLAG] = sizeof(CONFIG_TYPE_FLAG),
                                   [CONFIG_DURATION] = sizeof(CONFIG_TYPE_DURATION),
                                   [CONFIG_LIST] = sizeof(CONFIG_TYPE_LIST)};
    memset(field_of(config, option), 0, sizes[option->kind]);
}

static bool set_from_variable(const struct config_program *program, void *config, const struct config_option *option,
                              struct error *ret_error) {
    char name[VARIABLE_SIZE];
    const char *value = variable_value(program, option, name);
    const char *source = value ? name : "default";
    if (!value) {
        value = option->fallback;
    }
    if (!value) {
        return true;
    }
    if (option->kind == CONFIG_LIST) {
        list_split(field_of(config, option), value);
        return true;
    }
    return set_scalar(config, option, value, ret_error) || error_wrap(ret_error, "%s", source);
}

// Returns option_total if there is no such flag.
static size_t option_index(const struct config_program *program, const char *flag) {
    size_t index = 0;
    while (index < option_total(program) && strcmp(option_at(program, index)->flag, flag) != 0) {
        index++;
    }
    return index;
}

// A flag that sets nothing is valid only as a FIXED row of aliases.def.
static bool accept_fixed(struct flags *flags, struct error *ret_error) {
    const char *only = aliases_fixed_value(flags->program, flags->name);
    if (!only) {
        return flags_unknown(flags, ret_error);
    }
    return flags_take_value(flags, only, ret_error) &&
           (strcmp(flags->value, only) == 0 ||
            error_set(ret_error, ERROR_USAGE, "--%s is always %s: remove the flag", flags->name, only));
}

// seen[i] is true if option i was given earlier on the command line.
static bool set_from_flag(const struct config_program *program, struct flags *flags, bool *seen, void *config,
                          struct error *ret_error) {
    if (!flags->is_flag) {
        return refuse(flags->value, "not", "a flag or the value of a flag", ret_error);
    }
    size_t index = option_index(program, flags->name);
    if (index == option_total(program) && aliases_resolve(flags)) {
        index = option_index(program, flags->name);
    }
    if (index == option_total(program)) {
        return accept_fixed(flags, ret_error);
    }
    const struct config_option *option = option_at(program, index);
    if (option->kind != CONFIG_FLAG && !flags_take_value(flags, option->argument, ret_error)) {
        return false;
    }
    if (option->kind != CONFIG_LIST) {
        return set_scalar(config, option, flags->value ? flags->value : "true", ret_error) ||
               error_wrap(ret_error, "--%s", option->flag);
    }
    // The first flag replaces the variable and the default. Further flags add to the list.
    if (!seen[index]) {
        list_free(field_of(config, option));
    }
    seen[index] = true;
    list_add(field_of(config, option), flags->value);
    return true;
}

static void help_option(struct buffer *out, const struct config_option *option) {
    struct buffer text = {0};
    buffer_text(&text, option->help);
    if (option->kind == CONFIG_LIST) {
        buffer_text(&text, " (may be repeated; separated by commas in the variable)");
    }
    buffer_text(&text, " [");
    if (option->fallback && option->kind != CONFIG_FLAG) {
        buffer_format(&text, "default %s; ", option->fallback);
    }
    char name[VARIABLE_SIZE];
    variable_name(option->flag, "ROWBELL_", name);
    buffer_text(&text, name);
    if (has_plain_variable(option)) {
        variable_name(option->flag, "", name);
        buffer_format(&text, " or %s", name);
    }
    buffer_char(&text, ']');
    flags_help(out, option->flag, option->kind == CONFIG_FLAG ? NULL : option->argument, text.bytes);
    buffer_free(&text);
}

static void help_write(const struct config_program *program, struct buffer *out) {
    struct buffer summary = {0};
    buffer_format(&summary, "%s: %s", program->name, program->summary);
    flags_wrap(out, summary.bytes, 0);
    buffer_free(&summary);
    buffer_format(out, "\nUsage: %s [--flag VALUE | --flag=VALUE]...\n\n", program->name);
    for (size_t i = 0; i < option_total(program); i++) {
        if (option_at(program, i)->help) {
            help_option(out, option_at(program, i));
        }
    }
    flags_help(out, "help", NULL, "print this help");
    flags_help(out, "version", NULL, "print the version");
    buffer_char(out, '\n');
    flags_wrap(
        out,
        "Each flag can be given by the variable in brackets instead; a flag wins, and an empty variable counts as "
        "not set. Durations are a number and a unit: 200ms, 5s, 1m, 24h, 7d.",
        0);
    buffer_text(out, "\nExit status:\n"
                     "  0  stopped on request\n"
                     "  1  failed\n"
                     "  2  a flag or a variable is wrong\n"
                     "  3  the database cannot be reached, or refuses the login\n"
                     "  4  the schema is missing or incompatible: run `rowbell migrate`\n");
    buffer_format(out, "\nExample:\n  %s --database-url postgres://rowbell@127.0.0.1/app --log-format json\n",
                  program->name);
}

// --help and --version work even if other arguments are invalid.
static bool wants(int argc, char **argv, const char *flag) {
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], flag) == 0) {
            return true;
        }
    }
    return false;
}

bool config_parse(const struct config_program *program, int argc, char **argv, void *config, bool *ret_exit,
                  struct error *ret_error) {
    *ret_exit = false;
    for (size_t i = 0; i < option_total(program); i++) {
        set_zero(config, option_at(program, i));
    }
    if (wants(argc, argv, "--help")) {
        struct buffer help = {0};
        help_write(program, &help);
        fputs(buffer_cstr(&help), stdout);
        fflush(stdout);
        buffer_free(&help);
        *ret_exit = true;
        return true;
    }
    if (wants(argc, argv, "--version")) {
        printf("%s %s\n", program->name, ROWBELL_VERSION);
        fflush(stdout);
        *ret_exit = true;
        return true;
    }
    bool ok = true;
    for (size_t i = 0; ok && i < option_total(program); i++) {
        ok = set_from_variable(program, config, option_at(program, i), ret_error);
    }
    bool *seen = memory_alloc(option_total(program) * sizeof *seen);
    struct flags flags = {.next = argv + 1, .end = argv + argc, .program = program->name};
    while (ok && flags_next(&flags)) {
        ok = set_from_flag(program, &flags, seen, config, ret_error);
    }
    free(seen);
    if (!ok) {
        config_free(program, config);
    }
    return ok;
}

void config_free(const struct config_program *program, void *config) {
    for (size_t i = 0; i < option_total(program); i++) {
        if (option_at(program, i)->kind == CONFIG_LIST) {
            list_free(field_of(config, option_at(program, i)));
        }
    }
}
