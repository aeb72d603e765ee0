// No statement grows with the tables (docs/internals/decisions/0006).
#pragma once
#include "common/base/buffer.h"
#include "tests/support/fixture.h"

// Starts and migrates a server of the test's own, and connects. Open transactions affect all databases of a server.
PGconn *own_server(void);
PGconn *own_connect(void); // one more connection to it
// What ANALYZE records while the tables are empty, or while their rows are not committed yet.
void make_tables_seem_empty(PGconn *conn);
void use_our_settings(PGconn *conn);
void prepare_statement(PGconn *conn, const char *name, const char *sql);
// Appends a file of the repository.
void read_sql(struct buffer *sql, const char *folder, const char *name);

void statements_tests(Suite *suite);
void functions_tests(Suite *suite);
void history_tests(Suite *suite);
void order_mark_tests(Suite *suite);
void locks_tests(Suite *suite);
void pass_tests(Suite *suite);
void short_way_tests(Suite *suite);
