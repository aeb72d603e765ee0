#include "common/webhook/scope_text.h"
#include <ctype.h>
#include <openssl/sha.h>
#include <string.h>

static bool is_alphanumeric(char c) {
    return (unsigned char)c < 128 && isalnum((unsigned char)c);
}

bool scope_text_is_all(const char *scope) {
    return scope && strcmp(scope, "*") == 0;
}

void scope_text_write_header(struct buffer *text, const char *scope) {
    for (const char *at = scope; *at; at++) {
        if (is_alphanumeric(*at) || strchr("-._~", *at) || scope_text_is_all(scope)) {
            buffer_char(text, *at);
        } else {
            buffer_format(text, "%%%02X", (unsigned char)*at);
        }
    }
}

// A hyphen stays only before a letter or digit, so two hyphens always begin something of ours. Kafka takes `_` and `.`
// for the same character when it creates a topic.
static bool stays_in_topic(const char *at, bool plain) {
    return is_alphanumeric(*at) || (*at == '-' && is_alphanumeric(at[1])) || (*at == '_' && !plain);
}

static void write_digest(struct buffer *text, const char *scope) {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)scope, strlen(scope), digest);
    buffer_text(text, "--sha256-");
    buffer_hex(text, digest, sizeof digest);
}

void scope_text_write_topic(struct buffer *text, const char *scope, bool plain) {
    if (!scope || scope_text_is_all(scope)) {
        buffer_text(text, scope ? "--all" : "--none");
        return;
    }
    size_t start = text->length;
    for (const char *at = scope; *at; at++) {
        if (stays_in_topic(at, plain)) {
            buffer_char(text, *at);
        } else {
            buffer_format(text, "%s%02X", plain ? "--" : "%", (unsigned char)*at);
        }
    }
    if (text->length - start > SCOPE_TOPIC_MOST_BYTES) {
        text->length = start;
        write_digest(text, scope);
    }
}
