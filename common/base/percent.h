// percent: the escapes of URLs (RFC 3986, 2.1). curl_easy_unescape does not report a malformed one.
#pragma once
#include <stddef.h>

// Decodes in place, updates *length, and adds a NUL, for which the text must have room. %00 also becomes a NUL.
// Returns false if a % begins no escape, as in %zz. Such a % is kept, and the rest is still decoded.
[[nodiscard]] bool percent_decode(char *text, size_t *length);
