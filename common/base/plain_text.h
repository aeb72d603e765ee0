// plain_text: makes untrusted bytes safe for a database and a terminal.
#pragma once
#include <stddef.h>

// In place: valid UTF-8 without control characters (tab and line ends stay); every other byte becomes '?'. The block
// must hold length + 1 bytes; a NUL is put at the end.
void plain_text_make(char *bytes, size_t length);
