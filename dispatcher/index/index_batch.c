// The happy path: one statement reads the rows and one request writes the documents. For rowbell.search the statement
// does both. The failure modes: the statement reports single rows or tables that it cannot read; the target rejects
// single documents; the target or the database is unavailable, and all jobs are retried.
#include "dispatcher/index/index_batch.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "common/rules/sqlstates.h"
#include "dispatcher/index/index_outcome.h"
#include "dispatcher/index/index_walk.h"
#include "dispatcher/index/index_write.h"
#include "dispatcher/sql.h"
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

// Of index_read.sql. index_write.sql has the first three, and returns only failures.
enum : int {
    COLUMN_SEQ,
    COLUMN_STATE,
    COLUMN_PROBLEM,
    COLUMN_TABLE,
    COLUMN_KEY,
    COLUMN_SCOPE,
    COLUMN_BODY,
    COLUMN_VERSION
};

struct batch {
    struct index_queue *queue;
    struct index_target *target;
    struct index_item *items; // not finished, and not attached to a document
    struct index_document *documents;
    size_t document_count;
    uint64_t started_ms;
    struct index_reading reading;
};

static void finish(struct batch *batch, struct index_item **items, struct attempt_outcome outcome) {
    outcome.total_ms = (double)(clock_ms() - batch->started_ms);
    index_queue_finish_all(batch->queue, items, &outcome);
}

static void batch_end(struct batch *batch) {
    if (batch->target->engine->serial) {
        batch->queue->write_locked = false;
    }
    batch->queue->uses--;
    index_documents_free(batch->documents, batch->document_count);
    index_target_unref(batch->target);
    free(batch);
}

static void on_written(void *arg, struct attempt_outcome overall) {
    static const struct {
        enum verdict verdict;
        enum attempt_class class;
    } ends[] = {
        [DOCUMENT_WRITTEN] = {VERDICT_DELIVERED, CLASS_DELIVERED},
        [DOCUMENT_RETRY] = {VERDICT_RETRY, CLASS_HTTP_5XX},
        [DOCUMENT_REJECTED] = {VERDICT_REJECTED, CLASS_REJECTED},
    };
    struct batch *batch = arg;
    index_queue_back_off(batch->queue, &overall);
    index_walk_note_batch(batch->queue, batch->documents, batch->document_count);
    for (size_t i = 0; i < batch->document_count; i++) {
        struct index_document *document = &batch->documents[i];
        struct attempt_outcome outcome = overall;
        if (document->state != DOCUMENT_RETRY || overall.verdict == VERDICT_DELIVERED) {
            outcome.verdict = ends[document->state].verdict;
            outcome.class = ends[document->state].class;
            outcome.pause_endpoint = outcome.unsent = false;
        }
        outcome.error = document->problem;
        finish(batch, &document->items, outcome);
    }
    batch_end(batch);
}

// By table, deletions first: an engine may need one request for each such group.
static int compare_documents(const void *left, const void *right) {
    const struct index_document *a = left, *b = right;
    int order = strcmp(a->table, b->table);
    if (order == 0) {
        order = !b->body - !a->body;
    }
    return order != 0 ? order : strcmp(a->key, b->key);
}

// Several events of one row become one document. It takes their highest version.
static void merge_documents(struct batch *batch) {
    qsort(batch->documents, batch->document_count, sizeof *batch->documents, compare_documents);
    size_t count = 1;
    for (size_t i = 1; i < batch->document_count; i++) {
        struct index_document *kept = &batch->documents[count - 1], *document = &batch->documents[i];
        if (compare_documents(kept, document) != 0) {
            batch->documents[count++] = *document;
        } else {
            kept->version = document->version > kept->version ? document->version : kept->version;
            DL_CONCAT(kept->items, document->items);
            index_document_clear(document);
        }
    }
    batch->document_count = count;
}

