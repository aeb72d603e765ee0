#include "common/base/percent.h"
#include "common/base/hex.h"

bool percent_decode(char *text, size_t *length) {
    bool good = true;
    size_t to = 0;
    for (size_t from = 0; from < *length; from++) {
        unsigned char byte = (unsigned char)text[from];
        if (byte == '%') {
            bool is_escape = *length - from > 2 && hex_read(text + from + 1, 1, &byte);
            from += is_escape ? 2 : 0;
            good = good && is_escape;
        }
        text[to++] = (char)byte;
    }
    text[to] = '\0';
    *length = to;
    return good;
}
