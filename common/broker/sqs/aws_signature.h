// aws_signature: Amazon's Signature Version 4, for a call of SQS's JSON protocol, which is a POST to "/". Pure.
#pragma once
#include "common/base/buffer.h"

constexpr int AWS_DIGEST_BYTES = 65;

struct aws_keys {
    char *id, *secret; // owned
    char *token;       // owned; NULL unless they are temporary
};

struct aws_call {
    const char *authority, *region;
    const char *action; // "SendMessageBatch"
    const struct buffer *body;
    int64_t now_s;
};

// Wipes the old keys, and copies the new ones. NULLs free them.
void aws_keys_set(struct aws_keys *keys, const char *id, const char *secret, const char *token);
// Appends Authorization and the headers that it signs, except Host. Each line ends with CRLF.
void aws_signature_write(struct buffer *headers, const struct aws_keys *keys, const struct aws_call *call);
void aws_digest(const char *bytes, size_t length, char ret_hex[AWS_DIGEST_BYTES]); // SHA-256
