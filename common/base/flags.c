#include "common/base/flags.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include <ctype.h>
#include <stdio.h>
#include <string.h>

constexpr int HELP_COLUMNS = 100;
constexpr int HELP_INDENT = 31;

bool flags_next(struct flags *flags) {
    if (flags->next < flags->end && !flags->ended && strcmp(*flags->next, "--") == 0) {
        flags->ended = true;
        flags->next++;
    }
    if (flags->next >= flags->end) {
        return false;
    }
    const char *word = *flags->next++;
    if (!flags->ended && strcmp(word, "-h") == 0) {
        word = "--help";
    } else if (!flags->ended && strcmp(word, "-f") == 0) {
        word = "--file";
    }
    flags->is_flag = !flags->ended && word[0] == '-' && word[1] != '\0';
    flags->name[0] = '\0';
    flags->value = word;
    if (flags->is_flag && word[1] == '-') {
        const char *name = word + 2;
        size_t length = strcspn(name, "=\r"); // a script with CRLF
        if (length < sizeof flags->name && strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == length) {
            snprintf(flags->name, sizeof flags->name, "%.*s", (int)length, name);
        }
        flags->value = name[length] == '=' ? name + length + 1 : nullptr;
    }
    return true;
}

bool flags_take_value(struct flags *flags, const char *argument, struct error *ret_error) {
    if (!flags->value && flags->next < flags->end && strncmp(*flags->next, "--", 2) != 0) {
        flags->value = *flags->next++;
    }
    return flags->value || error_set(ret_error, ERROR_USAGE, "--%s needs a value (%s): see %s --help", flags->name,
                                     argument, flags->program);
}

bool flags_unknown(const struct flags *flags, struct error *ret_error) {
    return error_set(ret_error, ERROR_USAGE, "unknown flag %.2s%s: see %s --help", flags->next[-1], flags->name,
                     flags->program);
}

bool flags_is_choice(const char *argument) {
    return argument && strchr(argument, '|') && argument[strspn(argument, "abcdefghijklmnopqrstuvwxyz|-")] == '\0';
}

unsigned flags_traits(const char *flag, const char *argument) {
    static const struct {
        const char *flag;
        unsigned traits;
    } rules[] = {
#define RULE(flag, traits) {flag, traits},
#include "common/base/flag_rules.def"
    };
    unsigned traits = flags_is_choice(argument) ? FLAG_WORDS : 0;
    traits |= argument && strcmp(argument, "URL") == 0 ? FLAG_SECRET : 0;
    for (size_t i = 0; i < sizeof rules / sizeof *rules; i++) {
        traits |= strcmp(rules[i].flag, flag) == 0 ? rules[i].traits : 0;
    }
    return argument && strchr(argument, ',') ? traits & ~(unsigned)(FLAG_SINGLE | FLAG_VERBATIM) : traits;
}

static bool join(void *arg, const char *item) {
    struct buffer *list = arg;
    buffer_format(list, "%s%s", list->length > 0 ? "," : "", item);
    return true;
}

char *flags_clean(const char *value, unsigned traits) {
    struct buffer list = {0};
    if (traits & FLAG_JOINED) {
        typed_each(value, join, &list);
    }
    char *clean = list.bytes ? list.bytes : traits & FLAG_VERBATIM ? memory_copy_text(value) : typed_copy(value);
    for (char *c = clean; (traits & FLAG_WORDS) && *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return clean;
}

bool flags_repeated(const char *flag, struct error *ret_error) {
    return error_set(ret_error, ERROR_USAGE, "--%s is given twice with different values: it takes only one", flag);
}

void flags_wrap(struct buffer *out, const char *text, int indent) {
    for (int column = indent; *text != '\0'; text += strspn(text, " \n")) {
        int length = (int)strcspn(text, " \n");
        if (column > indent && column + 1 + length > HELP_COLUMNS) {
            buffer_format(out, "\n%*s", indent, "");
            column = indent;
        }
        buffer_format(out, "%s%.*s", column > indent ? " " : "", length, text);
        column += (column > indent) + length;
        text += length;
    }
    buffer_char(out, '\n');
}

void flags_help(struct buffer *out, const char *name, const char *argument, const char *text) {
    size_t start = out->length;
    buffer_format(out, "  --%s%s%s", name, argument ? " " : "", argument ? argument : "");
    int width = (int)(out->length - start);
    if (width + 2 > HELP_INDENT) {
        buffer_char(out, '\n');
        width = 0;
    }
    buffer_format(out, "%*s", HELP_INDENT - width, "");
    flags_wrap(out, text, HELP_INDENT);
}
