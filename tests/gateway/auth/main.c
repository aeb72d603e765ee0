// Who sees what, with the real gateway (docs/browsers/auth.md, G7): each way to authenticate, how it fails, and that
// nobody ever receives, live or by replay, what is not theirs.
#include "tests/gateway/auth/world.h"

static void add_tests(Suite *suite) {
    jwt_tests(suite);
    asked_tests(suite);
    health_tests(suite);
    isolation_tests(suite);
    row_tests(suite);
    configuration_tests(suite);
}

int main(void) {
    return suite_main("auth", add_tests);
}
