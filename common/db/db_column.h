// db_column: an array parameter in PostgreSQL's binary format (array_recv), for statements that run with hundreds of
// rows. The server reads it with a third of the instructions of an array literal (db_array.h).
#pragma once
#include "common/base/buffer.h"
#include <stdint.h>

// The OIDs of the element types. The statement must cast its parameter to an array of exactly that type.
enum db_type { DB_BIGINT = 20, DB_SMALLINT = 21, DB_INTEGER = 23, DB_TEXT = 25, DB_REAL = 700 };

// Zeroed memory is a valid start. Free it with buffer_free.
struct db_column {
    struct buffer buffer; // a complete array after each call
    enum db_type type;
    uint32_t count;
};

void db_column_begin(struct db_column *column, enum db_type type); // empties it
void db_column_int(struct db_column *column, int64_t value);       // the value must fit the type
void db_column_real(struct db_column *column, double value);       // below zero: NULL, as in a sink's timings
void db_column_text(struct db_column *column, const char *text);   // NULL pointer: NULL
void db_column_null(struct db_column *column);
