// lock_queue: checks that a session which waits for a table lock blocks other sessions only briefly.
#pragma once
#include "tests/support/fixture.h"
#include <stdio.h>

// Runs sql, which queues behind a waiting lock request and must succeed within the lock_timeout of session. A stalled
// machine can exceed that timeout, so sql is repeated, but only behind a new request. It never waits out a long request
// in pieces: if the requests last too long, every try fails.
static inline void sql_run_behind_lock(PGconn *session, const char *sql) {
    for (int i = 0; i < 10; i++) {
        PGresult *result = PQexec(session, sql);
        if (PQresultStatus(result) != PGRES_FATAL_ERROR) {
            PQclear(result);
            return;
        }
        ck_assert_pstr_eq(PQresultErrorField(result, PG_DIAG_SQLSTATE), "55P03");
        PQclear(result);
        char new_request[300];
        snprintf(new_request, sizeof new_request,
                 "select count(*) from pg_locks l join pg_database d on d.oid = l.database "
                 "where d.datname = current_database() and l.waitstart > '%s'",
                 sql_text(session, "select now()"));
        sql_wait(session, HANG_MS, new_request);
    }
    ck_abort_msg("lock timeout in every try: %s", sql);
}
