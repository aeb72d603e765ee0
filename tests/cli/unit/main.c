#include "tests/cli/unit/tests.h"
#include "tests/support/fixture.h"

static void add_tests(Suite *suite) {
    add_sse_parser_tests(suite);
    add_migration_plan_tests(suite);
    add_arguments_tests(suite);
    add_commands_tests(suite);
}

int main(void) {
    return suite_main("cli", add_tests);
}
