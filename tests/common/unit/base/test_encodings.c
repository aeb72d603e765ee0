// The encodings of bytes as text.
#include "common/base/base64.h"
#include "common/base/hex.h"
#include "common/base/percent.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))

// RFC 4648, section 10.
START_TEST(encoding_base64_is_appended_and_read_back) {
    static const char *const texts[] = {"", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"};
    for (size_t count = 0; count < COUNT(texts); count++) {
        struct buffer text = {0};
        buffer_char(&text, '>');
        base64_encode(&text, "foobar", count);
        ck_assert_str_eq(text.bytes + 1, texts[count]);
        ck_assert_uint_eq(text.length, 1 + strlen(texts[count]));
        unsigned char bytes[] = "........";
        size_t length;
        ck_assert(count == 0 || !base64_decode(text.bytes + 1, text.length - 1, bytes, count - 1, &length));
        ck_assert(base64_decode(text.bytes + 1, text.length - 1, bytes, count, &length));
        ck_assert_uint_eq(length, count);
        ck_assert(memcmp(bytes, "foobar", count) == 0 && bytes[count] == '.');
        buffer_free(&text);
    }
}
END_TEST

START_TEST(encoding_base64_has_one_spelling) {
    static const char *const texts[] = {"Zg",   "Zg=",  "Zh==",     "Zm9=",     "Z===",         "====",     "Z=g=",
                                        "-_-_", "Zm 9", "    Zm9v", "Zm9v\r\n", "Zm9v\r\n\r\n", "Zg==Zg==", "Zm9v----"};
    for (int i = 0; i < COUNT(texts); i++) {
        unsigned char bytes[8];
        ck_assert_msg(!base64_decode(texts[i], strlen(texts[i]), bytes, sizeof bytes, &(size_t){0}), "%s", texts[i]);
    }
}
END_TEST

START_TEST(encoding_hex_is_written_in_lower_case_and_read_in_both) {
    char text[] = "........";
    hex_write(text, "\x00\xaf\xf0", 3);
    ck_assert_str_eq(text, "00aff0");
    unsigned char bytes[3];
    ck_assert(hex_read("00aFf0zz", 3, bytes));
    ck_assert_mem_eq(bytes, "\x00\xaf\xf0", 3);
    static const char *const refused[] = {"", "a", "ag", "ga", " a", "+a", "0x"};
    for (int i = 0; i < COUNT(refused); i++) {
        ck_assert_msg(!hex_read(refused[i], 1, bytes), "%s", refused[i]);
    }
}
END_TEST

START_TEST(encoding_percent_reports_and_keeps_a_malformed_escape) {
    static const struct {
        const char *text, *decoded;
        bool good;
    } rows[] = {{"", "", true},    {"a+%2f%2F", "a+//", true}, {"%2541", "%41", true}, {"%zz%41", "%zzA", false},
                {"%", "%", false}, {"%4", "%4", false},        {"%%41", "%A", false}};
    for (int i = 0; i < COUNT(rows); i++) {
        char text[20];
        size_t length = strlen(rows[i].text);
        memset(text, '1', sizeof text); // digits after the end complete no escape
        memcpy(text, rows[i].text, length);
        ck_assert_msg(percent_decode(text, &length) == rows[i].good, "%s", rows[i].text);
        ck_assert_str_eq(text, rows[i].decoded);
        ck_assert_uint_eq(length, strlen(text));
    }
}
END_TEST

void encodings_tests(Suite *suite) {
    TCase *encodings = suite_case(suite, "encodings", 10);
    tcase_add_test(encodings, encoding_base64_is_appended_and_read_back);
    tcase_add_test(encodings, encoding_base64_has_one_spelling);
    tcase_add_test(encodings, encoding_hex_is_written_in_lower_case_and_read_in_both);
    tcase_add_test(encodings, encoding_percent_reports_and_keeps_a_malformed_escape);
}
