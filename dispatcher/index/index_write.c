#include "dispatcher/index/index_write.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "dispatcher/index/index_outcome.h"
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    TASK_FIRST_MS = 10,
    TASK_MAX_MS = 500,
    TASK_DEADLINE_MS = 60000, // leases are renewed meanwhile
    RANGES_MAX = 64,          // each halving adds two at most
};

struct range {
    size_t first, count;
};

struct index_write {
    struct index_io *io;
    const struct index_target *target;
    struct index_document *documents;
    size_t count;
    struct range ranges[RANGES_MAX]; // a stack of the documents still to send
    size_t range_count;
    struct range sent; // waiting for an answer
    int64_t task;
    uint64_t task_delay_ms, task_until_ms;
    int64_t ownership_epoch;
    struct index_wait wait;
    struct attempt_outcome last_answer;
    struct index_answer_texts texts;
    index_write_done *done;
    void *arg;
};

static void write_next(void *arg);
static void on_task_due(void *arg);

static void write_end(struct index_write *write, struct attempt_outcome overall) {
    for (size_t i = 0; i < write->count; i++) {
        if (write->documents[i].state == DOCUMENT_PENDING) {
            index_document_judge(&write->documents[i], DOCUMENT_RETRY, overall.error);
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

static void take_answer(struct index_write *write, const struct http_outcome *http, index_judge *judge) {
    write->last_answer = index_outcome_of_answer(http, write->io->clock, &write->texts);
    if (write->last_answer.verdict != VERDICT_DELIVERED) {
        write_end(write, write->last_answer);
        return;
    }
    char *problem = NULL;
    switch (judge(write->documents + write->sent.first, write->sent.count, http->answer, &write->task, &problem)) {
    case JUDGED_DONE:
        write_next(write);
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
    if (http->failure == HTTP_OK && http->status == 413) {
        split(write, "the target says 413: the document is too large for it");
    } else if (http->failure == HTTP_OK && http->status == 400) {
        char text[400];
        snprintf(text, sizeof text, "the target says 400: %.300s", http->response_head ? http->response_head : "");
        split(write, text);
    } else {
        write->task_delay_ms = TASK_FIRST_MS;
        write->task_until_ms = clock_ms() + TASK_DEADLINE_MS;
        take_answer(write, http, write->target->engine->judge);
    }
}

static void write_next(void *arg) {
    struct index_write *write = arg;
    const struct index_engine *engine = write->target->engine;
    while (write->range_count > 0) {
        struct range range = write->ranges[--write->range_count];
        size_t pending = 0;
        while (pending < range.count && write->documents[range.first + pending].state == DOCUMENT_PENDING) {
            pending++;
        }
        if (pending == 0) { // skip a document that reject_invalid_names has rejected
            push(write, range.first + 1, range.count - 1);
            continue;
        }
        // While closing, the connection may be gone, and write_send sends nothing.
        if (engine->serial && write->io->state != INDEX_CLOSING &&
            !index_io_epoch_holds(write->io, write->ownership_epoch)) {
            write_end(write, index_outcome_retry(
                                 CLASS_TIMEOUT,
                                 "the process stalled or lost the database, so the rows it read may be outdated"));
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

static void reject_invalid_names(struct index_write *write) {
    struct buffer name = {0};
    for (size_t i = 0; i < write->count; i++) {
        buffer_clear(&name);
        index_target_name(write->target, write->documents[i].table, &name);
        const char *fault = write->target->engine->name_fault(name.bytes);
        if (fault) {
            char problem[500];
            snprintf(problem, sizeof problem,
                     "%.200s is not a valid index name (%s): publish the table with another name", name.bytes, fault);
            index_document_judge(&write->documents[i], DOCUMENT_REJECTED, problem);
        }
    }
    buffer_free(&name);
}

void index_write_start(struct index_io *io, const struct index_target *target, struct index_document *documents,
                       size_t count, int64_t ownership_epoch, index_write_done *done, void *arg) {
    struct index_write *write = memory_alloc(sizeof *write);
    *write = (struct index_write){.io = io,
                                  .target = target,
                                  .documents = documents,
                                  .count = count,
                                  .ownership_epoch = ownership_epoch,
                                  .last_answer = index_outcome_delivered(),
                                  .done = done,
                                  .arg = arg};
    reject_invalid_names(write);
    push(write, 0, count);
    index_io_wait(io, &write->wait, 0, write_next, write);
}
