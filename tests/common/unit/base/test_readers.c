// The reader of each kind of value: the forms that it takes and refuses, and properties of random values.
#include "common/base/config_parse.h"
#include "common/base/json_read.h"
#include "common/base/random.h"
#include "common/base/typed.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BOM "\xef\xbb\xbf"
#define NBSP "\xc2\xa0"
#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))

static struct error error;

static void expect_refusal(bool ok, const char *text, const char *why) {
    ck_assert_msg(!ok, "accepted: %s", text);
    ck_assert_int_eq(error.code, ERROR_USAGE);
    ck_assert_msg(strstr(error.text, why), "%s: %s", text, error.text);
}

static const struct {
    const char *text;
    long ms;
    const char *refusal;
} durations[] = {
    {"1h30m", 5400000, nullptr},
    {"1h 30m", 5400000, nullptr},
    {"1.5h", 5400000, nullptr},
    {"90 s", 90000, nullptr},
    {".5s", 500, nullptr},
    {"0.1s", 100, nullptr},
    {"2 Weeks", 1209600000, nullptr},
    {"1d2h3m4s5ms", 93784005, nullptr},
    {"5min", 300000, nullptr},
    {"1H", 3600000, nullptr},
    {"PT1H30M", 5400000, nullptr},
    {"P1DT1S", 86401000, nullptr},
    {BOM "7d \r\n", 604800000, nullptr},
    {"1M", 0, "minutes or months"},
    {"P1M", 0, "minutes or months"},
    {"1 month", 0, "not a duration"},
    {"1h30", 0, "not a duration"},
    {"30m1h", 0, "not a duration"},
    {"1h1h", 0, "not a duration"},
    {"1,5h", 0, "not a duration"},
    {"1.h", 0, "not a duration"},
    {"1e3s", 0, "not a duration"},
    {"1:30", 0, "not a duration"},
    {"P", 0, "not a duration"},
    {"PT", 0, "not a duration"},
    {"0.1ms", 0, "less than 1ms"},
    {"3650d1ms", 0, "more than 3650d"},
};

START_TEST(reader_of_durations) {
    long ms = -1;
    bool ok = config_parse_duration_ms(durations[_i].text, &ms, &error);
    if (durations[_i].refusal) {
        expect_refusal(ok, durations[_i].text, durations[_i].refusal);
    } else {
        ck_assert_msg(ms == durations[_i].ms, "%s: %ld %s", durations[_i].text, ms, error.text);
    }
}
END_TEST

START_TEST(reader_of_rates_and_numbers) {
    static const struct {
        const char *text;
        double per_second; // 0: refused
    } rates[] = {{"10", 10},
                 {"0.5/s", 0.5},
                 {"30/m", 0.5},
                 {"30 / min", 0.5},
                 {" 1800/Hour\r", 0.5},
                 {"1e3", 1000},
                 {"30/M", 0},
                 {"30/", 0},
                 {"/m", 0},
                 {"nan", 0},
                 {"-1", 0},
                 {"1,5", 0},
                 {"30m", 0},
                 {"", 0}};
    for (int i = 0; i < COUNT(rates); i++) {
        double rate = 0;
        ck_assert_msg(config_parse_rate(rates[i].text, &rate, &error) == (rates[i].per_second > 0), "%s",
                      rates[i].text);
        ck_assert_double_eq_tol(rate, rates[i].per_second, 1e-9);
    }
    static const struct {
        const char *text;
        long value; // -1: refused
    } numbers[] = {{"42", 42}, {" +42\r\n", 42}, {"010", 10}, {"1,000", -1}, {"1.000", -1}, {"1 0", -1}, {"+", -1}};
    for (int i = 0; i < COUNT(numbers); i++) {
        long value = -1;
        ck_assert_msg(config_parse_integer(numbers[i].text, &value, &error) == (numbers[i].value >= 0), "%s",
                      numbers[i].text);
        ck_assert_int_eq(value, numbers[i].value);
    }
}
END_TEST

START_TEST(reader_of_booleans) {
    static const char *const yes[] = {"true", "TRUE", "Yes", "y", "on", "1", "t", "\xef\xbb\xbfTrue \r"};
    static const char *const no[] = {"false", "False", "NO", "n", "off", "0", "f", " off\n"};
    static const char *const neither[] = {"", " ", "2", "o", "tru", "yes no", "true t", "ja"};
    for (int i = 0; i < COUNT(yes); i++) {
        bool value = false;
        ck_assert_msg(config_parse_boolean(yes[i], &value, &error) && value, "%s", yes[i]);
        ck_assert_msg(config_parse_boolean(no[i], &value, &error) && !value, "%s", no[i]);
        expect_refusal(config_parse_boolean(neither[i], &value, &error), neither[i], "neither true nor false");
    }
}
END_TEST

static bool collect(void *arg, const char *item) {
    buffer_format(arg, "<%s>", item);
    return true;
}

static void expect_items(const char *list, const char *expected) {
    struct buffer items = {0};
    ck_assert(typed_each(list, collect, &items));
    ck_assert_str_eq(buffer_cstr(&items), expected);
    buffer_free(&items);
}

START_TEST(reader_of_lists) {
    expect_items("title, body", "<title><body>");
    expect_items(BOM "a\t," NBSP "b c ,,\r\nd\r\n", "<a><b c><d>");
    expect_items("voil\xc3\xa0", "<voil\xc3\xa0>"); // ends as a no-break space does
    expect_items("a;b", "<a;b>");
    expect_items(" , ", "");
    expect_items("", "");
}
END_TEST

