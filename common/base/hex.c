#include "common/base/hex.h"
#include <openssl/crypto.h>

void hex_write(char *ret_text, const void *bytes, size_t count) {
    for (const unsigned char *byte = bytes; count > 0; count--, byte++) {
        *ret_text++ = "0123456789abcdef"[*byte >> 4];
        *ret_text++ = "0123456789abcdef"[*byte & 15];
    }
    *ret_text = '\0';
}

bool hex_read(const char *text, size_t count, unsigned char *ret_bytes) {
    for (size_t i = 0; i < count; i++) {
        int high = OPENSSL_hexchar2int((unsigned char)text[2 * i]);
        int low = high >= 0 ? OPENSSL_hexchar2int((unsigned char)text[2 * i + 1]) : -1;
        if (low < 0) {
            return false;
        }
        ret_bytes[i] = (unsigned char)(high << 4 | low);
    }
    return true;
}
