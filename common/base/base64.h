// base64: RFC 4648, on OpenSSL. The decoders take only the canonical form, so a token or a secret has one spelling.
// They wipe their copies.
#pragma once
#include "common/base/buffer.h"

// Appends the padded form with the standard alphabet.
void base64_encode(struct buffer *text, const void *bytes, size_t length);
// Reads what base64_encode writes. False for any other text, and if the result has more than `size` bytes.
[[nodiscard]] bool base64_decode(const char *text, size_t length, unsigned char *ret_bytes, size_t size,
                                 size_t *ret_length);
// Reads the form of tokens (RFC 7515, 2): the URL alphabet, and no padding. ret_bytes holds length * 3 / 4 bytes.
[[nodiscard]] bool base64url_decode(const char *text, size_t length, unsigned char *ret_bytes, size_t *ret_length);
