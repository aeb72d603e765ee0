#include "common/rules/kinds.h"
#include <string.h>

const struct kind kind_table[] = {
#define KIND(id, word, usual, ...) {.name = #word, .concurrency = (usual), __VA_ARGS__},
#include "common/rules/kinds.def"
    {0}};

const struct kind *kind_find(const char *name) {
    for (const struct kind *kind = kind_table; kind->name; kind++) {
        if (strcmp(kind->name, name) == 0) {
            return kind;
        }
    }
    return nullptr;
}

const struct kind *kind_lane(const struct kind *kind) {
    return kind->lane ? kind_find(kind->lane) : kind;
}

const char *kind_label(const struct kind *kind) {
    return kind->label ? kind->label : kind->name;
}
