#include "tests/gateway/unit/tests.h"
#include "tests/support/fixture.h"

static void add_tests(Suite *suite) {
    admission_tests(suite);
    frame_tests(suite);
    http_tests(suite);
    outage_tests(suite);
    parameter_name_tests(suite);
    replay_tests(suite);
    report_tests(suite);
    resume_tests(suite);
    ring_tests(suite);
    stream_tests(suite);
}

int main(void) {
    return suite_main("gateway", add_tests);
}
