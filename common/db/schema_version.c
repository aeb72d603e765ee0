#include "common/db/schema_version.h"
#include "common/db/db_row.h"
#include "schema_number.h"
#include <stdlib.h>
#include <string.h>

const char schema_version_sql[] =
    "select version, compatible_from from rowbell.migrations where version is not null order by version desc limit 1";
const char schema_version_public_sql[] = "select version, compatible_from from rowbell.schema_version()";

static const struct {
    const char *sqlstate;
    enum error_code code;
    const char *text;
} unreadable[] = {
    {"3F000", ERROR_SCHEMA, "the schema rowbell is missing: run `rowbell migrate` first"},
    {"42P01", ERROR_SCHEMA, "the schema rowbell is missing: run `rowbell migrate` first"},
    {"42703", ERROR_SCHEMA, "the schema rowbell is not one that this program knows: run `rowbell migrate` first"},
    {"42883", ERROR_EARLY, "the schema is older than this program: run `rowbell migrate` first"},
};

static const char no_right[] =
    "this login may not read the schema rowbell (%s): grant it the role of its program (rowbell_relay, "
    "rowbell_dispatcher, rowbell_gateway or rowbell_operator); rights that the roles have lost come back by `rowbell "
    "migrate`";

bool schema_version_check(const PGresult *result, const struct error *sql_error, struct error *ret_error) {
    if (!result) {
        if (strcmp(sql_error->sqlstate, "42P15") == 0) {
            return error_set(ret_error, ERROR_SCHEMA,
                             "%s: if it was not made by `rowbell migrate`, drop it; else connect as a login of its own",
                             sql_error->text);
        }
        if (strcmp(sql_error->sqlstate, SCHEMA_IS_DISTURBED) == 0) {
            return error_set(ret_error, ERROR_SCHEMA, "the schema rowbell was modified: %s (`rowbell doctor`)",
                             sql_error->text);
        }
        if (strcmp(sql_error->sqlstate, "42501") == 0) {
            return error_set(ret_error, ERROR_SCHEMA, no_right, sql_error->text);
        }
        for (size_t i = 0; i < sizeof unreadable / sizeof *unreadable; i++) {
            if (strcmp(sql_error->sqlstate, unreadable[i].sqlstate) == 0) {
                return error_set(ret_error, unreadable[i].code, "%s", unreadable[i].text);
            }
        }
        if (ret_error) {
            *ret_error = *sql_error;
        }
        return error_wrap(ret_error, "read the version of the schema");
    }
    if (PQntuples(result) != 1 || PQgetisnull(result, 0, 0)) {
        return error_set(ret_error, ERROR_SCHEMA,
                         "rowbell.migrations is empty, as after a dump without data was loaded: run `rowbell migrate`");
    }
    int version = db_int(result, 0, 0);
    int compatible_from = db_int(result, 0, 1); // "" (NULL) is 0: any program
    if (compatible_from > SCHEMA_VERSION) {
        return error_set(ret_error, ERROR_OUTDATED,
                         "the schema is at version %d, which needs a program of version >= %d (this one knows %d): "
                         "upgrade rowbell",
                         version, compatible_from, SCHEMA_VERSION);
    }
    if (version < SCHEMA_VERSION) {
        return error_set(ret_error, ERROR_EARLY,
                         "the schema is at version %d, and this program needs version %d: run `rowbell migrate` first",
                         version, SCHEMA_VERSION);
    }
    return true;
}
