// webhook_header: checks a custom header of a webhook or a broker, both when it is stored and before it is sent.
#pragma once
#include "common/base/error.h"
#include <stddef.h>

struct json_object;

constexpr int WEBHOOK_HEADERS_MAX = 32;
constexpr int WEBHOOK_HEADER_MAX_BYTES = 2048;

// Headers that frame the message or carry a signature; ends with NULL. All names that start with
// `webhook-` or `proxy-` are reserved too.
extern const char *const webhook_reserved_headers[];

// ERROR_USAGE names the header: not a token (RFC 9110, 5.6.2), reserved, too long, or a value with a line break, a
// control or a non-ASCII character. The text never holds the value, which may be a credential.
[[nodiscard]] bool webhook_header_check(const char *name, const char *value, size_t value_length,
                                        struct error *ret_error);
// Checks each member of the option `headers`, and their number.
[[nodiscard]] bool webhook_headers_check(struct json_object *headers, struct error *ret_error);
// Checks a name that was chosen for one of our own headers, such as the signature's. It may be that of a signature.
[[nodiscard]] bool webhook_header_check_own(const char *name, struct error *ret_error);
