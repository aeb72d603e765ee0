#include "tests/dispatcher/index/world.h"

static void add_tests(Suite *suite) {
    targets_tests(suite);
    engines_tests(suite);
    faults_tests(suite);
    mappings_tests(suite);
    versions_tests(suite);
    statements_tests(suite);
    turns_tests(suite);
    locks_tests(suite);
    postgres_tests(suite);
    random_tests(suite);
}

int main(void) {
    return suite_main("index", add_tests);
}
