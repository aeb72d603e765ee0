#include "cli/line/expansion.h"
#include "common/base/typed.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <unistr.h>

constexpr int VALUE_MOST_BYTES = 4 << 20;
constexpr int TOTAL_MOST_BYTES = 16 << 20;

// Shorter values are no secrets, and would match parts of other words.
constexpr int NAME_SIZE = 100;
constexpr int HIDDEN_FROM_BYTES = 8;

// Without the blanks that an editor leaves in an .env file.
static const char *value_of(const char *name, size_t *ret_length) {
    const char *value = getenv(name);
    *ret_length = value ? strlen(value) : 0;
    return value ? typed_trim(value, ret_length) : nullptr;
}

static bool is_missing(const char *name, struct error *ret_error) {
    char nearest[NAME_SIZE] = "", other[NAME_SIZE];
    for (char **entry = environ; *entry && !getenv(name); entry++) {
        snprintf(other, sizeof other, "%.*s", (int)strcspn(*entry, "="), *entry);
        if (typed_is_near(name, other) &&
            (*nearest == '\0' || typed_distance(name, other) < typed_distance(name, nearest))) {
            memcpy(nearest, other, sizeof nearest);
        }
    }
    if (*nearest != '\0') {
        return error_set(ret_error, ERROR_USAGE, "the variable %s is not set: did you mean %s?", name, nearest);
    }
    return error_set(ret_error, ERROR_USAGE, "the variable %s is %s: set it, or write ${%s:-default}", name,
                     getenv(name) ? "empty" : "not set", name);
}

bool expansion_count(struct expansion *expansion, size_t bytes, struct error *ret_error) {
    expansion->bytes += bytes;
    return expansion->bytes <= TOTAL_MOST_BYTES ||
           error_set(ret_error, ERROR_USAGE,
                     "variables and named files add more than %d MiB, counting each use: split the file",
                     TOTAL_MOST_BYTES >> 20);
}

static void note_name(struct buffer *names, const char *name) {
    for (size_t at = 0; at < names->length; at += strlen(names->bytes + at) + 1) {
        if (strcmp(names->bytes + at, name) == 0) {
            return;
        }
    }
    buffer_append(names, name, strlen(name) + 1);
}

// `text` is after the ${. Returns what follows the }, or NULL.
[[nodiscard]] static const char *expand_one(struct expansion *expansion, const char *text, struct buffer *out,
                                            struct error *ret_error) {
    size_t length = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_");
    const char *rest = text + length, *end = strchr(rest, '}');
    bool has_default = strncmp(rest, ":-", 2) == 0;
    if (length == 0 || length >= NAME_SIZE || !end || (end != rest && !has_default)) {
        error_set(ret_error, ERROR_USAGE, "expected ${NAME} or ${NAME:-default}; for the characters ${, write $${");
        return nullptr;
    }
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)length, text);
    size_t value_length;
    const char *value = value_of(name, &value_length);
    if (value_length > 0) {
        buffer_append(out, value, value_length);
        note_name(&expansion->names, name);
    } else if (has_default) {
        buffer_append(out, rest + 2, (size_t)(end - rest - 2));
    } else {
        is_missing(name, ret_error);
        return nullptr;
    }
    expansion->uses++;
    return expansion_count(expansion, value_length, ret_error) ? end + 1 : nullptr;
}

bool expansion_run(struct expansion *expansion, const char *text, struct buffer *out, struct error *ret_error) {
    for (const char *start = strstr(text, "${"); start; start = strstr(text, "${")) {
        buffer_append(out, text, (size_t)(start - text));
        if (start > text && start[-1] == '$') {
            buffer_char(out, '{');
            text = start + 2;
        } else if (expansion->in_template && start[2] == '{') {
            buffer_char(out, '$');
            text = start + 1;
        } else if (!(text = expand_one(expansion, start + 2, out, ret_error))) {
            return false;
        }
        if (out->length > VALUE_MOST_BYTES) {
            return error_set(ret_error, ERROR_USAGE, "with its variables, the value has more than %d MiB",
                             VALUE_MOST_BYTES >> 20);
        }
    }
    buffer_text(out, text);
    return u8_check((const uint8_t *)buffer_cstr(out), out->length) == nullptr ||
           error_set(ret_error, ERROR_USAGE, "a variable is not UTF-8");
}

void expansion_escape(const char *text, struct buffer *out) {
    for (; *text != '\0'; text++) {
        if (strncmp(text, "${", 2) == 0) {
            buffer_char(out, '$');
        }
        buffer_char(out, *text);
    }
}

void expansion_hide(const struct expansion *expansion, char *message, size_t size) {
    struct buffer hidden = {0};
    for (size_t at = 0; at < expansion->names.length; at += strlen(expansion->names.bytes + at) + 1) {
        const char *name = expansion->names.bytes + at, *rest = message;
        size_t length;
        const char *value = value_of(name, &length), *found;
        // A message may have cut the value short, so its beginning is enough.
        while (length >= HIDDEN_FROM_BYTES && (found = memmem(rest, strlen(rest), value, HIDDEN_FROM_BYTES))) {
            size_t same = 0;
            while (same < length && found[same] == value[same]) {
                same++;
            }
            bool is_value = same == length || same >= 3 * (size_t)HIDDEN_FROM_BYTES;
            buffer_append(&hidden, rest, (size_t)(found - rest) + (is_value ? 0 : same));
            if (is_value) {
                buffer_format(&hidden, "${%s}", name);
            }
            rest = found + same;
        }
        buffer_text(&hidden, rest);
        snprintf(message, size, "%s", buffer_cstr(&hidden));
        buffer_clear(&hidden);
    }
    buffer_free(&hidden);
}
