// db_batch: a batch's statements and expected results. Private to db_conn.
//
// A batch is built, written in one go, and then in flight until its Sync is answered:
//   [a prepare for each statement that is new to the connection, Sync]   [prelude, behind a pooler]   statements, Sync
// The prepares run in a separate transaction, so an error in this or an earlier batch cannot undo them, and their
// errors can be distinguished.
#pragma once
#include "common/base/buffer.h"
#include "common/db/db_statement.h"
#include <stdint.h>

// One statement on one connection. ready: the server will have it prepared before the next batch runs.
struct db_prepared {
    const struct db_statement *statement;
    bool ready;
    struct error error; // why the last prepare failed
};

struct db_prepared_set {
    struct db_prepared *items;
    size_t count;
    unsigned epoch; // raised when the server's prepared statements are dropped
};

struct db_batch_step {
    const struct db_statement *statement; // of an internal batch: dangling once written
    size_t first_value;                   // in places
    int value_count;
};

struct db_batch_place {
    size_t offset;     // into values
    int binary_length; // 0 for text
};

struct db_batch {
    struct db_batch *next;
    struct db_conn *conn;
    db_done *done; // NULL allowed
    void *arg;
    bool internal; // db_conn's own batch: no callback if the connection drops
    // The statements to send; the values are freed once written.
    struct db_batch_step *steps;
    int step_count;
    struct db_batch_place *places;
    size_t value_count;
    struct buffer values;
    // The expected results.
    const struct db_statement **prepares;
    int prepare_count;
    int prepares_answered;
    bool preparing;
    int prelude_awaited; // results
    PGresult **results;  // room for step_count
    int result_count;
    struct error error; // the first one
    unsigned deadline_ms;
    uint64_t due_ms;
    unsigned prepared_epoch; // the set's epoch when the batch was written
};

struct db_batch_list {
    struct db_batch *first;
    struct db_batch *last;
};

// Hands the messages to libpq. prelude: that of db_setup. With one, there is a pooler, and nothing is prepared. False:
// libpq refused, and the connection is unusable.
[[nodiscard]] bool db_batch_write(struct db_batch *batch, PGconn *pg, struct db_prepared_set *prepared,
                                  const char *const *prelude);
void db_batch_finish(struct db_batch *batch); // calls done, frees
void db_batch_free(struct db_batch *batch);
void db_batch_free_values(struct db_batch *batch);

void db_batch_list_append(struct db_batch_list *list, struct db_batch *batch);
struct db_batch *db_batch_list_take_first(struct db_batch_list *list); // NULL when empty

struct db_prepared *db_prepared_find(struct db_prepared_set *set, const struct db_statement *statement); // or NULL
