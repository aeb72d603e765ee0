// db_session: the settings that our sessions need. They override server, database and role defaults.
#pragma once
#include "common/db/db_conn.h"

// One SELECT that makes the settings: for the session, or pooled: for the transaction. Returns owned.
char *db_session_settings_sql(const struct db_conn_options *options, bool pooled);
