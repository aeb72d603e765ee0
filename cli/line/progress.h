// progress: one line on the terminal that says how far a long command is. Each text replaces the last one.
#pragma once
#include <libpq-fe.h>

// Without this call, or if stderr is no terminal, the other functions write nothing.
void progress_enable(void);
[[gnu::format(printf, 1, 2)]]
void progress_show(const char *format, ...);
void progress_clear(void); // call it before printing anything else
// Returns when PQgetResult will not block. After a second, the line says how long the database has been working.
void progress_await(PGconn *conn);
