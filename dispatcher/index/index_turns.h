// index_turns: shares the time of the indexes' session equally between the owners of the subscriptions.
//
// One statement that reads documents runs at a time. The next is the oldest of the owner that has had the least time.
// An owner saves no time while it has no work. The database ends each turn (schema/documents/index_turn.sql).
#pragma once
#include "common/db/db_conn.h"

// The session's statement_timeout, so builders need no statement to set it. Unlike the deadline, SQL can handle it.
constexpr int INDEX_BUILD_MS = 5000;

// Zeroed memory with a conn and a deadline is a valid start.
struct index_turns {
    struct db_conn *conn; // borrows
    unsigned deadline_ms; // of a statement, from the start of its turn
    bool shared;          // there are several indexes, so turns are short
    bool stopped;
    struct index_owner *owners;
    struct index_turn *waiting, *running;
    uint64_t level_ms; // the time that the owner of the latest turn had had before it
};

// Runs the statement like db_query, in a turn of this owner. The turn's length is added as the last parameter.
// builds: it is a builder's, so it keeps the session's timeout.
void index_turns_query(struct index_turns *turns, const char *owner, bool builds, const struct db_statement *statement,
                       int value_count, const char *const *values, db_done *done, void *arg);
// Begins a batch whose next statement may run until the deadline. The reply has one result before that statement's.
struct db_batch *index_turns_long_batch(const struct index_turns *turns);
// Passes all statements to the conn, which is about to close and will cancel them.
void index_turns_stop(struct index_turns *turns);
// Call it after the conn has closed.
void index_turns_free(struct index_turns *turns);
