// buffer: a growing byte array. bytes[length] is always NUL, so bytes is also a C string. Before the first append,
// bytes is NULL and buffer_cstr returns "".
#pragma once
#include <stddef.h>
#include <stdint.h>

struct buffer {
    char *bytes;
    size_t length;
    size_t capacity;
};

void buffer_append(struct buffer *buffer, const void *bytes, size_t length);
// Appends `length` bytes that the caller fills. Returns a view of them.
char *buffer_extend(struct buffer *buffer, size_t length);
void buffer_text(struct buffer *buffer, const char *text);
void buffer_char(struct buffer *buffer, char c);
void buffer_int(struct buffer *buffer, int64_t value);                   // decimal
void buffer_hex(struct buffer *buffer, const void *bytes, size_t count); // lower case
[[gnu::format(printf, 2, 3)]]
void buffer_format(struct buffer *buffer, const char *format, ...);
// A JSON string with its quotes; bytes that are not valid UTF-8 become U+FFFD. RFC 8259, section 7.
void buffer_json_string(struct buffer *buffer, const char *text, size_t length);
void buffer_clear(struct buffer *buffer);             // keeps the memory
void buffer_free(struct buffer *buffer);              // frees the memory; the buffer can be reused
const char *buffer_cstr(const struct buffer *buffer); // view, "" when empty
