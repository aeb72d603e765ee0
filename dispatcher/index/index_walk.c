// The happy path: each step reads the walk's phase from the database, handles STEP_ROWS rows or documents, and saves
// its progress. The failure modes: a table is locked, and the step is repeated; a step fails, and the job's retry
// continues from the last save; a document is rejected, which is reported at the end, after all others are written.
#include "dispatcher/index/index_walk.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/plain_text.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "common/rules/sqlstates.h"
#include "dispatcher/index/index_mapping.h"
#include "dispatcher/index/index_outcome.h"
#include "dispatcher/index/index_write.h"
#include "dispatcher/sql.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

constexpr int STEP_ROWS = 500;
constexpr int WAITING_MS = 100;

enum phase { PHASE_WAITING, PHASE_ROWS, PHASE_SWEEP, PHASE_DONE };
static const char *const phase_names[] = {"waiting", "rows", "sweep", "done"}; // index_walks.phase

struct index_walk {
    struct index_queue *queue;
    struct index_io *io;
    struct index_target *target;
    struct index_item *item;
    const char *table; // view into the item
    uint64_t started_ms;
    enum phase phase;
    int64_t version;       // of its documents: index_walks.mark
    bool versions_unknown; // the engine may hold higher ones, from another history
    // A sweep by list has seen the documents before list_offset. Up to list_shift unseen ones have moved there since.
    int64_t list_offset, list_shift;
    int64_t refused; // rows that got no document so far
    char first_refused[300];
    // The current step.
    struct index_wait wait;
    enum { WRITE_LOCK_NONE, WRITE_LOCK_WANTED, WRITE_LOCK_HELD } write_lock;
    void (*on_result)(struct index_walk *walk, const PGresult *result); // of the statement in flight
    void (*on_answer)(struct index_walk *walk, const char *answer);     // of the request in flight
    struct index_reading reading;                                       // of the last statement
    int list_limit;
    size_t listed;
    bool more; // the phase needs another step
    struct index_document *documents;
    size_t document_count;
    struct buffer refused_rows;
};

static void step_begin(void *arg);

// ---- The end of a step, and of the walk

static void step_clear(struct index_walk *walk) {
    index_documents_free(walk->documents, walk->document_count);
    walk->documents = nullptr;
    walk->document_count = 0;
    db_array_begin(&walk->refused_rows);
    if (walk->write_lock == WRITE_LOCK_HELD) {
        walk->write_lock = WRITE_LOCK_NONE;
        walk->queue->write_locked = false;
        walk->io->queues_changed = true;
    }
}

static void walk_finish(struct index_walk *walk, struct attempt_outcome outcome) {
    outcome.total_ms = (double)(clock_ms() - walk->started_ms);
    walk->queue->walk = nullptr;
    index_queue_finish(walk->queue, walk->item, &outcome);
    step_clear(walk);
    buffer_free(&walk->refused_rows);
    index_target_unref(walk->target);
    free(walk);
}

static void walk_end(struct index_walk *walk, struct attempt_outcome outcome) {
    index_queue_back_off(walk->queue, &outcome);
    walk_finish(walk, outcome);
}

// For a fault of this index alone: the job is retried, and other tables are not paused.
static void walk_wait(struct index_walk *walk, const char *fault) {
    walk_finish(walk, index_outcome_retry(CLASS_HTTP_5XX, fault));
}

static void step_next(struct index_walk *walk, uint64_t pause_ms) {
    step_clear(walk);
    index_io_wait(walk->io, &walk->wait, pause_ms, step_begin, walk);
}

static void step_end(struct index_walk *walk) {
    if (walk->phase != PHASE_DONE) {
        step_next(walk, walk->phase == PHASE_WAITING ? WAITING_MS : 0);
        return;
    }
    log_info("index_walk_done", LOG_TEXT("subscription", walk->item->delivery->subscription->name),
             LOG_TEXT("table", walk->table), LOG_INT("refused", walk->refused));
    char error[500];
    snprintf(error, sizeof error, "%" PRId64 " documents were refused, the others are indexed; the first: %s",
             walk->refused, walk->first_refused);
    walk_end(walk, walk->refused > 0 ? index_outcome_rejected(error) : index_outcome_delivered());
}

// ---- Statements and requests. A failure ends the walk, so their continuations see only successes.

static void on_reply(void *arg, const struct db_reply *reply, const struct error *error) {
    struct index_walk *walk = arg;
    if (error && strcmp(error->sqlstate, SQLSTATE_TABLE_BUSY) == 0) {
        step_next(walk, index_queue_note_busy(walk->queue, error->text));
    } else if (error) {
        walk_end(walk, index_outcome_of_error(error));
    } else {
        walk->on_result(walk, reply->results[reply->count - 1]);
    }
}

