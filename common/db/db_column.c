#include "common/db/db_column.h"
#include <assert.h>
#include <endian.h>
#include <math.h>
#include <string.h>

struct header {
    uint32_t dimensions, flags, type, count, lower_bound;
};

void db_column_begin(struct db_column *column, enum db_type type) {
    struct header header = {.dimensions = htobe32(1), .type = htobe32(type), .lower_bound = htobe32(1)};
    buffer_clear(&column->buffer);
    buffer_append(&column->buffer, &header, sizeof header);
    column->type = type;
    column->count = 0;
}

// An element is its length and its bytes. The length -1 is NULL.
static void add(struct db_column *column, const void *bytes, int32_t length) {
    uint32_t prefix = htobe32((uint32_t)length), count = htobe32(++column->count);
    memcpy(column->buffer.bytes + offsetof(struct header, count), &count, sizeof count);
    buffer_append(&column->buffer, &prefix, sizeof prefix);
    if (length > 0) {
        buffer_append(&column->buffer, bytes, (size_t)length);
    }
}

void db_column_int(struct db_column *column, int64_t value) {
    assert(column->type == DB_BIGINT || (column->type == DB_INTEGER && value == (int32_t)value) ||
           (column->type == DB_SMALLINT && value == (int16_t)value));
    int32_t length = column->type == DB_BIGINT ? 8 : column->type == DB_INTEGER ? 4 : 2;
    uint64_t bytes = htobe64((uint64_t)value);
    add(column, (const char *)&bytes + sizeof bytes - length, length);
}

void db_column_real(struct db_column *column, double value) {
    assert(column->type == DB_REAL);
    float rounded = (float)(round(value * 1000) / 1000);
    uint32_t bytes;
    memcpy(&bytes, &rounded, sizeof bytes);
    bytes = htobe32(bytes);
    add(column, &bytes, value >= 0 ? (int32_t)sizeof bytes : -1);
}

void db_column_text(struct db_column *column, const char *text) {
    assert(column->type == DB_TEXT);
    add(column, text, text ? (int32_t)strlen(text) : -1);
}

void db_column_null(struct db_column *column) {
    add(column, nullptr, -1);
}
