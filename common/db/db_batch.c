#include "common/db/db_batch.h"
#include "common/base/memory.h"
#include "common/db/db_column.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t NO_VALUE = SIZE_MAX; // a parameter that is NULL

// ---- building

struct db_batch *db_batch_begin(struct db_conn *conn) {
    struct db_batch *batch = memory_alloc(sizeof *batch);
    batch->conn = conn;
    return batch;
}

void db_batch_add_columns(struct db_batch *batch, const struct db_statement *statement, int column_count,
                          const struct db_column *columns, int value_count, const char *const *values) {
    int count = column_count + value_count;
    batch->steps = memory_resize(batch->steps, (size_t)batch->step_count + 1, sizeof *batch->steps);
    batch->steps[batch->step_count++] =
        (struct db_batch_step){.statement = statement, .first_value = batch->value_count, .value_count = count};
    if (count == 0) {
        return;
    }
    batch->places = memory_resize(batch->places, batch->value_count + (size_t)count, sizeof *batch->places);
    for (int i = 0; i < column_count; i++) {
        const struct buffer *bytes = &columns[i].buffer;
        batch->places[batch->value_count++] = (struct db_batch_place){batch->values.length, (int)bytes->length};
        buffer_append(&batch->values, bytes->bytes, bytes->length);
    }
    for (int i = 0; i < value_count; i++) {
        batch->places[batch->value_count++] = (struct db_batch_place){values[i] ? batch->values.length : NO_VALUE, 0};
        if (values[i]) {
            buffer_append(&batch->values, values[i], strlen(values[i]) + 1);
        }
    }
}

void db_batch_add(struct db_batch *batch, const struct db_statement *statement, int value_count,
                  const char *const *values) {
    db_batch_add_columns(batch, statement, 0, nullptr, value_count, values);
}

// ---- writing

struct db_prepared *db_prepared_find(struct db_prepared_set *set, const struct db_statement *statement) {
    for (size_t i = 0; i < set->count; i++) {
        if (set->items[i].statement == statement) {
            return &set->items[i];
        }
    }
    return nullptr;
}

static struct db_prepared *prepared_get(struct db_prepared_set *set, const struct db_statement *statement) {
    struct db_prepared *prepared = db_prepared_find(set, statement);
    if (prepared) {
        return prepared;
    }
    set->items = memory_resize(set->items, set->count + 1, sizeof *set->items);
    prepared = &set->items[set->count++];
    *prepared = (struct db_prepared){.statement = statement};
    return prepared;
}

static bool prepares_write(struct db_batch *batch, PGconn *pg, struct db_prepared_set *set) {
    for (int i = 0; i < batch->step_count; i++) {
        const struct db_statement *statement = batch->steps[i].statement;
        struct db_prepared *prepared = statement->name ? prepared_get(set, statement) : nullptr;
        if (!prepared || prepared->ready) {
            continue;
        }
        if (!PQsendPrepare(pg, statement->name, statement->sql, 0, nullptr)) {
            return false;
        }
        prepared->ready = true;
        prepared->error.code = ERROR_NONE;
        batch->prepares = memory_resize(batch->prepares, (size_t)batch->prepare_count + 1, sizeof *batch->prepares);
        batch->prepares[batch->prepare_count++] = statement;
    }
    batch->preparing = batch->prepare_count > 0;
    return !batch->preparing || PQpipelineSync(pg);
}

static bool step_write(const struct db_batch *batch, const struct db_batch_step *step, PGconn *pg, bool prepared) {
    int count = step->value_count;
    const char **values = memory_array((size_t)(count + 1), sizeof *values);
    int *lengths = memory_array((size_t)(2 * count + 1), sizeof *lengths), *formats = lengths + count;
    for (int i = 0; i < count; i++) {
        const struct db_batch_place *place = &batch->places[step->first_value + (size_t)i];
        values[i] = place->offset == NO_VALUE ? nullptr : batch->values.bytes + place->offset;
        lengths[i] = place->binary_length;
        formats[i] = place->binary_length > 0;
    }
    const struct db_statement *statement = step->statement;
    bool written = prepared && statement->name
                       ? PQsendQueryPrepared(pg, statement->name, count, values, lengths, formats, 0)
                       : PQsendQueryParams(pg, statement->sql, count, nullptr, values, lengths, formats, 0);
    free(values);
    free(lengths);
    return written;
}

bool db_batch_write(struct db_batch *batch, PGconn *pg, struct db_prepared_set *prepared, const char *const *prelude) {
    batch->results = memory_array((size_t)(batch->step_count ? batch->step_count : 1), sizeof *batch->results);
    batch->prepared_epoch = prepared->epoch;
    bool pooled = *prelude, written = pooled || prepares_write(batch, pg, prepared);
    for (; written && *prelude; prelude++) {
        written = PQsendQueryParams(pg, *prelude, 0, nullptr, nullptr, nullptr, nullptr, 0);
        batch->prelude_awaited++;
    }
    for (int i = 0; written && i < batch->step_count; i++) {
        written = step_write(batch, &batch->steps[i], pg, !pooled);
    }
    return written && PQpipelineSync(pg);
}

// ---- ending

void db_batch_free_values(struct db_batch *batch) {
    buffer_free(&batch->values);
    free(batch->places);
    batch->places = nullptr;
}

void db_batch_free(struct db_batch *batch) {
    for (int i = 0; i < batch->result_count; i++) {
        PQclear(batch->results[i]);
    }
    db_batch_free_values(batch);
    free(batch->results);
    free(batch->prepares);
    free(batch->steps);
    free(batch);
}

void db_batch_finish(struct db_batch *batch) {
    if (batch->done) {
        struct db_reply reply = {.results = (const PGresult *const *)batch->results, .count = batch->result_count};
        bool failed = batch->error.code != ERROR_NONE;
        batch->done(batch->arg, failed ? nullptr : &reply, failed ? &batch->error : nullptr);
    }
    db_batch_free(batch);
}

void db_batch_list_append(struct db_batch_list *list, struct db_batch *batch) {
    batch->next = nullptr;
    if (list->last) {
        list->last->next = batch;
    } else {
        list->first = batch;
    }
    list->last = batch;
}

struct db_batch *db_batch_list_take_first(struct db_batch_list *list) {
    struct db_batch *batch = list->first;
    if (batch) {
        list->first = batch->next;
        if (!list->first) {
            list->last = nullptr;
        }
    }
    return batch;
}

const char *db_format_int(char text[static 24], int64_t value) {
    snprintf(text, 24, "%" PRId64, value);
    return text;
}
