// db_statement: statements, their values and their replies, and how a batch is filled. db_conn.h sends the batch.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>
#include <stdint.h>

struct db_conn;
struct db_batch;
struct db_column;

// A statement of a sql/*.sql file. Prepared at its first use on a connection. Static storage.
struct db_statement {
    const char *name; // unique in the process, at most 60 characters
    const char *sql;
};

struct db_reply {
    const PGresult *const *results; // view, valid during the callback: one for each statement of the batch, in order
    int count;
};

// Called exactly once for each batch sent, never from inside db_batch_send. Either error is NULL and every statement
// succeeded, or error says why and reply is NULL (nothing of the batch was committed, unless the connection was lost
// after the Sync was sent: then it may have been; callers must be idempotent).
typedef void db_done(void *arg, const struct db_reply *reply, const struct error *error);

// An integer as a statement's value. It lives to the end of the enclosing block.
#define DB_INT(value) db_format_int((char[24]){0}, (int64_t)(value))
const char *db_format_int(char text[static 24], int64_t value);
// Stands for the two arguments value_count and values: db_batch_add(batch, &sql_x, DB_VALUES(name, DB_INT(seq))).
#define DB_VALUES(...)                                                                                                 \
    (int)(sizeof(const char *[]){__VA_ARGS__} / sizeof(const char *)), ((const char *[]){__VA_ARGS__})

// A batch is begun, filled and sent in one go, without returning to the loop. On a conn that is down the callback
// gets ERROR_CONNECT in a later turn. values are text format, copied; NULL is SQL NULL. A statement is prepared ahead
// of its batch, so it cannot name what an earlier statement of the same batch creates.
struct db_batch *db_batch_begin(struct db_conn *conn);
void db_batch_add(struct db_batch *batch, const struct db_statement *statement, int value_count,
                  const char *const *values);
// The same for a statement whose first parameters are columns. The values follow them.
void db_batch_add_columns(struct db_batch *batch, const struct db_statement *statement, int column_count,
                          const struct db_column *columns, int value_count, const char *const *values);
