// db_array: PostgreSQL array literals ('{1,2,"a b",NULL}') for statements that take whole batches, and the reading of
// int arrays. PostgreSQL docs, 8.15.6.
//
// Invariant: between db_array_begin and db_array_end the buffer holds a literal that only lacks its closing brace.
#pragma once
#include "common/base/buffer.h"
#include <stdint.h>

void db_array_begin(struct buffer *array); // clears the buffer
void db_array_int(struct buffer *array, int64_t value);
void db_array_text(struct buffer *array, const char *text); // NULL pointer: NULL
const char *db_array_end(struct buffer *array);             // view

// Calls each for every element of an int array in text form, "{1,2,3}".
void db_array_each_int(const char *text, void (*each)(void *arg, int value), void *arg);
