// typed: text as people type and paste it. Flags, variables and files share these rules; schema/base/typed.sql has
// them for SQL.
#pragma once
#include <stddef.h>

// Skips blanks at both ends: white space, line ends, byte order marks, no-break and zero-width spaces. Returns a view,
// and shortens *length.
const char *typed_trim(const char *text, size_t *length);
char *typed_copy(const char *text);      // trimmed; owned
bool typed_has_blanks(const char *text); // at either end

// Calls `each` with the trimmed items of a list, which commas or line ends separate. Empty items are skipped. False as
// soon as `each` returns false.
bool typed_each(const char *list, bool (*each)(void *arg, const char *item), void *arg);

// The number of typing errors between two names, in any case. 1000 for a name of more than 100 bytes.
int typed_distance(const char *a, const char *b);
bool typed_is_near(const char *typed, const char *name); // near enough to suggest

// A password may be given to the wrong flag, so a message repeats a value only if this is true.
bool typed_is_harmless(const char *value);
// Replaces URL passwords, password=... and signing secrets in a message with asterisks, in place.
void typed_hide_secrets(char *message);
