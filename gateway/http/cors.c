#include "gateway/http/cors.h"
#include <string.h>

void cors_append_headers(const struct config_list *origins, const char *origin, bool preflight, struct buffer *buffer) {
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
        buffer_format(buffer, "Access-Control-Allow-Origin: %s\r\nAccess-Control-Allow-Credentials: true\r\n",
                      origins->items[i]);
        if (preflight) {
            buffer_text(
                buffer,
                "Access-Control-Allow-Methods: GET, HEAD\r\n"
                "Access-Control-Allow-Headers: Last-Event-ID, Cache-Control, Authorization, X-Requested-With\r\n"
                "Access-Control-Max-Age: 600\r\n");
        }
        return;
    }
}
