#include "common/base/error.h"
#include "common/base/typed.h"
#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

static const int exit_statuses[] = {
    [ERROR_NONE] = 0,
#define ERROR_CODE(code, exit_status) [ERROR_##code] = (exit_status),
#include "common/base/errors.def"
#undef ERROR_CODE
};

// Makes the text one line without secrets. Messages from libpq and servers may contain any control character.
static void flatten(char *text) {
    size_t length = strlen(text);
    // If vsnprintf cut a UTF-8 character, remove the rest of it.
    if (length == sizeof(((struct error *)nullptr)->text) - 1 && (text[length - 1] & 0x80)) {
        size_t start = length - 1;
        while (start > 0 && ((unsigned char)text[start] & 0xC0) == 0x80) {
            start--;
        }
        text[start] = '\0';
        length = start;
    }
    for (size_t i = 0; i < length; i++) {
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7F) {
            text[i] = ' ';
        }
    }
    while (length > 0 && text[length - 1] == ' ') {
        text[--length] = '\0';
    }
    typed_hide_secrets(text);
}

bool error_set(struct error *ret_error, enum error_code code, const char *format, ...) {
    if (!ret_error) {
        return false;
    }
    struct error error = {.code = code}; // a copy, because an argument may point to the old text
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(error.text, sizeof error.text, format, arguments);
    va_end(arguments);
    flatten(error.text);
    *ret_error = error;
    return false;
}

bool error_wrap(struct error *error, const char *format, ...) {
    if (!error) {
        return false;
    }
    char inner[sizeof error->text];
    memcpy(inner, error->text, sizeof inner);
    char context[sizeof error->text];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(context, sizeof context, format, arguments);
    va_end(arguments);
    // If the result is too long, its end is truncated and the context is kept.
    size_t used = 0;
    const char *const parts[] = {context, ": ", inner};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        size_t length = strnlen(parts[i], sizeof error->text - 1 - used);
        memcpy(error->text + used, parts[i], length);
        used += length;
    }
    error->text[used] = '\0';
    flatten(error->text);
    return false;
}

int error_exit_status(const struct error *error) {
    assert((size_t)error->code < sizeof exit_statuses / sizeof *exit_statuses);
    return exit_statuses[error->code];
}
