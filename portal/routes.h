// routes: the table of the API's methods and paths. openapi.json describes the same routes. Pure.
#pragma once
#include "common/base/buffer.h"

struct route {
    const char *operation; // as rowbell.portal_request names it; NULL ends the table
    const char *method;
    const char *pattern; // a path, in which {name} stands for one segment
};

extern const struct route routes[];

// Returns NULL if there is no such route. HEAD finds the route of GET.
const struct route *routes_find(const char *method, const char *path);
// Appends the methods that the path has, each followed by ", ".
void routes_append_methods(const char *path, struct buffer *methods);
// Appends `"name":"segment",` for each {name} of the route that was found for this path.
void routes_append_parameters(const struct route *route, const char *path, struct buffer *members);
