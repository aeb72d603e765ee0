#include "common/rules/formats.h"
#include <assert.h>
#include <string.h>

const struct format format_table[] = {
#define FORMAT(word, ...) {.name = #word, __VA_ARGS__},
#include "common/rules/formats.def"
    {0}};

const char *const format_names[] = {
#define FORMAT(word, ...) #word,
#include "common/rules/formats.def"
    nullptr};

const char *const format_names_of_webhooks[] = {
#define FORMAT(word, ...) #word,
#define BROKER_FORMAT(...)
#include "common/rules/formats.def"
    nullptr};

const struct format *format_find(const char *name) {
    const struct format *format = format_table;
    while (name && strcmp(format->name, name) != 0) {
        format++;
        assert(format->name);
    }
    return format;
}
