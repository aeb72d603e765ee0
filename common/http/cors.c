#include "common/http/cors.h"
#include <string.h>

// RFC 6454, 6.2: scheme, host, optional port; lower case, no path, not even "/".
static bool is_origin(const char *text) {
    const char *host = strncmp(text, "https://", 8) == 0  ? text + 8
                       : strncmp(text, "http://", 7) == 0 ? text + 7
                                                          : nullptr;
    return host && host[0] != '\0' && host[strspn(host, "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]")] == '\0';
}

bool cors_check_origins(const char *flag, const struct config_list *origins, struct error *ret_error) {
    for (size_t i = 0; i < origins->count; i++) {
        if (!is_origin(origins->items[i])) {
            return error_set(ret_error, ERROR_USAGE,
                             "--%s takes an origin such as https://app.example (lower case, no path, no *), not %s",
                             flag, origins->items[i]);
        }
    }
    return true;
}

void cors_append_headers(const struct config_list *origins, const struct cors_grant *grant, const char *origin,
                         bool preflight, struct buffer *buffer) {
    if (origins->count == 0) {
        return;
    }
    // Caches must not give one origin's answer to another, also when this request had none.
    buffer_text(buffer, "Vary: Origin\r\n");
    for (size_t i = 0; origin && i < origins->count; i++) {
        if (strcmp(origins->items[i], origin) != 0) {
            continue;
        }
        // The listed text, not the request's: nothing from the wire is echoed.
        buffer_format(buffer, "Access-Control-Allow-Origin: %s\r\n%s", origins->items[i], grant->always);
        if (preflight) {
            buffer_format(buffer, "%sAccess-Control-Max-Age: 600\r\n", grant->preflight);
        }
        return;
    }
}
