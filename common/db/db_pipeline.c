#include "common/db/db_pipeline.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/db/db_error.h"
#include <string.h>

// ---- writing

// Unsent bytes wait until the socket is writable. libpq may read while it writes, and so find the peer gone.
[[nodiscard]] static bool flush(struct db_pipeline *pipeline) {
    int left = PQflush(pipeline->pg);
    if (left < 0 || PQstatus(pipeline->pg) == CONNECTION_BAD) {
        return false;
    }
    struct error error;
    if (!db_socket_want(&pipeline->socket, pipeline->pg, left ? UV_READABLE | UV_WRITABLE : UV_READABLE, &error)) {
        pipeline->on_lost(pipeline->arg, &error);
    }
    return true;
}

static void lose_broken(struct db_pipeline *pipeline) {
    struct error error;
    if (pipeline->fatal_notice.code != ERROR_NONE) {
        error = pipeline->fatal_notice;
    } else {
        db_error_from_conn(pipeline->pg, &error);
    }
    pipeline->on_lost(pipeline->arg, &error);
}

void db_pipeline_write(struct db_pipeline *pipeline, struct db_batch *batch) {
    db_batch_list_append(&pipeline->in_flight, batch);
    bool written = db_batch_write(batch, pipeline->pg, &pipeline->prepared, pipeline->setup->prelude);
    db_batch_free_values(batch);
    if (!written || !flush(pipeline)) {
        lose_broken(pipeline);
    }
}

// ---- reading

static bool result_is_good(const PGresult *result) {
    ExecStatusType status = PQresultStatus(result);
    return status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_EMPTY_QUERY;
}

static void prepare_answered(struct db_pipeline *pipeline, struct db_batch *batch, const PGresult *result) {
    const struct db_statement *statement = batch->prepares[batch->prepares_answered++];
    if (result_is_good(result)) {
        return;
    }
    struct db_prepared *prepared = db_prepared_find(&pipeline->prepared, statement);
    if (batch->prepared_epoch == pipeline->prepared.epoch) {
        prepared->ready = false;
    }
    if (PQresultStatus(result) == PGRES_PIPELINE_ABORTED) {
        return; // an earlier statement failed
    }
    db_error_from_result(result, &prepared->error);
    error_wrap(&prepared->error, "prepare %s", statement->name);
    if (batch->error.code == ERROR_NONE) {
        batch->error = prepared->error;
    }
}

// Handles a permanent error and logs it once. The connection is dropped after the batch if reconnecting may find a
// writable server, or if the process should exit.
static void statement_refused(struct db_pipeline *pipeline, const struct db_statement *statement,
                              const struct error *error) {
    if (strcmp(pipeline->refusal_told.text, error->text) != 0) {
        log_warn("statement_refused", LOG_TEXT("application", pipeline->options->application_name),
                 LOG_TEXT("statement", statement->name), LOG_TEXT("error", error->text),
                 LOG_TEXT("sqlstate", error->sqlstate));
    }
    pipeline->refusal_told = *error;
    bool read_only = pipeline->options->writes && strcmp(error->sqlstate, "25006") == 0;
    if (!read_only && !pipeline->options->strict) {
        return;
    }
    pipeline->refused = *error;
    error_wrap(&pipeline->refused, "%s was refused", statement->name);
    if (read_only) {
        pipeline->refused.code = ERROR_CONNECT; // the next set-up finds the cause
    }
}

// Records the first failure of a batch. Two SQLSTATEs only mean that the server's prepared statements differ from our
// record. For these the SQLSTATE is cleared, so the error counts as a system fault.
static void step_failed(struct db_pipeline *pipeline, struct db_batch *batch, const PGresult *result, int index) {
    struct error *error = &batch->error;
    db_error_from_result(result, error);
    const char *function = PQresultErrorField(result, PG_DIAG_SOURCE_FUNCTION);
    bool stale = strcmp(error->sqlstate, "0A000") == 0 && function && strcmp(function, "RevalidateCachedQuery") == 0;
    bool unknown = strcmp(error->sqlstate, "26000") == 0;
    const struct db_statement *statement = index >= 0 && !batch->internal ? batch->steps[index].statement : nullptr;
    if (statement && db_error_is_lasting(error)) {
        statement_refused(pipeline, statement, error);
    }
    if (!stale && !unknown) {
        return;
    }
    const struct db_prepared *prepared = statement ? db_prepared_find(&pipeline->prepared, statement) : nullptr;
    if (unknown && prepared && prepared->error.code != ERROR_NONE) {
        *error = prepared->error; // an earlier batch in the pipeline failed to prepare it
        return;
    }
    *error->sqlstate = '\0';
    error_wrap(error, "a prepared statement is out of date");
    if (!pipeline->setup->pooled && batch->prepared_epoch == pipeline->prepared.epoch) {
        pipeline->prepared.epoch++; // later batches prepare them again
        for (size_t i = 0; i < pipeline->prepared.count; i++) {
            pipeline->prepared.items[i].ready = false;
        }
        pipeline->on_stale(pipeline->arg);
    }
}

static void lose_out_of_step(struct db_pipeline *pipeline, const char *what) {
    struct error error;
    error_set(&error, ERROR_PROTOCOL, "unexpected answer from the database: %s", what);
    pipeline->on_lost(pipeline->arg, &error);
}

