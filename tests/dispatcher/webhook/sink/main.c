#include "tests/dispatcher/webhook/sink/world.h"

static void add_tests(Suite *suite) {
    requests_tests(suite);
    answers_tests(suite);
    certificates_tests(suite);
    settings_tests(suite);
    in_flight_tests(suite);
}

int main(void) {
    return suite_main("sink_webhook", add_tests);
}