static struct attempt_outcome outcome_of_problem(struct index_queue *queue, const char *state, const char *problem) {
    if (strcmp(state, "done") == 0) {
        return index_outcome_delivered();
    }
    bool busy = strcmp(state, SQLSTATE_TABLE_BUSY) == 0;
    if (busy || strcmp(state, "later") == 0) { // later: the statement reached its byte limit, or the end of its turn
        return (struct attempt_outcome){.verdict = VERDICT_RETRY,
                                        .class = CLASS_LOST,
                                        .unsent = true,
                                        .after_ms = busy ? index_queue_note_busy(queue, problem) : 0};
    }
    // The SQL functions isolate bad rows and report permanent problems as 55000. Other problems can be repaired or
    // go away: a missing privilege or column, a lock timeout.
    return strcmp(state, "55000") == 0 ? index_outcome_rejected(problem) : index_outcome_retry(CLASS_REJECTED, problem);
}

static void take_row(struct batch *batch, const PGresult *rows, int row) {
    int64_t seq = db_int64(rows, row, COLUMN_SEQ);
    struct index_item *item, *taken = nullptr;
    DL_SEARCH_SCALAR(batch->items, item, delivery->event_seq, seq);
    if (!item) {
        return;
    }
    DL_DELETE(batch->items, item);
    DL_APPEND(taken, item);
    const char *state = db_text(rows, row, COLUMN_STATE);
    if (state) {
        finish(batch, &taken, outcome_of_problem(batch->queue, state, PQgetvalue(rows, row, COLUMN_PROBLEM)));
        return;
    }
    batch->documents[batch->document_count++] =
        (struct index_document){.table = memory_copy_text(db_text(rows, row, COLUMN_TABLE)),
                                .key = memory_copy_text(db_text(rows, row, COLUMN_KEY)),
                                .scope = memory_copy_text(db_text(rows, row, COLUMN_SCOPE)),
                                .body = memory_copy_text(db_text(rows, row, COLUMN_BODY)),
                                .version = db_int64(rows, row, COLUMN_VERSION),
                                .items = taken};
}

static void on_read(void *arg, const struct db_reply *reply, const struct error *error) {
    struct batch *batch = arg;
    batch->queue->batch_is_reading = false;
    batch->queue->io->queues_changed = true;
    if (error) {
        struct attempt_outcome outcome = index_outcome_of_error(error);
        index_queue_back_off(batch->queue, &outcome);
        finish(batch, &batch->items, outcome);
        batch_end(batch);
        return;
    }
    const PGresult *rows = reply->results[0];
    batch->documents = memory_array((size_t)PQntuples(rows) + 1, sizeof *batch->documents);
    for (int row = 0; row < PQntuples(rows); row++) {
        take_row(batch, rows, row);
    }
    finish(batch, &batch->items,
           batch->target->engine->in_database ? index_outcome_delivered()
                                              : index_outcome_rejected("the event is no longer in rowbell.events"));
    if (batch->document_count == 0) {
        batch_end(batch);
        return;
    }
    merge_documents(batch);
    index_write_start(batch->queue->io, batch->target, batch->documents, batch->document_count, batch->reading,
                      on_written, batch);
}

void index_batch_start(struct index_queue *queue, struct index_item *items) {
    struct batch *batch = memory_alloc(sizeof *batch);
    *batch = (struct batch){.queue = queue,
                            .target = index_target_ref(items->delivery->subscription->sink_state),
                            .items = items,
                            .started_ms = clock_ms(),
                            .reading = index_io_begin_reading(queue->io)};
    queue->uses++;
    queue->batch_is_reading = true;
    struct buffer seqs = {0};
    db_array_begin(&seqs);
    for (const struct index_item *item = items; item; item = item->next) {
        db_array_int(&seqs, item->delivery->event_seq);
    }
    index_turns_query(&queue->io->turns, items->delivery->subscription->owner, batch->target->builds_objects,
                      batch->target->builds_objects        ? &sql_index_build_objects
                      : batch->target->engine->in_database ? &sql_index_write
                                                           : &sql_index_read,
                      DB_VALUES(DB_INT(queue->subscription_id), db_array_end(&seqs)), on_read, batch);
    buffer_free(&seqs);
}
