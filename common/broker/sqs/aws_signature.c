#include "common/broker/sqs/aws_signature.h"
#include "common/base/memory.h"
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static void replace_secret(char **secret, const char *text) {
    if (*secret) {
        OPENSSL_cleanse(*secret, strlen(*secret));
    }
    free(*secret);
    *secret = memory_copy_text(text);
}

void aws_keys_set(struct aws_keys *keys, const char *id, const char *secret, const char *token) {
    replace_secret(&keys->id, id);
    replace_secret(&keys->secret, secret);
    replace_secret(&keys->token, token);
}

static void write_hex(const unsigned char digest[SHA256_DIGEST_LENGTH], char ret_hex[AWS_DIGEST_BYTES]) {
    for (size_t i = 0; i < SHA256_DIGEST_LENGTH; i++) {
        snprintf(ret_hex + 2 * i, 3, "%02x", digest[i]);
    }
}

void aws_digest(const char *bytes, size_t length, char ret_hex[AWS_DIGEST_BYTES]) {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    write_hex(SHA256((const unsigned char *)bytes, length, digest), ret_hex);
}

// The HMAC of each text is the key for the next.
static void sign(const char *secret, const char *const *texts, char ret_hex[AWS_DIGEST_BYTES]) {
    unsigned char digest[SHA256_DIGEST_LENGTH] = {0};
    struct buffer key = {0};
    buffer_format(&key, "AWS4%s", secret);
    for (; *texts; texts++) {
        HMAC(EVP_sha256(), key.bytes, (int)key.length, (const unsigned char *)*texts, strlen(*texts), digest, nullptr);
        OPENSSL_cleanse(key.bytes, key.length);
        buffer_clear(&key);
        buffer_append(&key, digest, sizeof digest);
    }
    write_hex(digest, ret_hex);
    buffer_free(&key);
}

void aws_signature_write(struct buffer *headers, const struct aws_keys *keys, const struct aws_call *call) {
    char stamp[20], day[10], action[64], hex[AWS_DIGEST_BYTES];
    struct tm now;
    gmtime_r(&(time_t){call->now_s}, &now);
    strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", &now);
    strftime(day, sizeof day, "%Y%m%d", &now);
    snprintf(action, sizeof action, "AmazonSQS.%s", call->action);
    const struct {
        const char *name, *value;
    } sorted[] = {{"content-type", "application/x-amz-json-1.0"},
                  {"host", call->authority},
                  {"x-amz-date", stamp},
                  {"x-amz-security-token", keys->token},
                  {"x-amz-target", action}};

    struct buffer canonical = {0}, names = {0}, scope = {0}, to_sign = {0};
    buffer_text(&canonical, "POST\n/\n\n");
    for (size_t i = 0; i < sizeof sorted / sizeof *sorted; i++) {
        if (!sorted[i].value) {
            continue;
        }
        buffer_format(&canonical, "%s:%s\n", sorted[i].name, sorted[i].value);
        buffer_format(&names, "%s%s", i > 0 ? ";" : "", sorted[i].name);
        if (strcmp(sorted[i].name, "host") != 0) {
            buffer_format(headers, "%s: %s\r\n", sorted[i].name, sorted[i].value);
        }
    }
    aws_digest(buffer_cstr(call->body), call->body->length, hex);
    buffer_format(&canonical, "\n%s\n%s", names.bytes, hex);
    aws_digest(canonical.bytes, canonical.length, hex);
    buffer_format(&scope, "%s/%s/sqs/aws4_request", day, call->region);
    buffer_format(&to_sign, "AWS4-HMAC-SHA256\n%s\n%s\n%s", stamp, scope.bytes, hex);
    sign(keys->secret, (const char *[]){day, call->region, "sqs", "aws4_request", to_sign.bytes, nullptr}, hex);
    buffer_format(headers, "authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s\r\n",
                  keys->id, scope.bytes, names.bytes, hex);
    buffer_free(&canonical);
    buffer_free(&names);
    buffer_free(&scope);
    buffer_free(&to_sign);
}
