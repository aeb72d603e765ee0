#include "tests/schema/values/world.h"

static void add_tests(Suite *suite) {
    value_batch_tests(suite);
    value_bound_tests(suite);
    value_capture_tests(suite);
    value_column_tests(suite);
    value_flaw_tests(suite);
    value_version_tests(suite);
    value_subscription_tests(suite);
}

int main(void) {
    return suite_main("values", add_tests);
}
