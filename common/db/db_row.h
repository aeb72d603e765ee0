// db_row: reads the values of a result in text format. SQL NULL reads as NULL, 0 or false.
#pragma once
#include "common/queue/queue_scan.h"
#include <libpq-fe.h>
#include <stdint.h>
#include <stdlib.h>

// Returns a view into the result.
static inline const char *db_text(const PGresult *result, int row, int column) {
    return PQgetisnull(result, row, column) ? nullptr : PQgetvalue(result, row, column);
}

static inline int64_t db_int64(const PGresult *result, int row, int column) {
    return strtoll(PQgetvalue(result, row, column), nullptr, 10);
}

static inline int db_int(const PGresult *result, int row, int column) {
    return (int)db_int64(result, row, column);
}

static inline double db_double(const PGresult *result, int row, int column) {
    return strtod(PQgetvalue(result, row, column), nullptr);
}

static inline bool db_bool(const PGresult *result, int row, int column) {
    return PQgetvalue(result, row, column)[0] == 't';
}

// Takes two results with the columns of a scan_cost, from the start and the end of one transaction. The third
// column may be missing.
static inline struct scan_cost db_cost(const PGresult *before, const PGresult *after) {
    return (struct scan_cost){db_int64(after, 0, 0) - db_int64(before, 0, 0), db_int64(after, 0, 1),
                              PQnfields(after) > 2 ? db_int64(after, 0, 2) : 0};
}
