#include "common/db/db_array.h"
#include "dispatcher/lanes.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <string.h>

[[nodiscard]] static bool read(const char *names, const char *concurrency, struct lanes *lanes, struct error *error) {
    struct config_list name_list = {.items = &names, .count = names != nullptr};
    struct config_list concurrency_list = {.items = &concurrency, .count = concurrency != nullptr};
    return lanes_read(&name_list, &concurrency_list, lanes, error);
}

START_TEST(words_between_commas_are_read) {
    struct lanes lanes;
    ck_assert(read("webhook,sse", "webhook=17,sse=1", &lanes, nullptr));
    ck_assert(lanes.wanted[LANE_WEBHOOK] && lanes.wanted[LANE_SSE]);
    ck_assert_int_eq(lanes.concurrency[LANE_WEBHOOK], 17);
    ck_assert(read("sse", nullptr, &lanes, nullptr));
    ck_assert(!lanes.wanted[LANE_WEBHOOK] && lanes.wanted[LANE_SSE]);
    ck_assert_int_eq(lanes.concurrency[LANE_WEBHOOK], 256);
}
END_TEST

START_TEST(what_is_wrong_is_named) {
    static const struct {
        const char *names, *concurrency, *text;
    } cases[] = {
        {"fax", nullptr, "fax"},
        {"webhook,", "webhook", "webhook is not"},
        {"webhook", "webhook=", "webhook="},
        {"webhook", "webhook=0", "webhook=0"},
        {"webhook", "webhook=1x", "webhook=1x"},
        {"webhook", "webhook=99999", "webhook=99999"},
        {"webhook", "sse=2", "sse=2"},
        {"webhook", "webhookx=2", "webhookx=2"},
        {nullptr, nullptr, "at least one"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct lanes lanes;
        struct error error = {0};
        ck_assert(!read(cases[i].names, cases[i].concurrency, &lanes, &error));
        ck_assert_int_eq(error.code, ERROR_USAGE);
        ck_assert_msg(strstr(error.text, cases[i].text), "%s", error.text);
    }
}
END_TEST

START_TEST(the_rows_of_kinds_fit_together) {
    int sinks = 0;
#define SINK(id, ...) sinks++;
#include "common/rules/kinds.def"
    ck_assert_int_eq(sinks, LEASED_LANES);
    ck_assert_int_eq(LANE_SSE, LANE_COUNT - 1);
    for (enum lane_kind lane = 0; lane < LANE_COUNT; lane++) {
        const struct kind *kind = &kind_table[lane];
        ck_assert_ptr_eq(kind_find(kind->name), kind);
        ck_assert_uint_le(strlen(kind->name), KIND_NAME_MOST);
        ck_assert_uint_eq(strspn(kind->name, "abcdefghijklmnopqrstuvwxyz"), strlen(kind->name));
        ck_assert_msg(kind->concurrency >= 1 && kind->concurrency <= kind->most && kind->why_most, "%s", kind->name);
    }
    for (const struct kind *kind = kind_table; kind->name; kind++) {
        const struct kind *lane = kind_lane(kind);
        ck_assert_msg(!kind->lane || (kind >= kind_table + LANE_COUNT && lane && lane < kind_table + LEASED_LANES),
                      "%s must name a sink, and have no lane of its own", kind->name);
    }
    for (const struct kind *sink = kind_table; sink < kind_table + LEASED_LANES; sink++) {
        ck_assert_int_ge(sink->jobs_each, 1);
        ck_assert_int_eq(sink->lock_offset % KIND_LOCK_SPAN, 0);
        for (const struct kind *other = kind_table; other < sink; other++) {
            ck_assert_msg(other->lock_offset != sink->lock_offset, "%s has the locks of %s", sink->name, other->name);
        }
    }
}
END_TEST

static void sum(void *arg, int value) {
    *(int *)arg = *(int *)arg * 10 + value;
}

START_TEST(array_literals) {
    struct buffer array = {0};
    db_array_begin(&array);
    db_array_text(&array, "a\"b\\c, {}");
    db_array_text(&array, nullptr);
    db_array_text(&array, "");
    db_array_int(&array, -5);
    ck_assert_str_eq(db_array_end(&array), "{\"a\\\"b\\\\c, {}\",NULL,\"\",-5}");
    db_array_begin(&array);
    ck_assert_str_eq(db_array_end(&array), "{}");
    buffer_free(&array);
    int total = 0;
    db_array_each_int("{1,2,3}", sum, &total);
    db_array_each_int("{}", sum, &total);
    ck_assert_int_eq(total, 123);
}
END_TEST

void add_lanes_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "lanes", 10);
    tcase_add_test(tcase, words_between_commas_are_read);
    tcase_add_test(tcase, what_is_wrong_is_named);
    tcase_add_test(tcase, the_rows_of_kinds_fit_together);
    tcase_add_test(tcase, array_literals);
}