static void query(struct index_walk *walk, const struct db_statement *statement, int value_count,
                  const char *const *values, void (*on_result)(struct index_walk *walk, const PGresult *result)) {
    walk->on_result = on_result;
    walk->reading = index_io_begin_reading(walk->io);
    struct db_batch *batch = index_turns_long_batch(&walk->io->turns);
    db_batch_add(batch, statement, value_count, values);
    db_batch_send(batch, INDEX_DEADLINE_MS, on_reply, walk);
}

// The same for a statement that reads documents.
static void query_in_turn(struct index_walk *walk, const struct db_statement *statement, int value_count,
                          const char *const *values,
                          void (*on_result)(struct index_walk *walk, const PGresult *result)) {
    walk->on_result = on_result;
    walk->reading = index_io_begin_reading(walk->io);
    index_turns_query(&walk->io->turns, walk->item->delivery->subscription->owner, false, statement, value_count,
                      values, on_reply, walk);
}

static void on_saved(struct index_walk *walk, const PGresult *result) {
    step_end(walk);
}

static void save(struct index_walk *walk, enum phase phase, const char *after_key, size_t rows) {
    walk->phase = phase;
    query(walk, &sql_index_walk_save,
          DB_VALUES(DB_INT(walk->queue->subscription_id), walk->table, DB_INT(walk->version), phase_names[phase],
                    after_key, DB_INT(rows), db_array_end(&walk->refused_rows)),
          on_saved);
}

static void on_response(void *arg, const struct http_outcome *http) {
    struct index_walk *walk = arg;
    struct index_answer_texts texts;
    struct attempt_outcome outcome = index_outcome_of_answer(http, walk->io->clock, &texts);
    int status = http->failure == HTTP_OK ? http->status : 0;
    if (walk->versions_unknown && (status == 403 || status == 404)) { // the sweep will say what is forbidden
        walk->versions_unknown = false;
        step_end(walk);
    } else if (status == 404) { // no index, so nothing to sweep
        save(walk, PHASE_DONE, nullptr, 0);
    } else if (outcome.verdict == VERDICT_DELIVERED) {
        walk->on_answer(walk, http->answer);
    } else if (status == 400 || status == 403) {
        walk_finish(walk, outcome); // as in walk_wait
    } else {
        walk_end(walk, outcome);
    }
}

static void request_send(struct index_walk *walk, struct index_request *request,
                         void (*on_answer)(struct index_walk *walk, const char *answer)) {
    walk->on_answer = on_answer;
    if (!index_io_send(walk->io, walk->target, request, on_response, walk)) {
        walk_end(walk, index_outcome_retry(CLASS_LOST, "the process is closing"));
    }
}

// ---- Documents

static void add_document(struct index_walk *walk, const char *key, const char *scope, const char *body) {
    walk->documents[walk->document_count++] = (struct index_document){.table = memory_copy_text(walk->table),
                                                                      .key = memory_copy_text(key),
                                                                      .scope = memory_copy_text(scope),
                                                                      .body = memory_copy_text(body),
                                                                      .version = walk->version};
}

static void note_refused(struct index_walk *walk, const char *key, const char *problem) {
    char row[sizeof walk->first_refused];
    snprintf(row, sizeof row, "%.80s: %.200s", key, problem);
    plain_text_make(row, strlen(row)); // it may be cut within a character
    db_array_text(&walk->refused_rows, row);
    if (walk->refused++ == 0) {
        snprintf(walk->first_refused, sizeof walk->first_refused, "%s", row);
    }
}

static void on_written(void *arg, struct attempt_outcome overall) {
    struct index_walk *walk = arg;
    size_t count = 0; // of the first documents, which need no retry
    for (; count < walk->document_count && walk->documents[count].state != DOCUMENT_RETRY; count++) {
        const struct index_document *document = &walk->documents[count];
        if (document->read_problem || document->state == DOCUMENT_REJECTED) {
            note_refused(walk, document->key, document->read_problem ? document->read_problem : document->problem);
        }
    }
    bool whole = overall.verdict == VERDICT_DELIVERED && count == walk->document_count;
    // After a timeout the written part is saved, because a slow target might never finish a whole step in time.
    if (walk->phase == PHASE_ROWS && count > 0 && (overall.class == CLASS_TIMEOUT || (whole && walk->more))) {
        save(walk, PHASE_ROWS, walk->documents[count - 1].key, count);
    } else if (overall.verdict != VERDICT_DELIVERED) {
        walk_end(walk, overall);
    } else if (count < walk->document_count) {
        walk_wait(walk, walk->documents[count].problem);
    } else if (walk->phase == PHASE_ROWS) {
        save(walk, PHASE_SWEEP, nullptr, count);
    } else if (walk->more) {
        walk->list_offset -= (int64_t)count; // later documents have moved up
        step_end(walk);
    } else {
        save(walk, PHASE_DONE, nullptr, 0);
    }
}

