// db_session: the settings that our sessions need. They override server, database and role defaults.
#pragma once
#include "common/db/db_conn_options.h"

// An SQL expression that turns off this setting of PostgreSQL 17. Our statements have their own time limits.
#define DB_NO_TRANSACTION_TIMEOUT(is_local)                                                                            \
    "case when pg_catalog.current_setting('transaction_timeout', true) is not null then "                              \
    "pg_catalog.set_config('transaction_timeout', '0', " is_local ") end"

// Returns an owned SELECT that applies the settings to the session or, if pooled, to the transaction.
char *db_session_settings_sql(const struct db_conn_options *options, bool pooled);
// If pooled, and the login's default is not READ COMMITTED, this must precede that SELECT.
extern const char db_session_isolation_sql[];
