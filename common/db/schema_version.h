// schema_version: may this program work on this schema? SCHEMA_VERSION, from migrations/meson.build, is the newest
// table migration of this build. The schema must be at least as new, and its compatible_from must not be higher.
#pragma once
#include "common/base/error.h"
#include "common/db/db_statement.h"
#include <libpq-fe.h>

// Runs before any statement that names an object of the schema, in the same batch or script: it fails where the schema
// is missing, or belongs to a role whose code must not run with the rights of this login; and, with
// SCHEMA_IS_DISTURBED, where it was changed so that this login could read incomplete or wrong data because of
// row security, rules, or another owner of a table. `rowbell doctor` (schema/status/doctor.sql) reports each of
// these with its remedy.
#define SCHEMA_IS_DISTURBED "55000"
extern const struct db_statement sql_schema_check;
extern const char schema_version_sql[]; // one row: version int, compatible_from int; fails when there is no schema
extern const char schema_version_public_sql[]; // the same for a login without rights, from schema 74 on
// From the answer (or the error, result NULL) of these. Fails with ERROR_EARLY, ERROR_OUTDATED or ERROR_SCHEMA, and
// names the remedy.
[[nodiscard]] bool schema_version_check(const PGresult *result, const struct error *sql_error, struct error *ret_error);