static void on_rows(struct index_walk *walk, const PGresult *rows) {
    enum : int { KEY, SCOPE, BODY, PROBLEM, POSTPONED };
    int row = 0, count = PQntuples(rows);
    walk->documents = memory_array((size_t)count + 1, sizeof *walk->documents);
    for (; row < count && !db_bool(rows, row, POSTPONED); row++) {
        add_document(walk, db_text(rows, row, KEY), db_text(rows, row, SCOPE), db_text(rows, row, BODY));
        // A row with a problem has no body, so its old document is deleted.
        walk->documents[row].read_problem = memory_copy_text(db_text(rows, row, PROBLEM));
    }
    walk->more = row < count || count >= STEP_ROWS;
    index_write_start(walk->io, walk->target, walk->documents, walk->document_count, walk->reading, on_written, walk);
}

// ---- The sweep by query: the engine deletes documents with an older version

static void on_swept(struct index_walk *walk, const char *answer) {
    if (!walk->target->engine->judge_sweep(answer, &walk->more)) {
        walk_end(walk, index_outcome_retry(CLASS_HTTP_5XX, "the target could not remove old documents"));
    } else if (walk->more) {
        step_end(walk);
    } else {
        save(walk, PHASE_DONE, nullptr, 0);
    }
}

static void on_refreshed(struct index_walk *walk, const char *answer) {
    struct index_request request = {0};
    walk->target->engine->build_sweep(walk->target, walk->table, walk->version, &request);
    request_send(walk, &request, on_swept);
}

// ---- The sweep by list: the engine lists its keys, and we delete those without a row

static void on_keys_read(struct index_walk *walk, const PGresult *rows) {
    enum : int { KEY, EXISTS };
    walk->list_offset += (int64_t)walk->listed;
    walk->documents = memory_array((size_t)PQntuples(rows) + 1, sizeof *walk->documents);
    for (int row = 0; row < PQntuples(rows); row++) {
        if (!db_bool(rows, row, EXISTS)) {
            add_document(walk, db_text(rows, row, KEY), nullptr, nullptr);
        }
    }
    index_write_start(walk->io, walk->target, walk->documents, walk->document_count, walk->reading, on_written, walk);
}

static void on_listed(struct index_walk *walk, const char *answer) {
    struct buffer keys = {0};
    db_array_begin(&keys);
    if (walk->target->engine->judge_list(answer, &keys, &walk->listed)) {
        walk->more = walk->listed >= (size_t)walk->list_limit;
        query(walk, &sql_index_read_keys,
              DB_VALUES(DB_INT(walk->queue->subscription_id), walk->table, db_array_end(&keys)), on_keys_read);
    } else {
        walk_end(walk, index_outcome_retry(CLASS_HTTP_5XX, "the target's answer is not a list of documents"));
    }
    buffer_free(&keys);
}

// The page is longer by what it repeats, so that deletions cannot keep the sweep from its end.
static void list_next(struct index_walk *walk) {
    int64_t back = walk->list_shift < walk->list_offset ? walk->list_shift : walk->list_offset;
    walk->list_offset -= back;
    walk->list_shift = 0;
    walk->list_limit = STEP_ROWS + (int)back;
    struct index_request request = {0};
    walk->target->engine->build_list(walk->target, walk->table, walk->list_offset, walk->list_limit, &request);
    request_send(walk, &request, on_listed);
}

void index_walk_note_batch(struct index_queue *queue, const struct index_document *documents, size_t count) {
    struct index_walk *walk = queue->walk;
    for (size_t i = 0; walk && i < count; i++) {
        if (documents[i].body || strcmp(documents[i].table, walk->table) != 0) {
            continue;
        }
        if (documents[i].state == DOCUMENT_RETRY) { // the engine may still delete it, at any time
            walk->list_offset = 0;
        }
        walk->list_shift++;
    }
}

// ---- Before a rebuild takes its mark, the event sequence must be above every version in the index

static void on_outrun(struct index_walk *walk, const PGresult *result) {
    if (db_bool(result, 0, 0)) {
        index_queue_log_outrun(walk->queue);
    }
    walk->versions_unknown = false;
    step_begin(walk);
}

static void on_highest(struct index_walk *walk, const char *answer) {
    int64_t version;
    if (walk->target->engine->judge_highest(answer, &version)) {
        query(walk, &sql_index_outrun, DB_VALUES(DB_INT(walk->queue->subscription_id), DB_INT(version)), on_outrun);
    } else {
        walk_end(walk, index_outcome_retry(CLASS_HTTP_5XX, "the target's answer is not the result of a search"));
    }
}

