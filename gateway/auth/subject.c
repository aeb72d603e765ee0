#include "gateway/auth/subject.h"
#include "common/base/hex.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <string.h>

#define UNRESERVED "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~"

// %XX in upper case, of a byte that needs it (rowbell.percent_encode).
static bool is_escape(const char *text) {
    unsigned char byte;
    return text[0] == '%' && strspn(text + 1, "0123456789ABCDEF") >= 2 && hex_read(text + 1, 1, &byte) &&
           !strchr(UNRESERVED, byte);
}

static bool is_key(const char *key, bool is_prefix) {
    size_t length = strlen(key);
    if (length == 0 || length > SUBJECT_KEY_BYTES_MAX || (is_prefix && key[length - 1] == '/')) {
        return false;
    }
    for (const char *at = key; *at != '\0'; at++) {
        if (!strchr(UNRESERVED "/", *at) && !is_escape(at)) {
            return false;
        }
    }
    return true;
}

bool subject_parse(const char *text, bool is_prefix, struct subject *ret_subject) {
    size_t table_length = strcspn(text, "/* \t\r\n");
    const char *key = text[table_length] == '/' ? text + table_length + 1 : nullptr;
    if (table_length == 0 || table_length > SUBJECT_TABLE_BYTES_MAX) {
        return false;
    }
    bool is_table_prefix = is_prefix && text[table_length] == '\0';
    if (!is_table_prefix && !(key && is_key(key, is_prefix))) {
        return false;
    }
    ret_subject->table = memcpy(memory_alloc(table_length + 1), text, table_length);
    ret_subject->key = memory_copy_text(key);
    return true;
}

struct subject subject_copy(const struct subject *subject) {
    return (struct subject){memory_copy_text(subject->table), memory_copy_text(subject->key)};
}

void subject_free(struct subject *subject) {
    free(subject->table);
    free(subject->key);
}

int subject_compare(const void *a, const void *b) {
    const struct subject *left = a, *right = b;
    int order = strcmp(left->table, right->table);
    if (order != 0) {
        return order;
    }
    return left->key && right->key ? strcmp(left->key, right->key) : (left->key != nullptr) - (right->key != nullptr);
}

bool parts_start_with(const char *text, const char *prefix, char separator) {
    size_t length = strlen(prefix);
    return strncmp(text, prefix, length) == 0 && (text[length] == '\0' || text[length] == separator);
}
