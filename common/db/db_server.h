// db_server: inspects the server with one statement, before the connection is used.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>
#include <stdint.h>

// Sets a safe search_path and timeouts for the rest of the transaction.
extern const char db_server_settings_sql[];
// One row, for the functions below.
extern const char db_server_sql[];

enum db_need { DB_READS, DB_LISTENS, DB_WRITES };

// The process that ran the statement. Behind a pooler it differs from PQbackendPID.
int db_server_pid(const PGresult *result);
int64_t db_server_primary_started_us(const PGresult *result); // when it started; 0 for a standby
// Fails with ERROR_READ_ONLY, a cause and a remedy. A hot standby allows neither LISTEN nor writes. A read-only login
// allows no writes.
[[nodiscard]] bool db_server_gives(const PGresult *result, enum db_need need, struct error *ret_error);
// True if transactions begin as READ COMMITTED.
bool db_server_reads_committed(const PGresult *result);
