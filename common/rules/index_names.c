#include "common/rules/index_names.h"
#include <openssl/sha.h>
#include <string.h>

constexpr int BULK_ID_MAX_BYTES = 512;
constexpr int MEILISEARCH_ID_MAX_BYTES = 400;

void index_names_index(const char *pattern, const char *table, struct buffer *name) {
    static const char placeholder[] = "{table}";
    const char *rest = pattern;
    for (const char *at; (at = strstr(rest, placeholder)); rest = at + sizeof placeholder - 1) {
        buffer_append(name, rest, (size_t)(at - rest));
        buffer_text(name, table);
    }
    buffer_text(name, rest);
}

static void write_id(const char *key, bool allowed, struct buffer *id) {
    // A key that looks like a digest is hashed too, so that two keys never share an id.
    if (allowed && *key && strncmp(key, "sha256-", 7) != 0) {
        buffer_text(id, key);
        return;
    }
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)key, strlen(key), digest);
    buffer_text(id, "sha256-");
    buffer_hex(id, digest, sizeof digest);
}

void index_names_bulk_id(const char *key, struct buffer *id) {
    write_id(key, strlen(key) <= BULK_ID_MAX_BYTES, id);
}

void index_names_meilisearch_id(const char *key, struct buffer *id) {
    size_t length = strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    write_id(key, !key[length] && length <= MEILISEARCH_ID_MAX_BYTES, id);
}
