#include "gateway/auth/table_filter.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include <stdlib.h>
#include <string.h>

// Names one after the other, each with its NUL: one block, since a subscriber may live for days.
struct table_filter {
    size_t size;
    char names[];
};

void table_filter_add(struct table_filter **filter, const char *name) {
    if (*filter && table_filter_holds(*filter, name)) {
        return;
    }
    size_t old_size = *filter ? (*filter)->size : 0;
    size_t name_size = strlen(name) + 1;
    struct table_filter *grown = memory_resize(*filter, 1, sizeof *grown + old_size + name_size);
    memcpy(grown->names + old_size, name, name_size);
    grown->size = old_size + name_size;
    *filter = grown;
}

void table_filter_add_none(struct table_filter **filter) {
    if (!*filter) {
        *filter = memory_alloc(sizeof **filter);
    }
}

bool table_filter_holds(const struct table_filter *filter, const char *name) {
    if (!filter || !name) {
        return true;
    }
    for (const char *listed = filter->names; listed < filter->names + filter->size; listed += strlen(listed) + 1) {
        if (strcmp(listed, name) == 0) {
            return true;
        }
    }
    return false;
}

void table_filter_narrow(struct table_filter **filter, const struct table_filter *allowed) {
    if (!allowed) {
        return;
    }
    struct table_filter *narrowed = NULL;
    table_filter_add_none(&narrowed);
    for (const char *listed = allowed->names; listed < allowed->names + allowed->size; listed += strlen(listed) + 1) {
        if (table_filter_holds(*filter, listed)) {
            table_filter_add(&narrowed, listed);
        }
    }
    table_filter_free(*filter);
    *filter = narrowed;
}

const char *table_filter_array(const struct table_filter *filter, struct buffer *array) {
    if (!filter) {
        return NULL;
    }
    db_array_begin(array);
    for (const char *listed = filter->names; listed < filter->names + filter->size; listed += strlen(listed) + 1) {
        db_array_text(array, listed);
    }
    return db_array_end(array);
}

void table_filter_free(struct table_filter *filter) {
    free(filter);
}
