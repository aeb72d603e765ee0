// table_filter: the tables that a subscriber asked for by ?table=. NULL stands for all of them.
#pragma once
#include "common/base/buffer.h"
#include <stdbool.h>
#include <stddef.h>

struct table_filter;

// Adds a name to *filter, making the filter at the first one. Duplicates are dropped.
void table_filter_add(struct table_filter **filter, const char *name);
void table_filter_add_none(struct table_filter **filter);                     // replaces NULL by an empty filter
bool table_filter_holds(const struct table_filter *filter, const char *name); // every filter holds the name NULL
// Replaces *filter by its intersection with `allowed`. The result may be empty.
void table_filter_narrow(struct table_filter **filter, const struct table_filter *allowed);
// Returns a text[] literal, as a view into `array`. Returns NULL for all tables.
const char *table_filter_array(const struct table_filter *filter, struct buffer *array);
void table_filter_free(struct table_filter *filter);
