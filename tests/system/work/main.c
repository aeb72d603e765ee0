#include "tests/system/work/world.h"

static void add_tests(Suite *suite) {
    statements_tests(suite);
    functions_tests(suite);
    history_tests(suite);
    order_mark_tests(suite);
    locks_tests(suite);
    pass_tests(suite);
    short_way_tests(suite);
}

int main(void) {
    return suite_main("work", add_tests);
}
