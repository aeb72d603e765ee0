// relation: finds the table that a user has named.
#pragma once
#include "cli/line/command.h"

struct relation {
    PGresult *row;    // owned
    const char *oid;  // view
    const char *name; // view; "public.posts"
};

// Takes the name as psql would. The error offers similar names. Clear relation->row in any case.
[[nodiscard]] bool relation_find(struct cli *cli, const char *name, struct relation *relation, struct error *ret_error);
