// selection_flags: the flags that select subscriptions, which cli/subscription/selection.c and bulk.c read.
#pragma once
#include "cli/line/command.h"

extern const char *const selection_health_names[];

// `many` is their `for_many`. Commands for jobs take only these four, because they have a --search of their own.
#define SELECTION_BY_FACTS(heading, many)                                                                              \
    FLAG("customer", "NAME", "only the webhooks that this customer manages in the portal", .section = (heading),       \
         .for_many = (many)),                                                                                          \
        FLAG("all-customers", nullptr, "only the webhooks that any customer manages in the portal",                    \
             .for_many = (many)),                                                                                      \
        FLAG("health", "HEALTH,...", "only subscriptions in these states", selection_health_names,                     \
             .for_many = (many)),                                                                                      \
        FLAG("finding", "NAME", "only those for which doctor has this finding: disabled, 'copy is out of date'",       \
             .for_many = (many))
#define SELECTION_OPTIONS(heading, many)                                                                               \
    SELECTION_BY_FACTS(heading, many),                                                                                 \
        FLAG("search", "TEXT", "only if the name, customer, kind, types, scope or URL have this text, in any case",    \
             .for_many = (many)),                                                                                      \
        FLAG("subscription", "NAME,...", "only these subscriptions", .for_many = (many))

#define MANY_HEADING "Many subscriptions, instead of a name"
#define MANY_OPTIONS                                                                                                   \
    SELECTION_OPTIONS(MANY_HEADING, true), FLAG("all", nullptr, "confirm that no filter is wanted", .for_many = true), \
        FLAG("dry-run", nullptr, "print the count without changing anything", .for_many = true)
