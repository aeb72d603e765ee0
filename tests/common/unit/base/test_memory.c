#include "common/base/memory.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <malloc.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>

START_TEST(memory_has_room_for_the_head_and_the_items) {
    void *block = memory_with_array(1000, 30, 100);
    ck_assert_uint_ge(malloc_usable_size(block), 4000);
    free(block);
}
END_TEST

// Unchecked, each of these sizes would be 2 bytes.
START_TEST(memory_refuses_a_size_that_overflows) {
    free(_i == 0 ? memory_array(SIZE_MAX / 2 + 2, 2) : memory_with_array(SIZE_MAX, 3, 1));
}
END_TEST

void memory_tests(Suite *suite) {
    TCase *memory = suite_case(suite, "memory", 10);
    tcase_add_test(memory, memory_has_room_for_the_head_and_the_items);
    tcase_add_loop_test_raise_signal(memory, memory_refuses_a_size_that_overflows, SIGABRT, 0, 2);
}
