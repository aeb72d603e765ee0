// sqlstates: the errors of Rowbell's SQL functions on which the programs act.
#pragma once

// A table of the application is locked. It is no failure: the reader tries again later (schema/rows/table_open.sql).
#define SQLSTATE_TABLE_BUSY "55006"
// The database is marked for another environment than that of the process (schema/jobs/environment.sql).
#define SQLSTATE_NOT_ADMITTED "55R01"
