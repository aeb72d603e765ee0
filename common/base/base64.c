#include "common/base/base64.h"
#include "common/base/memory.h"
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

void base64_encode(struct buffer *text, const void *bytes, size_t length) {
    EVP_EncodeBlock((unsigned char *)buffer_extend(text, (length + 2) / 3 * 4), bytes, (int)length);
}

// OpenSSL skips blanks, and ignores unused bits and misplaced padding. So the result must encode to the text again.
bool base64_decode(const char *text, size_t length, unsigned char *ret_bytes, size_t size, size_t *ret_length) {
    if (length % 4 != 0) {
        return false;
    }
    size_t count = length == 0 ? 0 : length / 4 * 3 - (text[length - 1] == '=') - (text[length - 2] == '=');
    unsigned char *bytes = memory_alloc(2 * length + 1), *again = bytes + length;
    bool good = count <= size && EVP_DecodeBlock(bytes, (const unsigned char *)text, (int)length) >= 0 &&
                EVP_EncodeBlock(again, bytes, (int)count) == (int)length && memcmp(again, text, length) == 0;
    if (good) {
        memcpy(ret_bytes, bytes, count);
        *ret_length = count;
    }
    explicit_bzero(bytes, 2 * length);
    free(bytes);
    return good;
}

bool base64url_decode(const char *text, size_t length, unsigned char *ret_bytes, size_t *ret_length) {
    // '!' is in neither alphabet.
    static const char swapped[256] = {['-'] = '+', ['_'] = '/', ['+'] = '!', ['/'] = '!', ['='] = '!'};
    char *standard = memory_alloc(length + 3);
    for (size_t i = 0; i < length; i++) {
        char other = swapped[(unsigned char)text[i]];
        standard[i] = (char)(other ? other : text[i]);
    }
    memset(standard + length, '=', 3);
    bool good = base64_decode(standard, (length + 3) / 4 * 4, ret_bytes, length * 3 / 4, ret_length);
    explicit_bzero(standard, length);
    free(standard);
    return good;
}
