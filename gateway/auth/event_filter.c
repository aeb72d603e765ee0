#include "gateway/auth/event_filter.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <string.h>

static int compare_tables(const void *a, const void *b) {
    return strcmp(((const struct subject *)a)->table, ((const struct subject *)b)->table);
}

static bool has_table(const struct event_filter *filter, const char *table) {
    struct subject wanted = {.table = (char *)table};
    return bsearch(&wanted, filter->entries, filter->count, sizeof wanted, compare_tables) != nullptr;
}

static bool has_entry(const struct event_filter *filter, const char *table, const char *key) {
    struct subject wanted = {(char *)table, (char *)key};
    return bsearch(&wanted, filter->entries, filter->count, sizeof wanted, subject_compare) != nullptr;
}

void event_filter_add_none(struct event_filter **filter) {
    if (!*filter) {
        *filter = memory_alloc(sizeof **filter);
    }
}

void event_filter_add(struct event_filter **filter, const struct subject *entry) {
    event_filter_add_none(filter);
    if (has_entry(*filter, entry->table, entry->key)) {
        return;
    }
    size_t at = (*filter)->count;
    struct event_filter *grown = memory_resize(*filter, 1, sizeof *grown + (at + 1) * sizeof *entry);
    for (; at > 0 && subject_compare(&grown->entries[at - 1], entry) > 0; at--) {
        grown->entries[at] = grown->entries[at - 1];
    }
    grown->entries[at] = subject_copy(entry);
    grown->count++;
    grown->row_count += entry->key != nullptr;
    *filter = grown;
}

void event_filter_add_table(struct event_filter **filter, const char *table) {
    event_filter_add(filter, &(struct subject){.table = (char *)table});
}

bool event_filter_holds(const struct event_filter *filter, const struct event_address *event) {
    if (!filter || !event->table) {
        return true;
    }
    if (!event->key || filter->row_count == 0) {
        return has_table(filter, event->table);
    }
    return has_entry(filter, event->table, event->key) || has_entry(filter, event->table, nullptr);
}

void event_filter_narrow(struct event_filter **filter, const struct event_filter *allowed) {
    if (!allowed) {
        return;
    }
    const struct event_filter *asked = *filter ? *filter : allowed;
    struct event_filter *narrowed = nullptr;
    event_filter_add_none(&narrowed);
    for (size_t i = 0; i < asked->count; i++) {
        if (has_table(allowed, asked->entries[i].table)) {
            event_filter_add(&narrowed, &asked->entries[i]);
        }
    }
    event_filter_free(*filter);
    *filter = narrowed;
}

void event_filter_free(struct event_filter *filter) {
    for (size_t i = 0; filter && i < filter->count; i++) {
        subject_free(&filter->entries[i]);
    }
    free(filter);
}
