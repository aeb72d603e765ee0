#include "tests/dispatcher/unit/dispatcher_tests.h"

static void add_tests(Suite *suite) {
    add_retry_schedule_tests(suite);
    add_destinations_tests(suite);
    add_shard_tests(suite);
    add_lanes_tests(suite);
    add_rate_limit_tests(suite);
    add_job_hints_tests(suite);
    add_fair_share_tests(suite);
    add_queue_tests(suite);
    add_job_tests(suite);
    add_lane_tests(suite);
}

int main(void) {
    return suite_main("dispatcher", add_tests);
}
