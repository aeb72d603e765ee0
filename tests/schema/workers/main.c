#include "tests/schema/workers/world.h"

static void add_tests(Suite *suite) {
    job_tests(suite);
    subscription_tests(suite);
    isolation_tests(suite);
    life_cycle_tests(suite);
    vacuum_tests(suite);
    kill_tests(suite);
    runner_tests(suite);
}

int main(void) {
    return suite_main("worker", add_tests);
}
