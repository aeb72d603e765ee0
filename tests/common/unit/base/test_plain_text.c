#include "common/base/plain_text.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"

START_TEST(plain_text_replaces_controls_and_invalid_utf8) {
    struct {
        char bytes[16];
        size_t length;
        const char *expected;
    } cases[] = {
        {"x", 0, ""},
        {"a\t\r\n", 4, "a\t\r\n"},
        {"a\0b\x1b[\x7f", 6, "a?b?[?"},
        {"\xc3\xa9\xe2\x82\xac\xf4\x8f\xbf\xbf", 9, "\xc3\xa9\xe2\x82\xac\xf4\x8f\xbf\xbf"},
        {"\xe2\x82\xac", 2, "??"},            // cut off by the length
        {"\xc3z\x80", 3, "?z?"},              // a missing and a stray continuation byte
        {"\xc0\xaf\xe0\x9f\xbf", 5, "?????"}, // overlong
        {"\xf0\x8f\xbf\xbf", 4, "????"},      // overlong
        {"\xed\xa0\x80", 3, "???"},           // a surrogate
        {"\xf4\x90\x80\x80", 4, "????"},      // above U+10FFFF
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        plain_text_make(cases[i].bytes, cases[i].length);
        ck_assert_str_eq(cases[i].bytes, cases[i].expected);
    }
}
END_TEST

void plain_text_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "plain_text", 30);
    tcase_add_test(tcase, plain_text_replaces_controls_and_invalid_utf8);
}
