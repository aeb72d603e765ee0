#include "common/base/buffer.h"
#include "common/base/hex.h"
#include "common/base/memory.h"
#include <assert.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

// Room for `length` more bytes and the NUL.
static void reserve(struct buffer *buffer, size_t length) {
    size_t needed;
    bool overflows = ckd_add(&needed, buffer->length + 1, length);
    assert(!overflows);
    if (needed <= buffer->capacity) {
        return;
    }
    size_t capacity;
    if (ckd_mul(&capacity, buffer->capacity < 32 ? 32 : buffer->capacity, 2) || capacity < needed) {
        capacity = needed;
    }
    buffer->bytes = memory_resize(buffer->bytes, capacity, 1);
    buffer->capacity = capacity;
}

void buffer_append(struct buffer *buffer, const void *bytes, size_t length) {
    reserve(buffer, length);
    if (length > 0) {
        memcpy(buffer->bytes + buffer->length, bytes, length);
    }
    buffer->length += length;
    buffer->bytes[buffer->length] = '\0';
}

char *buffer_extend(struct buffer *buffer, size_t length) {
    reserve(buffer, length);
    buffer->length += length;
    buffer->bytes[buffer->length] = '\0';
    return buffer->bytes + buffer->length - length;
}

void buffer_text(struct buffer *buffer, const char *text) {
    buffer_append(buffer, text, strlen(text));
}

void buffer_char(struct buffer *buffer, char c) {
    reserve(buffer, 1);
    buffer->bytes[buffer->length++] = c;
    buffer->bytes[buffer->length] = '\0';
}

void buffer_int(struct buffer *buffer, int64_t value) {
    char digits[21]; // fits INT64_MIN, including its sign
    char *first = digits + sizeof digits;
    uint64_t left = value < 0 ? -(uint64_t)value : (uint64_t)value;
    do {
        *--first = (char)('0' + left % 10);
    } while ((left /= 10) > 0);
    if (value < 0) {
        *--first = '-';
    }
    buffer_append(buffer, first, (size_t)(digits + sizeof digits - first));
}

void buffer_hex(struct buffer *buffer, const void *bytes, size_t count) {
    hex_write(buffer_extend(buffer, 2 * count), bytes, count);
}

// Formats into the free space. If the text does not fit, grows the buffer and formats again.
void buffer_format(struct buffer *buffer, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    va_list again;
    va_copy(again, arguments);
    reserve(buffer, 0);
    size_t room = buffer->capacity - buffer->length;
    int length = vsnprintf(buffer->bytes + buffer->length, room, format, arguments);
    va_end(arguments);
    assert(length >= 0);
    if ((size_t)length >= room) {
        reserve(buffer, (size_t)length);
        vsnprintf(buffer->bytes + buffer->length, (size_t)length + 1, format, again);
    }
    va_end(again);
    buffer->length += (size_t)length;
}

static void json_ascii(struct buffer *buffer, unsigned char c) {
    static const char escapes[0x80] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                       ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    if (escapes[c] != 0) {
        buffer_char(buffer, '\\');
        buffer_char(buffer, escapes[c]);
    } else {
        buffer_format(buffer, "\\u%04x", c);
    }
}

static bool json_plain(unsigned char c) {
    return c >= ' ' && c < 0x80 && c != '"' && c != '\\';
}

// One U+FFFD replaces the longest beginning of a character, and at least one byte (Unicode 15, section 3.9).
// u8_mbtouc can skip more.
static size_t invalid_length(const uint8_t *bytes, size_t left) {
    constexpr int INCOMPLETE = -2;
    size_t length = 1;
    while (length < left && u8_mbtoucr(&(ucs4_t){0}, bytes, length + 1) == INCOMPLETE) {
        length++;
    }
    return length;
}

void buffer_json_string(struct buffer *buffer, const char *text, size_t length) {
    const unsigned char *bytes = (const unsigned char *)text;
    buffer_char(buffer, '"');
    for (size_t i = 0; i < length;) {
        size_t run = i;
        while (run < length && json_plain(bytes[run])) {
            run++;
        }
        if (run > i) {
            buffer_append(buffer, bytes + i, run - i);
            i = run;
            continue;
        }
        if (bytes[i] < 0x80) {
            json_ascii(buffer, bytes[i++]);
            continue;
        }
        int step = u8_mbtoucr(&(ucs4_t){0}, bytes + i, length - i);
        if (step > 0) {
            buffer_append(buffer, bytes + i, (size_t)step);
            i += (size_t)step;
        } else {
            buffer_text(buffer, "\xEF\xBF\xBD");
            i += invalid_length(bytes + i, length - i);
        }
    }
    buffer_char(buffer, '"');
}

void buffer_clear(struct buffer *buffer) {
    buffer->length = 0;
    if (buffer->bytes) {
        buffer->bytes[0] = '\0';
    }
}

void buffer_free(struct buffer *buffer) {
    free(buffer->bytes);
    *buffer = (struct buffer){0};
}

const char *buffer_cstr(const struct buffer *buffer) {
    return buffer->bytes ? buffer->bytes : "";
}
