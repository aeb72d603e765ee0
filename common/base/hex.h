// hex: bytes as two hexadecimal digits each.
#pragma once
#include <stddef.h>

// Writes 2 * count digits in lower case, and a NUL.
void hex_write(char *ret_text, const void *bytes, size_t count);
// Reads 2 * count digits in either case. Returns false at the first other character, so a C string may be shorter.
[[nodiscard]] bool hex_read(const char *text, size_t count, unsigned char *ret_bytes);
