#include "dispatcher/index/index_write.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/db/db_row.h"
#include "dispatcher/index/index_mapping.h"
#include "dispatcher/index/index_outcome.h"
#include "dispatcher/index/index_queue.h"
#include "dispatcher/sql.h"
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int TASK_FIRST_MS = 10;
constexpr int TASK_MAX_MS = 500;
constexpr int TASK_DEADLINE_MS = 60000; // leases are renewed meanwhile
constexpr int RANGES_MAX = 64;          // each halving adds two at most

struct range {
    size_t first, count;
};

struct index_write {
    struct index_io *io;
    struct index_target *target;
    struct index_document *documents;
    size_t count;
    size_t prepared;                 // the indexes of this many documents are checked
    struct range ranges[RANGES_MAX]; // a stack of the documents still to send
    size_t range_count;
    struct range sent; // waiting for an answer
    int64_t task;
    uint64_t task_delay_ms, task_until_ms;
    struct index_reading reading;
    struct index_wait wait;
    struct attempt_outcome last_answer;
    struct index_answer_texts texts;
    index_write_done *done;
    void *arg;
};

static void write_next(struct index_write *write);
static void on_task_due(void *arg);

static void write_end(struct index_write *write, struct attempt_outcome overall) {
    for (size_t i = 0; i < write->count; i++) {
        if (write->documents[i].state == DOCUMENT_PENDING) {
            index_document_judge(&write->documents[i], DOCUMENT_RETRY, overall.error);
        } else if (write->documents[i].state == DOCUMENT_RETRY && overall.verdict == VERDICT_DELIVERED) {
            // The remedy may be to delete the index, which the next write must not make with the engine's mapping.
            index_target_forget_mapping(write->target, write->documents[i].table);
        }
    }
    write->done(write->arg, overall);
    free(write);
}

static void write_send(struct index_write *write, struct index_request *request, http_done *done) {
    if (!index_io_send(write->io, write->target, request, done, write)) {
        write_end(write, index_outcome_retry(CLASS_LOST, "the process is closing"));
    }
}

static void push(struct index_write *write, size_t first, size_t count) {
    assert(write->range_count < RANGES_MAX);
    if (count > 0) {
        write->ranges[write->range_count++] = (struct range){first, count};
    }
}

static void split(struct index_write *write, const char *problem) {
    struct range sent = write->sent;
    if (sent.count == 1) {
        index_document_judge(&write->documents[sent.first], DOCUMENT_REJECTED, problem);
    } else {
        push(write, sent.first + sent.count / 2, sent.count - sent.count / 2);
        push(write, sent.first, sent.count / 2);
    }
    write_next(write);
}

static void on_outrun(void *arg, const struct db_reply *reply, const struct error *error) {
    struct index_write *write = arg;
    for (size_t i = write->sent.first; error && i < write->sent.first + write->sent.count; i++) {
        if (write->documents[i].stored_version > 0) {
            index_document_judge(&write->documents[i], DOCUMENT_RETRY, error->text);
        }
    }
    if (!error && db_bool(reply->results[0], 0, 0)) {
        index_queue_log_outrun(write->target->queue);
    }
    write_next(write);
}

// A conflict is a success if a newer write of ours caused it. Otherwise a rebuild is queued, which covers the document.
static void settle_conflicts(struct index_write *write) {
    int64_t highest = 0;
    for (size_t i = write->sent.first; i < write->sent.first + write->sent.count; i++) {
        highest = write->documents[i].stored_version > highest ? write->documents[i].stored_version : highest;
    }
    if (highest == 0) {
        write_next(write);
        return;
    }
    db_query(write->io->conn, &sql_index_outrun,
             DB_VALUES(DB_INT(write->target->queue->subscription_id), DB_INT(highest)), INDEX_DEADLINE_MS, on_outrun,
             write);
}

static void take_answer(struct index_write *write, const struct http_outcome *http, index_judge *judge) {
    write->last_answer = index_outcome_of_answer(http, write->io->clock, &write->texts);
    if (write->last_answer.verdict != VERDICT_DELIVERED) {
        write_end(write, write->last_answer);
        return;
    }
    char *problem = nullptr;
    switch (judge(write->documents + write->sent.first, write->sent.count, http->answer, &write->task, &problem)) {
    case JUDGED_DONE:
        settle_conflicts(write);
        break;
    case JUDGED_TASK:
        index_io_wait(write->io, &write->wait, write->task_delay_ms, on_task_due, write);
        break;
    case JUDGED_SPLIT:
        split(write, problem);
        break;
    case JUDGED_FAILED:
        write_end(write, index_outcome_retry(CLASS_HTTP_5XX, problem));
        break;
    }
    free(problem);
}

