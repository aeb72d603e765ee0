#include "portal/routes.h"
#include <string.h>

const struct route routes[] = {
    {"get_session", "GET", "/api/v1/session"},
    {"list_types", "GET", "/api/v1/types"},
    {"list_events", "GET", "/api/v1/events"},
    {"get_event", "GET", "/api/v1/events/{event}"},
    {"list_endpoints", "GET", "/api/v1/endpoints"},
    {"add_endpoint", "POST", "/api/v1/endpoints"},
    {"get_endpoint", "GET", "/api/v1/endpoints/{endpoint}"},
    {"change_endpoint", "PATCH", "/api/v1/endpoints/{endpoint}"},
    {"remove_endpoint", "DELETE", "/api/v1/endpoints/{endpoint}"},
    {"rotate_secret", "POST", "/api/v1/endpoints/{endpoint}/secret"},
    {"send_test", "POST", "/api/v1/endpoints/{endpoint}/test"},
    {"replay", "POST", "/api/v1/endpoints/{endpoint}/replay"},
    {"receive", "POST", "/api/v1/endpoints/{endpoint}/receive"},
    {"get_history", "GET", "/api/v1/endpoints/{endpoint}/history"},
    {"list_attempts", "GET", "/api/v1/endpoints/{endpoint}/attempts"},
    {"get_attempt", "GET", "/api/v1/endpoints/{endpoint}/attempts/{attempt}"},
    {"retry_attempt", "POST", "/api/v1/endpoints/{endpoint}/attempts/{attempt}/retry"},
    {0},
};

// members may be NULL.
static bool match(const char *pattern, const char *path, struct buffer *members) {
    while (*pattern != '\0') {
        if (*pattern != '{') {
            if (*pattern++ != *path++) {
                return false;
            }
            continue;
        }
        size_t name_length = strcspn(++pattern, "}"), length = strcspn(path, "/");
        if (length == 0) {
            return false;
        }
        if (members) {
            buffer_format(members, "\"%.*s\":", (int)name_length, pattern);
            buffer_json_string(members, path, length);
            buffer_char(members, ',');
        }
        pattern += name_length + 1;
        path += length;
    }
    return *path == '\0';
}

const struct route *routes_find(const char *method, const char *path) {
    const char *wanted = strcmp(method, "HEAD") == 0 ? "GET" : method;
    for (const struct route *route = routes; route->operation; route++) {
        if (strcmp(route->method, wanted) == 0 && match(route->pattern, path, nullptr)) {
            return route;
        }
    }
    return nullptr;
}

void routes_append_methods(const char *path, struct buffer *methods) {
    for (const struct route *route = routes; route->operation; route++) {
        if (match(route->pattern, path, nullptr)) {
            buffer_format(methods, "%s, ", strcmp(route->method, "GET") == 0 ? "GET, HEAD" : route->method);
        }
    }
}

void routes_append_parameters(const struct route *route, const char *path, struct buffer *members) {
    match(route->pattern, path, members);
}
