#include "common/webhook/webhook_header.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

START_TEST(header_names_are_tokens_and_not_reserved) {
    static const struct {
        const char *name, *problem;
    } cases[] = {{"Authorization", nullptr},   {"x-webhook-id", nullptr},
                 {"hostname", nullptr},        {"", "not a header name"},
                 {"a b", "not a header name"}, {"a:", "not a header name"},
                 {"HOST", "reserved"},         {"Transfer-Encoding", "reserved"},
                 {"Webhook-New", "reserved"},  {"Proxy-Authorization", "reserved"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct error error = {0};
        bool ok = webhook_header_check(cases[i].name, "x", 1, &error);
        ck_assert_msg(cases[i].problem ? !ok && strstr(error.text, cases[i].problem) : ok, "%s", cases[i].name);
    }
}
END_TEST

START_TEST(header_values_are_printable_and_never_quoted) {
    for (int byte = 0; byte < 256; byte++) {
        char value[] = "hunter2?";
        value[7] = (char)byte;
        struct error error = {0};
        ck_assert_int_eq(webhook_header_check("x", value, 8, &error), byte == '\t' || (byte >= ' ' && byte <= '~'));
        ck_assert_ptr_null(strstr(error.text, "hunter2"));
    }
}
END_TEST

START_TEST(the_header_limit_includes_the_name) {
    char value[WEBHOOK_HEADER_MAX_BYTES - 1];
    memset(value, 'v', sizeof value);
    ck_assert(webhook_header_check("x", value, sizeof value, nullptr));
    ck_assert(!webhook_header_check("xy", value, sizeof value, nullptr));
}
END_TEST

void webhook_header_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "webhook_header", 30);
    tcase_add_test(tcase, header_names_are_tokens_and_not_reserved);
    tcase_add_test(tcase, header_values_are_printable_and_never_quoted);
    tcase_add_test(tcase, the_header_limit_includes_the_name);
}