static void on_task(void *arg, const struct http_outcome *http) {
    struct index_write *write = arg;
    take_answer(write, http, write->target->engine->judge_task);
}

static void on_task_due(void *arg) {
    struct index_write *write = arg;
    if (clock_ms() >= write->task_until_ms) {
        write_end(write, index_outcome_retry(CLASS_TIMEOUT,
                                             "the target accepted the documents and did not process them in time"));
        return;
    }
    write->task_delay_ms = write->task_delay_ms * 2 < TASK_MAX_MS ? write->task_delay_ms * 2 : TASK_MAX_MS;
    struct index_request request = {0};
    write->target->engine->build_task(write->task, &request);
    write_send(write, &request, on_task);
}

static void on_answer(void *arg, const struct http_outcome *http) {
    struct index_write *write = arg;
    const struct index_engine *engine = write->target->engine;
    if (http->failure == HTTP_OK && http->status == 413) {
        split(write, "the target says 413: the document is too large for it");
    } else if (http->failure == HTTP_OK && http->status == 400 && engine->blames_document &&
               engine->blames_document(http->answer)) {
        char text[400];
        snprintf(text, sizeof text, "the target says 400: %.300s", http->response_head ? http->response_head : "");
        split(write, text);
    } else {
        write->task_delay_ms = TASK_FIRST_MS;
        write->task_until_ms = clock_ms() + TASK_DEADLINE_MS;
        take_answer(write, http, engine->judge);
    }
}

static void write_next(struct index_write *write) {
    const struct index_engine *engine = write->target->engine;
    while (write->range_count > 0) {
        struct range range = write->ranges[--write->range_count];
        size_t pending = 0;
        while (pending < range.count && write->documents[range.first + pending].state == DOCUMENT_PENDING) {
            pending++;
        }
        if (pending == 0) { // its index has a fault
            push(write, range.first + 1, range.count - 1);
            continue;
        }
        // While closing, the connection may be gone, and write_send sends nothing.
        if (write->io->state != INDEX_CLOSING && !index_io_reading_holds(write->io, engine, write->reading)) {
            write_end(write, index_outcome_retry(CLASS_TIMEOUT, "the rows that were read may be outdated: the process "
                                                                "stalled or lost the database, or the target is slow"));
            return;
        }
        struct index_request request = {0};
        size_t taken = engine->build(write->target, write->documents + range.first, pending, &request);
        push(write, range.first + taken, range.count - taken);
        write->sent = (struct range){range.first, taken};
        write_send(write, &request, on_answer);
        return;
    }
    write_end(write, write->last_answer);
}

// ---- Before the first request, the index of each table is checked

// Passes over the documents of the next table. If its index has a fault, they wait.
static void pass_table(struct index_write *write, const char *fault) {
    const char *table = write->documents[write->prepared].table;
    for (; write->prepared < write->count && strcmp(write->documents[write->prepared].table, table) == 0;
         write->prepared++) {
        if (fault) {
            index_document_judge(&write->documents[write->prepared], DOCUMENT_RETRY, fault);
        }
    }
}

static void prepare_next(void *arg);

static void on_mapping_checked(void *arg, struct attempt_outcome overall, const char *fault) {
    struct index_write *write = arg;
    if (overall.verdict != VERDICT_DELIVERED) {
        write_end(write, overall);
        return;
    }
    pass_table(write, fault);
    prepare_next(write);
}

static void prepare_next(void *arg) {
    struct index_write *write = arg;
    while (write->prepared < write->count && write->io->state != INDEX_CLOSING) {
        const char *table = write->documents[write->prepared].table;
        char *fault = index_target_name_fault(write->target, table);
        if (!fault && index_target_mapping_is_due(write->target, table)) {
            index_mapping_check(write->io, write->target, table, on_mapping_checked, write);
            return;
        }
        pass_table(write, fault);
        free(fault);
    }
    write_next(write);
}

void index_write_start(struct index_io *io, struct index_target *target, struct index_document *documents, size_t count,
                       struct index_reading reading, index_write_done *done, void *arg) {
    struct index_write *write = memory_alloc(sizeof *write);
    *write = (struct index_write){.io = io,
                                  .target = target,
                                  .documents = documents,
                                  .count = count,
                                  .reading = reading,
                                  .last_answer = index_outcome_delivered(),
                                  .done = done,
                                  .arg = arg};
    push(write, 0, count);
    index_io_wait(io, &write->wait, 0, prepare_next, write);
}
