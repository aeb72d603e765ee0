// db_url: a database URL, read as libpq reads it, with errors that say what is wrong with it.
// A password that is not percent-encoded can be parsed as any part of the URL. So an error names a parameter only if it
// cannot be part of a password, and quotes only values that are plain words.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>

// The parameters of the URL, to be freed by PQconninfoFree; NULL: ERROR_USAGE. Those of an ORM's pool are ignored.
[[nodiscard]] PQconninfoOption *db_url_read(const char *url, struct error *ret_error);
[[nodiscard]] bool db_url_check(const char *url, struct error *ret_error);
const char *db_url_value(const PQconninfoOption *options, const char *keyword); // view; NULL: absent or empty
// True if the URL or PGAPPNAME sets application_name. We do not override it.
bool db_url_named(PGconn *conn);
// Lists the query parameters that `is_known` rejects (all, if it is NULL), separated by commas. The list is empty if
// the query may be part of a password.
void url_strange_parameters(const char *url, bool (*is_known)(void *arg, const char *name, const char *value),
                            void *arg, char *ret_names, size_t size);
