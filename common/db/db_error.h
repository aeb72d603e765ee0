// db_error: what an SQLSTATE means for us (PostgreSQL docs, appendix A).
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>

// Fills an ERROR_SQL (or AUTH for 28xxx and 3D000, CONNECT for 57P0x, 08xxx and whatever else ends the session) from a
// failed result; the text is the primary message only, since details may hold row values.
void db_error_from_result(const PGresult *result, struct error *ret_error);
void db_error_from_conn(const PGconn *conn, struct error *ret_error); // a failed connection; never shows the password
// True if a server or a pooler has answered, and has refused the password.
bool db_error_is_wrong_password(const struct error *error);
// A fault of the system, not of the row: classes 08 25 28 3D 40 42 53 55 57 58 XX, and every error without SQLSTATE.
// It never counts towards poison. (The caller may count 57014 against a row that ran alone.)
bool db_error_is_system(const struct error *error);
bool db_error_is_transient_conflict(const struct error *error); // 40001, 40P01: send the same again
bool db_error_is_timeout(const struct error *error);            // 57014, or no answer before the deadline
// True if retrying will not help: a privilege, table or column is missing, or the server is read-only. Only for
// statements that use nothing but our schema.
bool db_error_is_lasting(const struct error *error);
// The server itself gave up. Unlike a missed deadline, that shows a slow statement, and not a lost connection.
bool db_error_is_statement_timeout(const struct error *error);
