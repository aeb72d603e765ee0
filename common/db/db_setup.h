// db_setup: decides what a new connection asks the server before it is used, and what the answers mean. It sends
// nothing: db_conn sends each question and brings the answer back.
//
//   LOOK --a pooler, and no session is needed--------------> done
//     |--PostgreSQL itself--------------------> SESSION --> done
//     `--a pooler--> witnesses see no sharing ----^
#pragma once
#include "common/base/buffer.h"
#include "common/db/db_conn_options.h"
#include "common/db/db_statement.h"

constexpr int DB_SETUP_MAX_CHANNELS = 16;

enum db_setup_next {
    DB_SETUP_ASK,          // send the next question on the connection
    DB_SETUP_OPEN_WITNESS, // open a new connection to the same place, and call db_setup_witnessed
    DB_SETUP_DONE,
    DB_SETUP_FAILED,
};

struct db_setup {
    // The result, valid after the first answer.
    bool pooled;                // other clients may share the server process: no setting may outlive its transaction
    const char *prelude[4];     // what each batch must run first, NULL-terminated; empty unless pooled
    int server_pid;             // the process that answered first
    int64_t primary_started_us; // tells one primary from another; 0 for a standby

    const struct db_conn_options *options;
    PGconn *pg;
    const char *addresses;
    enum { SETUP_LOOK, SETUP_SESSION } stage;
    int witnesses;                                             // that have answered
    char *settings_sql;                                        // owned
    char guard_sql[120];                                       // fails in any other process than server_pid
    struct db_statement statements[1 + DB_SETUP_MAX_CHANNELS]; // of the latest question
    struct db_statement admission;
    struct buffer listens[DB_SETUP_MAX_CHANNELS];
};

// Keeps its arguments. The first question is for the connection itself.
void db_setup_init(struct db_setup *setup, const struct db_conn_options *options, PGconn *pg, const char *addresses);
const char *db_setup_version_sql(const struct db_setup *setup); // for schema_version_check, as this login may ask
void db_setup_close(struct db_setup *setup);                    // leaves it zeroed; allowed on a zeroed one
// Adds the next question to the batch, which must be sent before the next call.
void db_setup_ask(struct db_setup *setup, struct db_batch *batch);
// Takes the reply or the error. Writes *ret_error only with DB_SETUP_FAILED.
[[nodiscard]] enum db_setup_next db_setup_answer(struct db_setup *setup, const struct db_reply *reply,
                                                 const struct error *error, struct error *ret_error);
// The same for the process that served a witness. pid is 0 if the witness got no answer.
[[nodiscard]] enum db_setup_next db_setup_witnessed(struct db_setup *setup, int pid, struct error *ret_error);
// Takes a result of the prelude. True, with ERROR_USAGE, if a pooler has given the batch another session than ours.
[[nodiscard]] bool db_setup_guard_failed(const PGresult *result, struct error *ret_error);