START_TEST(reader_of_names) {
    static const struct {
        const char *typed, *name;
        int distance;
        bool near;
    } rows[] = {{"KEEP_EVENT", "KEEP_EVENTS", 1, true}, {"lsit", "list", 1, true},       {"STATUS", "status", 0, true},
                {"SECRETKEY", "SECRET_KEY", 1, true},   {"kitten", "sitting", 3, false}, {"", "dev", 3, false}};
    for (int i = 0; i < COUNT(rows); i++) {
        ck_assert_int_eq(typed_distance(rows[i].typed, rows[i].name), rows[i].distance);
        ck_assert_int_eq(typed_is_near(rows[i].typed, rows[i].name), rows[i].near);
    }
}
END_TEST

START_TEST(reader_of_json_skips_a_byte_order_mark) {
    static const char text[] = BOM "{\"a\": \"b\"}\r\n";
    struct json_document *document = json_read(text, strlen(text), &error);
    ck_assert_msg(document, "%s", error.text);
    ck_assert_str_eq(json_member_text(json_root(document), "a"), "b");
    json_free(document);
}
END_TEST

START_TEST(no_error_repeats_a_secret) {
    static const char *const rows[][2] = {
        {"no table postgres://ann:open@se/same@db/app: see", "no table postgres://ann:***@db/app: see"},
        {"redis://:x@a and https://b:yyyy@c", "redis://:*@a and https://b:***@c"},
        {"host=h password=hunter2 user=u", "host=h password=*** user=u"},
        {"password='two words'", "password='***'"},
        {"postgres://h/d?password=hunter2&a=b", "postgres://h/d?password=***&a=b"},
        {"'whsec_AAEC+/8=' or whsk_AAEC", "'whsec_***' or whsk_***"},
        {"expected postgres://user:password@host:5432/db", "expected postgres://user:password@host:5432/db"},
        {"https://host:8080/path: ask ann@example.com", "https://host:8080/path: ask ann@example.com"},
    };
    for (int i = 0; i < COUNT(rows); i++) {
        error_set(&error, ERROR_USAGE, "%s", rows[i][0]);
        ck_assert_str_eq(error.text, rows[i][1]);
    }
}
END_TEST

// ---- random values; _i is the seed

static int below(struct random *random, int limit) {
    return (int)(random_next(random) * limit);
}

static void add_blanks(struct random *random, struct buffer *text) {
    static const char *const blanks[] = {" ", "\t", "\r\n", "\n", BOM, NBSP};
    for (int count = below(random, 3); count > 0; count--) {
        buffer_text(text, blanks[below(random, COUNT(blanks))]);
    }
}

static void check_duration(struct random *random, struct buffer *text) {
    static const struct {
        const char *words[3];
        long ms;
    } units[] = {{{"d", "D", " days"}, 86400000},
                 {{"h", "hr", " Hours"}, 3600000},
                 {{"m", "min", " m"}, 60000},
                 {{"s", "SEC", " seconds"}, 1000}};
    long expected = below(random, 1000), ms = -1, last = expected;
    for (int i = 0; i < COUNT(units); i++) {
        int tenths = below(random, 1000);
        if (below(random, 2)) {
            buffer_format(text, "%d.%d%s%s", tenths / 10, tenths % 10, units[i].words[below(random, 3)],
                          below(random, 2) ? " " : "");
            expected += tenths * units[i].ms / 10;
        }
    }
    buffer_format(text, "%ldms", last);
    add_blanks(random, text);
    ck_assert_msg(config_parse_duration_ms(text->bytes, &ms, &error) && ms == expected, "%s: %ld", text->bytes, ms);
    buffer_clear(text);
    config_write_duration(text, expected);
    ck_assert_msg(config_parse_duration_ms(text->bytes, &ms, &error) && ms == expected, "%s: %ld", text->bytes, ms);
}

static void check_list(struct random *random, struct buffer *text) {
    struct buffer expected = {0};
    for (int count = below(random, 5); count > 0; count--) {
        int number = below(random, 100);
        buffer_format(&expected, "<a %d>", number);
        buffer_format(text, "a %d", number);
        add_blanks(random, text);
        buffer_char(text, ',');
        add_blanks(random, text);
    }
    expect_items(buffer_cstr(text), buffer_cstr(&expected));
    buffer_free(&expected);
}

START_TEST(reader_gives_the_same_for_clean_and_messy_values) {
    static void (*const checks[])(struct random *random, struct buffer *text) = {check_duration, check_list};
    struct random random = {.state = (uint64_t)_i};
    struct buffer text = {0};
    for (int round = 0; round < 2000; round++) {
        buffer_clear(&text);
        add_blanks(&random, &text);
        checks[round % COUNT(checks)](&random, &text);
    }
    buffer_free(&text);
}
END_TEST

void readers_tests(Suite *suite) {
    TCase *readers = suite_case(suite, "readers", 10);
    tcase_add_loop_test(readers, reader_of_durations, 0, COUNT(durations));
    tcase_add_test(readers, reader_of_rates_and_numbers);
    tcase_add_test(readers, reader_of_booleans);
    tcase_add_test(readers, reader_of_lists);
    tcase_add_test(readers, reader_of_names);
    tcase_add_test(readers, reader_of_json_skips_a_byte_order_mark);
    tcase_add_test(readers, no_error_repeats_a_secret);
    tcase_add_loop_test(readers, reader_gives_the_same_for_clean_and_messy_values, 1, 6);
}
