// db_session: the settings that our sessions need. They override server, database and role defaults.
#pragma once
#include "common/db/db_conn_options.h"

// Returns an owned SELECT that applies the settings to the session or, if pooled, to the transaction.
char *db_session_settings_sql(const struct db_conn_options *options, bool pooled);
