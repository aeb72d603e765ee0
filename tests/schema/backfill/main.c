#include "tests/schema/backfill/world.h"

static void add_tests(Suite *suite) {
    backfill_tests(suite);
    backfill_mirror_tests(suite);
    backfill_neighbour_tests(suite);
}

int main(void) {
    return suite_main("backfill", add_tests);
}
