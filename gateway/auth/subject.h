// subject: the name of a row, `table/key`, as requests and grants write it (docs/browsers/rows.md). Pure.
#pragma once

// as in publish and capture
constexpr int SUBJECT_TABLE_BYTES_MAX = 190;
constexpr int SUBJECT_KEY_BYTES_MAX = 1024;

// What decides who receives an event. The strings are views.
struct event_address {
    const char *scope; // NULL: none; `*`: every scope
    const char *table; // NULL: a damage marker, which concerns every table
    const char *key;   // NULL: the whole collection, which concerns every row
};

struct subject {
    char *table; // owned
    char *key;   // owned; NULL: the whole table
};

// Splits untrusted text at its first slash. The key must be percent-encoded exactly as capture writes it, because any
// other spelling would never match. A prefix may be a table alone, and may not end with a slash. Returns false, and
// writes nothing, if the text is invalid.
[[nodiscard]] bool subject_parse(const char *text, bool is_prefix, struct subject *ret_subject);
struct subject subject_copy(const struct subject *subject);
void subject_free(struct subject *subject); // what it holds
// Orders two `struct subject` by table, then by key. A whole table comes before its rows.
int subject_compare(const void *a, const void *b);

// True if text equals prefix, or continues it with the separator. Compares bytes.
bool parts_start_with(const char *text, const char *prefix, char separator);
