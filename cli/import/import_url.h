// import_url: reads a URL that a customer has typed as the HTTP library of an earlier sender did. Pure.
#pragma once
#include "cli/import/import_line.h"

// Turns a login in the line's URL into its header Authorization, removes a fragment, and percent-encodes the spaces and
// the non-ASCII characters of the path and the query. Refuses the line where libraries differ. A valid URL stays as it
// is, and other faults are left to http_url_check.
void import_url_tidy(json_object *line);
