// db_setup: decides what a new connection asks the server before it is used, and what the answers mean. It sends
// nothing: db_conn sends each question and brings the answer back.
//
//   LOOK --transaction pooler-----------------------------------------> done
//     |--direct------------------------------> SETTINGS --> LISTEN --> done
//     `--unsure--> WITNESS_PID <--> OWN_PID -----^
#pragma once
#include "common/base/buffer.h"
#include "common/db/db_conn_options.h"
#include "common/db/db_statement.h"

enum { DB_SETUP_MAX_CHANNELS = 16 };

enum db_setup_next {
    DB_SETUP_ASK,         // send the next question on the connection
    DB_SETUP_ASK_WITNESS, // send it on a second connection to the same URL. If that fails, its error is the answer
    DB_SETUP_DONE,
    DB_SETUP_FAILED,
};

struct db_setup {
    // The result, valid after DB_SETUP_DONE.
    bool pooled;        // each transaction may run in another server process: nothing may outlive it
    char *settings_sql; // owned; if pooled, each batch must run it

    const struct db_conn_options *options;
    PGconn *pg;
    enum { SETUP_LOOK, SETUP_WITNESS_PID, SETUP_OWN_PID, SETUP_SETTINGS, SETUP_LISTEN } stage;
    int server_pid; // the process that answered first
    int witness_rounds;
    struct db_statement statements[DB_SETUP_MAX_CHANNELS]; // of the latest question
    struct buffer listens[DB_SETUP_MAX_CHANNELS];
};

// Keeps options and pg. The first question is for the connection itself.
void db_setup_init(struct db_setup *setup, const struct db_conn_options *options, PGconn *pg);
void db_setup_close(struct db_setup *setup); // leaves it zeroed; allowed on a zeroed one
// Adds the next question to the batch, which must be sent before the next call. Returns its deadline in milliseconds.
unsigned db_setup_ask(struct db_setup *setup, struct db_batch *batch);
// Takes the reply or the error. Writes *ret_error only with DB_SETUP_FAILED.
enum db_setup_next db_setup_answer(struct db_setup *setup, const struct db_reply *reply, const struct error *error,
                                   struct error *ret_error);
bool db_setup_needs_witness(const struct db_setup *setup); // now or for a later question
