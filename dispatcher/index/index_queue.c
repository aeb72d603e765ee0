#include "dispatcher/index/index_queue.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/random.h"
#include "dispatcher/index/index_target.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int BATCH_MAX_ITEMS = 1000;
constexpr int BUSY_LEAST_MS = 50;
constexpr int BUSY_MOST_MS = 1000;
constexpr int BUSY_GAP_MS = 5000; // without a locked table; the next one begins a new series

struct index_subject {
    char *name; // owned
    int items;
    int64_t batch_number;
    UT_hash_handle hh;
};

// True if the subject is the name of a table: for a rebuild, and for a collection event whose type is SUBJECT.OP.
static bool names_whole_table(const struct delivery *delivery) {
    if (!delivery->subject) {
        return false;
    }
    if (!delivery->is_collection) {
        return strcmp(delivery->type, "rowbell.index.rebuild") == 0;
    }
    size_t length = (size_t)(strrchr(delivery->type, '.') - delivery->type);
    return strlen(delivery->subject) == length && strncmp(delivery->subject, delivery->type, length) == 0;
}

void index_queue_add(struct index_queue *queue, const struct delivery *delivery, sink_done *done, void *done_arg) {
    struct index_item *item = memory_alloc(sizeof *item);
    *item = (struct index_item){.delivery = delivery, .done = done, .done_arg = done_arg};
    bool walks = names_whole_table(delivery) &&
                 index_target_has_documents(delivery->subscription->sink_state, delivery->subject);
    struct index_item **list = walks ? &queue->tables : &queue->rows;
    DL_APPEND(*list, item);
    queue->io->queues_changed = true;
}

// Several jobs of one subject may share a batch, where they become one document.
static bool subject_take(struct index_queue *queue, struct index_item *item) {
    const char *name = item->delivery->subject;
    struct index_subject *subject;
    if (!name) {
        return true;
    }
    HASH_FIND_STR(queue->subjects, name, subject);
    if (subject && subject->batch_number != queue->batch_number) {
        return false;
    }
    if (!subject) {
        subject = memory_alloc(sizeof *subject);
        *subject = (struct index_subject){.name = memory_copy_text(name), .batch_number = queue->batch_number};
        HASH_ADD_KEYPTR(hh, queue->subjects, subject->name, strlen(subject->name), subject);
    }
    subject->items++;
    item->subject = subject;
    return true;
}

static bool is_serial(const struct index_item *item) {
    const struct index_target *target = item->delivery->subscription->sink_state;
    return target->engine->serial;
}

struct index_item *index_queue_take_batch(struct index_queue *queue) {
    if (queue->batch_is_reading) {
        return nullptr;
    }
    struct index_item *batch = nullptr, *item, *next;
    size_t count = 0;
    queue->batch_number++;
    DL_FOREACH_SAFE(queue->rows, item, next) {
        bool other_version = batch && item->delivery->subscription != batch->delivery->subscription;
        if (count == BATCH_MAX_ITEMS || other_version || (is_serial(item) && queue->write_locked)) {
            break;
        }
        if (subject_take(queue, item)) {
            DL_DELETE(queue->rows, item);
            DL_APPEND(batch, item);
            count++;
        }
    }
    if (batch && is_serial(batch)) {
        queue->write_locked = true;
        queue->walk_wrote_last = false;
    }
    return batch;
}

void index_queue_finish(struct index_queue *queue, struct index_item *item, const struct attempt_outcome *outcome) {
    struct index_subject *subject = item->subject;
    if (subject && --subject->items == 0) {
        HASH_DEL(queue->subjects, subject);
        free(subject->name);
        free(subject);
    }
    queue->io->queues_changed = true;
    item->done(item->done_arg, outcome);
    free(item);
}

void index_queue_finish_all(struct index_queue *queue, struct index_item **items,
                            const struct attempt_outcome *outcome) {
    struct index_item *list = *items, *item, *next;
    *items = nullptr;
    DL_FOREACH_SAFE(list, item, next) {
        index_queue_finish(queue, item, outcome);
    }
}

void index_queue_back_off(struct index_queue *queue, struct attempt_outcome *outcome) {
    if (outcome->verdict != VERDICT_RETRY) {
        backoff_reset(&queue->backoff);
    } else if (outcome->class != CLASS_LOST) {
        // Without a pause, every waiting job would probe the failing target.
        uint64_t pause_ms = backoff_next_ms(&queue->backoff, random_unit());
        outcome->after_ms = pause_ms > outcome->after_ms ? pause_ms : outcome->after_ms;
        outcome->pause_endpoint = true;
    }
}

uint64_t index_queue_note_busy(struct index_queue *queue, const char *problem) {
    uint64_t now_ms = clock_ms();
    if (now_ms >= queue->busy_until_ms) {
        queue->busy_since_ms = now_ms;
        log_info("index_table_busy", LOG_INT("subscription_id", queue->subscription_id), LOG_TEXT("reason", problem));
    }
    queue->busy_until_ms = now_ms + BUSY_GAP_MS;
    return MIN(BUSY_LEAST_MS + (now_ms - queue->busy_since_ms) / 4, BUSY_MOST_MS);
}

void index_queue_log_outrun(const struct index_queue *queue) {
    log_warn("index_versions_foreign", LOG_INT("subscription_id", queue->subscription_id));
}
