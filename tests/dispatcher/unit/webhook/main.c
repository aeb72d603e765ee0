#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"

static void add_tests(Suite *suite) {
    outcome_tests(suite);
    webhook_signature_tests(suite);
    status_policy_tests(suite);
    webhook_header_tests(suite);
    pem_tests(suite);
    oauth_token_tests(suite);
    token_rule_tests(suite);
    plain_text_tests(suite);
    event_id_tests(suite);
}

int main(void) {
    return suite_main("webhook", add_tests);
}
