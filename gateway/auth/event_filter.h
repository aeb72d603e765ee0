// event_filter: the tables and rows that a subscriber asked for with ?table= and ?subject=. An event passes if any
// entry matches. A NULL filter passes every event. A filter gives no access: the grant is checked as well.
#pragma once
#include "gateway/auth/subject.h"
#include <stddef.h>
#include <stdint.h>

constexpr int EVENT_FILTER_REQUEST_MAX = 64; // entries in one request

struct event_filter {
    uint32_t count;
    uint32_t row_count;       // entries that have a key
    struct subject entries[]; // ordered by subject_compare, without duplicates
};

// These copy their argument, and make the filter if *filter is NULL.
void event_filter_add(struct event_filter **filter, const struct subject *entry);
void event_filter_add_table(struct event_filter **filter, const char *table);
void event_filter_add_none(struct event_filter **filter);

// A change of a whole collection matches each row of that table. A damage marker passes every filter.
bool event_filter_holds(const struct event_filter *filter, const struct event_address *event);
// Keeps only the entries of the allowed tables (NULL: all). The result may be empty.
void event_filter_narrow(struct event_filter **filter, const struct event_filter *allowed);
void event_filter_free(struct event_filter *filter); // NULL is allowed