// One result for the batch at the head. Takes the result.
static void result_arrived(struct db_pipeline *pipeline, struct db_batch *batch, PGresult *result) {
    ExecStatusType status = PQresultStatus(result);
    pipeline->answered_ms = clock_ms();
    if (status == PGRES_PIPELINE_SYNC) {
        PQclear(result);
        if (batch->preparing) {
            batch->preparing = false;
            return;
        }
        if (batch->error.code == ERROR_NONE && batch->result_count != batch->step_count) {
            lose_out_of_step(pipeline, "too few results");
            return;
        }
        db_batch_list_take_first(&pipeline->in_flight);
        db_batch_finish(batch);
        if (pipeline->refused.code != ERROR_NONE) {
            pipeline->on_lost(pipeline->arg, &pipeline->refused);
        }
        return;
    }
    if (batch->preparing) {
        if (batch->prepares_answered < batch->prepare_count) {
            prepare_answered(pipeline, batch, result);
        } else {
            lose_out_of_step(pipeline, "too many results");
        }
        PQclear(result);
        return;
    }
    struct error shared;
    if (batch->prelude_awaited && db_setup_guard_failed(result, &shared)) {
        PQclear(result);
        pipeline->on_lost(pipeline->arg, &shared);
        return;
    }
    bool good = result_is_good(result);
    // An error can also come from the batch's prelude, or from its commit.
    int index = batch->prelude_awaited || batch->result_count == batch->step_count ? -1 : batch->result_count;
    if (!good && status != PGRES_FATAL_ERROR && status != PGRES_PIPELINE_ABORTED && status != PGRES_BAD_RESPONSE) {
        PQclear(result);
        lose_out_of_step(pipeline, PQresStatus(status));
        return;
    }
    if (!good && batch->error.code == ERROR_NONE) {
        step_failed(pipeline, batch, result, index);
    }
    if (batch->prelude_awaited) {
        batch->prelude_awaited--;
        PQclear(result);
    } else if (batch->result_count < batch->step_count) {
        batch->results[batch->result_count++] = result;
    } else {
        // After the last result only a FATAL may come; it is in batch->error, and the loss follows.
        PQclear(result);
        if (good) {
            lose_out_of_step(pipeline, "too many results");
        }
    }
}

// A callback may send, reset or close: pipeline->pg is NULL then, or the next connection's, never this one's again.
static void results_read(struct db_pipeline *pipeline) {
    PGconn *pg = pipeline->pg;
    bool ended = false;
    while (pipeline->pg == pg && pipeline->in_flight.first && !PQisBusy(pg)) {
        PGresult *result = PQgetResult(pg);
        if (result) {
            result_arrived(pipeline, pipeline->in_flight.first, result);
        } else if (ended) {
            break; // nothing left to parse; a deadline or a disconnect will end the batch
        }
        ended = !result;
    }
}

static void notifies_read(struct db_pipeline *pipeline) {
    PGconn *pg = pipeline->pg;
    PGnotify *notify;
    while (pipeline->pg == pg && (notify = PQnotifies(pg))) {
        pipeline->on_notify(pipeline->arg, notify);
        PQfreemem(notify);
    }
}

void db_pipeline_read(struct db_pipeline *pipeline) {
    PGconn *pg = pipeline->pg;
    bool alive = PQconsumeInput(pg) && PQstatus(pg) != CONNECTION_BAD && flush(pipeline);
    if (pipeline->pg != pg) {
        return;
    }
    if (!alive) {
        db_socket_forget(&pipeline->socket); // libpq may have closed it
    }
    // Results that arrived before the loss are still valid.
    results_read(pipeline);
    if (pipeline->pg == pg) {
        notifies_read(pipeline);
    }
    if (pipeline->pg == pg && !alive) {
        lose_broken(pipeline);
    }
}

// ---- opening and closing

static void on_socket_ready(void *arg) {
    db_pipeline_read(arg);
}

void db_pipeline_init(struct db_pipeline *pipeline, uv_loop_t *loop) {
    pipeline->socket = (struct db_socket){.loop = loop, .on_ready = on_socket_ready, .arg = pipeline};
}

bool db_pipeline_open(struct db_pipeline *pipeline, PGconn *pg) {
    pipeline->pg = pg;
    pipeline->fatal_notice.code = ERROR_NONE;
    PQsetErrorVerbosity(pg, PQERRORS_TERSE);
    if (PQsetnonblocking(pg, 1) != 0 || !PQenterPipelineMode(pg)) {
        lose_broken(pipeline);
        return false;
    }
    return true;
}

void db_pipeline_close(struct db_pipeline *pipeline, const struct error *error, struct db_batch_list *failed) {
    uint64_t now = clock_ms();
    db_socket_forget(&pipeline->socket);
    PQfinish(pipeline->pg);
    pipeline->pg = nullptr;
    pipeline->prepared.count = 0;
    pipeline->fatal_notice.code = pipeline->refused.code = ERROR_NONE;
    struct db_batch *batch;
    while ((batch = db_batch_list_take_first(&pipeline->in_flight))) {
        if (batch->internal) {
            db_batch_free(batch);
            continue;
        }
        // One that had failed before the loss keeps its own error: nothing of it was committed.
        if (batch->error.code == ERROR_NONE && error->code == ERROR_TIMEOUT && batch->due_ms > now) {
            error_set(&batch->error, ERROR_CONNECT, "the connection was dropped: %s", error->text);
        } else if (batch->error.code == ERROR_NONE) {
            batch->error = *error;
        }
        db_batch_list_append(failed, batch);
    }
}