static void find_highest(struct index_walk *walk, const char *answer) {
    struct index_request request = {0};
    walk->target->engine->build_highest(walk->target, walk->table, &request);
    request_send(walk, &request, on_highest);
}

// ---- The beginning of a step

static enum phase phase_of(const char *name) {
    enum phase phase = PHASE_DONE;
    while (phase != PHASE_WAITING && strcmp(phase_names[phase], name) != 0) {
        phase--;
    }
    return phase;
}

static void on_opened(struct index_walk *walk, const PGresult *result) {
    enum : int { PHASE, VERSION, AFTER_KEY, REFUSED, FIRST_REFUSED };
    const struct index_engine *engine = walk->target->engine;
    walk->phase = phase_of(PQgetvalue(result, 0, PHASE));
    walk->refused = db_int64(result, 0, REFUSED);
    snprintf(walk->first_refused, sizeof walk->first_refused, "%.299s", PQgetvalue(result, 0, FIRST_REFUSED));
    if (walk->version != db_int64(result, 0, VERSION)) { // the walk has started again
        walk->version = db_int64(result, 0, VERSION);
        walk->list_offset = 0;
    }
    struct index_request request = {0};
    if (engine->in_database || walk->phase == PHASE_WAITING || walk->phase == PHASE_DONE) {
        step_end(walk);
    } else if (walk->phase == PHASE_ROWS) {
        query_in_turn(walk, &sql_index_walk_rows,
                      DB_VALUES(DB_INT(walk->queue->subscription_id), walk->table, db_text(result, 0, AFTER_KEY),
                                DB_INT(STEP_ROWS)),
                      on_rows);
    } else if (engine->build_sweep) {
        engine->build_refresh(walk->target, walk->table, &request);
        request_send(walk, &request, on_refreshed);
    } else {
        list_next(walk);
    }
}

static void on_mapping_checked(void *arg, struct attempt_outcome overall, const char *fault) {
    struct index_walk *walk = arg;
    if (overall.verdict != VERDICT_DELIVERED) {
        walk_end(walk, overall);
    } else if (fault) {
        walk_wait(walk, fault);
    } else {
        step_begin(walk);
    }
}

static void step_begin(void *arg) {
    struct index_walk *walk = arg;
    const struct index_engine *engine = walk->target->engine;
    char *name_fault = engine->in_database ? nullptr : index_target_name_fault(walk->target, walk->table);
    const char *id = DB_INT(walk->queue->subscription_id), *seq = DB_INT(walk->item->delivery->event_seq);
    if (walk->io->state != INDEX_RUNNING) {
        struct attempt_outcome outcome = index_outcome_retry(CLASS_LOST, "the process is stopping");
        outcome.unsent = walk->io->state == INDEX_DRAINING;
        walk_end(walk, outcome);
    } else if (name_fault) {
        walk_wait(walk, name_fault);
    } else if (index_target_mapping_is_due(walk->target, walk->table)) {
        index_mapping_check(walk->io, walk->target, walk->table, on_mapping_checked, walk);
    } else if (walk->versions_unknown) {
        struct index_request request = {0};
        engine->build_refresh(walk->target, walk->table, &request);
        request_send(walk, &request, find_highest);
    } else if (engine->serial && walk->write_lock != WRITE_LOCK_HELD) {
        walk->write_lock = WRITE_LOCK_WANTED;
        walk->io->queues_changed = true;
    } else if (engine->in_database) { // the whole step is one transaction
        query_in_turn(walk, &sql_index_walk_step, DB_VALUES(id, seq, walk->table, DB_INT(STEP_ROWS)), on_opened);
    } else {
        query(walk, &sql_index_walk_open, DB_VALUES(id, seq, walk->table), on_opened);
    }
    free(name_fault);
}

void index_walk_advance(struct index_queue *queue) {
    struct index_walk *walk = queue->walk;
    struct index_item *item = queue->tables;
    if (walk && walk->write_lock == WRITE_LOCK_WANTED && !queue->write_locked) {
        walk->write_lock = WRITE_LOCK_HELD;
        queue->write_locked = queue->walk_wrote_last = true;
        step_begin(walk);
    } else if (!walk && item) {
        DL_DELETE(queue->tables, item);
        walk = queue->walk = memory_alloc(sizeof *walk);
        *walk = (struct index_walk){.queue = queue,
                                    .io = queue->io,
                                    .target = index_target_ref(item->delivery->subscription->sink_state),
                                    .item = item,
                                    .table = item->delivery->subject,
                                    .started_ms = clock_ms()};
        if (strcmp(item->delivery->type, "rowbell.index.rebuild") == 0) { // the index may be new to us
            walk->versions_unknown = walk->target->engine->build_highest != nullptr;
            index_target_forget_mapping(walk->target, walk->table);
        }
        step_next(walk, 0);
    }
}
