#include "tests/common/http/server/world.h"

static void add_tests(Suite *suite) {
    protocol_tests(suite);
    limits_tests(suite);
    lifecycle_tests(suite);
    admin_tests(suite);
}

int main(void) {
    return suite_main("http_server", add_tests);
}
