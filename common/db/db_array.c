#include "common/db/db_array.h"
#include <stdlib.h>
#include <string.h>

void db_array_begin(struct buffer *array) {
    buffer_clear(array);
    buffer_char(array, '{');
}

static void separate(struct buffer *array) {
    if (array->length > 1) {
        buffer_char(array, ',');
    }
}

void db_array_int(struct buffer *array, int64_t value) {
    separate(array);
    buffer_int(array, value);
}

void db_array_text(struct buffer *array, const char *text) {
    separate(array);
    if (!text) {
        buffer_text(array, "NULL");
        return;
    }
    buffer_char(array, '"');
    for (;;) {
        size_t plain = strcspn(text, "\"\\");
        buffer_append(array, text, plain);
        text += plain;
        if (*text == '\0') {
            break;
        }
        buffer_char(array, '\\');
        buffer_char(array, *text++);
    }
    buffer_char(array, '"');
}

const char *db_array_end(struct buffer *array) {
    buffer_char(array, '}');
    return buffer_cstr(array);
}

void db_array_each_int(const char *text, void (*each)(void *arg, int value), void *arg) {
    while (*text == '{' || *text == ',') {
        char *end;
        long value = strtol(text + 1, &end, 10);
        if (end == text + 1) {
            return;
        }
        each(arg, (int)value);
        text = end;
    }
}
