#include "common/base/plain_text.h"
#include <string.h>
#include <unistr.h>

void plain_text_make(char *bytes, size_t length) {
    for (size_t at = 0; at < length;) {
        unsigned char *byte = (unsigned char *)bytes + at;
        int step = *byte < 0x80 ? 1 : u8_mbtoucr(&(ucs4_t){0}, byte, length - at);
        bool control = step == 1 && (*byte < ' ' || *byte == 0x7f) && !strchr("\t\r\n", *byte);
        if (step < 0 || control || *byte == '\0') {
            *byte = '?';
            step = 1;
        }
        at += (size_t)step;
    }
    bytes[length] = '\0';
}
