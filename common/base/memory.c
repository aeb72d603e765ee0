#include "common/base/memory.h"
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Aborts on failure. Otherwise every caller would need an untestable error path. A restarted daemon loses nothing
// (docs/start/guarantees.md, G9).
static void *require(void *block, size_t count, size_t size) {
    if (!block) {
        fprintf(stderr, "rowbell: out of memory (%zu x %zu bytes)\n", count, size);
        abort();
    }
    return block;
}

void *memory_alloc(size_t bytes) {
    return require(calloc(1, bytes > 0 ? bytes : 1), 1, bytes);
}

void *memory_array(size_t count, size_t size) {
    return memory_with_array(0, count, size);
}

void *memory_with_array(size_t head, size_t count, size_t size) {
    size_t bytes;
    bool overflows = ckd_mul(&bytes, count, size) || ckd_add(&bytes, bytes, head);
    return require(overflows ? nullptr : memory_alloc(bytes), count, size);
}

void *memory_resize(void *block, size_t count, size_t size) {
    // With a size of 0, realloc may free the block and return NULL.
    if (count == 0 || size == 0) {
        count = size = 1;
    }
    return require(reallocarray(block, count, size), count, size);
}

char *memory_copy_text(const char *text) {
    return !text ? nullptr : require(strdup(text), 1, strlen(text) + 1);
}
