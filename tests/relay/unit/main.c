#include "tests/relay/unit/tests.h"
#include "tests/support/fixture.h"

static void add_tests(Suite *suite) {
    blame_tests(suite);
    cycle_tests(suite);
}

int main(void) {
    return suite_main("relay", add_tests);
}
