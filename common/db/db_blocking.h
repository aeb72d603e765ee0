// db_blocking: opens a PostgreSQL connection for a command, which may wait. It tries the same places as db_dial, but
// resolves names as the system does. PQconnectdb would not tell the SQLSTATE of a refused login.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>

// Returns an owned connection, or NULL. The error never holds the password.
[[nodiscard]] PGconn *db_blocking_connect(const char *url, struct error *ret_error);
