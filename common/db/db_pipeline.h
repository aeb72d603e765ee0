// db_pipeline: the batches in flight on one session. It writes them, and maps libpq's results to them in order. Private
// to db_conn, which has the deadlines and decides when to connect.
#pragma once
#include "common/db/db_batch.h"
#include "common/db/db_conn_options.h"
#include "common/db/db_setup.h"
#include "common/db/db_socket.h"

struct db_pipeline {
    // The owner sets these, and then calls db_pipeline_init.
    const struct db_conn_options *options;
    const struct db_setup *setup;
    void *arg;
    void (*on_lost)(void *arg, const struct error *why); // must copy why, and then close the pipeline
    void (*on_stale)(void *arg);                         // the server must drop its prepared statements
    void (*on_notify)(void *arg, const PGnotify *notify);

    PGconn *pg; // NULL while closed
    struct db_socket socket;
    struct db_batch_list in_flight;
    struct db_prepared_set prepared;
    uint64_t answered_ms;
    struct error refused;      // a statement error that makes the connection unusable, or ERROR_NONE
    struct error refusal_told; // the last one that was logged
    struct error fatal_notice; // a FATAL message that came between batches: the reason for the loss that follows
};

void db_pipeline_init(struct db_pipeline *pipeline, uv_loop_t *loop);
[[nodiscard]] bool db_pipeline_open(struct db_pipeline *pipeline, PGconn *pg); // takes pg; false after on_lost
void db_pipeline_write(struct db_pipeline *pipeline, struct db_batch *batch);
// Finishes the batches whose answers have come. It also runs by itself when the socket is ready.
void db_pipeline_read(struct db_pipeline *pipeline);
// Runs no callback: the batches in flight move to `failed`, with their errors.
void db_pipeline_close(struct db_pipeline *pipeline, const struct error *error, struct db_batch_list *failed);
