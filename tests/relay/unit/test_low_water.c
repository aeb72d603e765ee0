// The low-water mark and the window.
#include "common/base/buffer.h"
#include "relay/low_water.h"
#include "tests/support/fixture.h"

static struct low_water water;

static int64_t top_at(uint64_t now_ms) {
    return low_water_begin_pass(&water, now_ms).window.top;
}
static bool samples_at(uint64_t now_ms) {
    return low_water_begin_pass(&water, now_ms).sample;
}
static void water_claim(struct low_water_claim claim, const char *snapshot, uint64_t now_ms) {
    top_at(now_ms);
    claim.snapshot = low_water_snapshot_parse(snapshot);
    low_water_on_pass(&water, &claim, now_ms);
}
static void water_pass(double duration_ms, const char *snapshot, uint64_t now_ms) {
    water_claim((struct low_water_claim){.duration_ms = duration_ms}, snapshot, now_ms);
}
static void water_sample(int64_t seq, uint64_t xid, uint64_t now_ms) {
    low_water_on_sample(&water, &(struct low_water_sample){.seq = seq, .xid = xid}, now_ms);
}
static void water_needed(void) {
    low_water_init(&water, 60000);
    water_pass(9, "100:100:", 10000);
    ck_assert(water.needed);
}

START_TEST(no_mark_while_claims_are_cheap) {
    low_water_init(&water, 60000);
    ck_assert(!samples_at(1000000));
    water_pass(1.9, "100:100:", 10000);
    ck_assert_int_eq(top_at(10001), 0);
    ck_assert(!samples_at(1000000));
}
END_TEST

START_TEST(a_backlog_has_a_window_until_it_ends) {
    low_water_init(&water, 60000);
    water_claim((struct low_water_claim){.full = true, .highest = 200}, "100:100:", 10000);
    ck_assert(samples_at(10001));
    water_sample(500, 101, 10001);
    water_claim((struct low_water_claim){.full = true, .highest = 400}, "102:102:", 10002);
    ck_assert_int_eq(top_at(10003), 400);
    water_pass(0.1, "103:103:", 10003);
    ck_assert_int_eq(top_at(10004), 0);
}
END_TEST

START_TEST(the_mark_never_passes_a_seq_whose_writer_may_still_run) {
    water_needed();
    water_sample(500, 120, 10001);
    water_pass(9, "119:119:", 10002); // 119 runs, but is not listed
    ck_assert_int_eq(top_at(10003), 0);
    water_pass(9, "119:121:119", 10003);
    ck_assert_int_eq(low_water_mark(&water), 0);
    water_pass(9, "121:121:", 10004);
    ck_assert_int_eq(low_water_mark(&water), 500);
    water_sample(900, 130, 10300);
    water_pass(0.1, "125:140:125,135", 10301);
    ck_assert_int_eq(low_water_mark(&water), 500);
    ck_assert_int_eq(top_at(10302), 900);
    ck_assert_int_eq(water.window.writer_count, 1); // 135 writes above the top
}
END_TEST

START_TEST(a_short_writer_beside_a_long_one_has_a_recent_floor) {
    water_needed();
    for (int64_t i = 1; i <= 1000; i++) {
        char snapshot[60];
        snprintf(snapshot, sizeof snapshot, "99:%d:99,%d", (int)i * 200 + 1, (int)i * 200 - 1);
        water_sample(i * 1000, (uint64_t)i * 200, 10001);
        water_pass(9, snapshot, 10001);
        ck_assert_int_eq(water.window.top, i * 1000);
        ck_assert_int_eq(water.window.writers[0].floor, 0);
        ck_assert_int_eq(water.window.writers[1].floor, (i - 1) * 1000);
        ck_assert_int_le(water.sample_count, 2);
    }
}
END_TEST

START_TEST(the_top_stays_below_writers_that_do_not_fit_in_the_window) {
    struct buffer snapshot = {0};
    buffer_text(&snapshot, "100:2000:100");
    for (int i = 1; i <= LOW_WATER_WRITERS; i++) {
        buffer_format(&snapshot, ",%d", 200 + i);
    }
    water_needed();
    water_sample(500, 200, 10001);
    water_sample(900, 1000, 10201);
    water_pass(9, snapshot.bytes, 10202);
    ck_assert_int_eq(top_at(10203), 500);
    buffer_free(&snapshot);
}
END_TEST

START_TEST(a_sequence_that_goes_back_ends_the_window) {
    water_needed();
    water_sample(500, 120, 10001);
    water_pass(9, "121:121:", 10002);
    water_sample(400, 130, 10201);
    water_pass(0.1, "131:131:", 10202);
    ck_assert_int_eq(top_at(10203), 0);
}
END_TEST

START_TEST(the_mark_never_passes_a_row_that_was_not_looked_at) {
    water_needed();
    water_sample(5000, 120, 10001);
    water_claim((struct low_water_claim){.highest = 777, .full = true, .duration_ms = 9}, "200:200:", 10002);
    ck_assert_int_eq(top_at(10003), 777);
    water_claim((struct low_water_claim){.highest = 4000}, "200:200:", 10004);
    ck_assert_int_eq(top_at(10005), 5000);
    water_sample(6000, 130, 10201);
    water_claim((struct low_water_claim){.lowest = 5001, .highest = 5900, .unfinished = true}, "200:200:", 10202);
    ck_assert_int_eq(top_at(10203), 5000);
    // A sweep finds an event below the mark and defers it.
    water_claim((struct low_water_claim){.lowest = 70, .unfinished = true, .duration_ms = 9}, "200:200:", 14000);
    ck_assert_int_eq(top_at(14001), 69);
}
END_TEST

START_TEST(looks_below_the_mark_every_few_seconds_but_not_more_than_a_twentieth_of_the_time) {
    water_needed();
    water_sample(500, 1, 10001);
    water_pass(9, "200:200:", 10002);
    ck_assert_int_eq(top_at(13001), 500);
    ck_assert_int_eq(top_at(13002), 0);
    water_pass(400, "200:200:", 13002); // a sweep this slow may run only every 8 s
    ck_assert_int_eq(top_at(21001), 500);
    ck_assert_int_eq(top_at(21002), 0);
    water_pass(0.5, "200:200:", 21002); // vacuumed: cheap again
    ck_assert(!water.needed);
}
END_TEST

START_TEST(samples_are_few_and_bounded) {
    water_needed();
    ck_assert(samples_at(10200));
    water_sample(1, 1000, 10200);
    ck_assert(!samples_at(10399));
    for (int i = 1; i < 100000; i++) { // the oldest and the newest are kept
        water_sample(i + 1, 1000 + (uint64_t)i, 10200 + 200 * (uint64_t)i);
    }
    ck_assert_int_le(water.sample_count, LOW_WATER_SAMPLES);
    water_pass(9, "1000:1000:", 10201);
    ck_assert_int_eq(low_water_mark(&water), 1);
    water_pass(9, "9000000:9000000:", 10202);
    ck_assert_int_eq(low_water_mark(&water), water.samples[0].seq);
    ck_assert_int_eq(low_water_mark(&water), 100000);
}
END_TEST

START_TEST(the_gauges_see_a_backlog_below_the_base) {
    low_water_init(&water, 60000);
    top_at(10000);
    queue_scan_timed_out(&water.scan);
    water_claim((struct low_water_claim){.cost.newest = 9000}, "100:100:", 10001);
    ck_assert_int_eq(low_water_pending(&water).top, 9000);
    ck_assert(water.needed); // or a writer that ends below the base would not be noticed
    water_claim((struct low_water_claim){.full = true, .highest = 5, .cost.newest = 9000}, "100:100:", 10002);
    ck_assert_int_eq(low_water_pending(&water).top, 5);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "window", 10);
    tcase_add_test(tcase, no_mark_while_claims_are_cheap);
    tcase_add_test(tcase, a_backlog_has_a_window_until_it_ends);
    tcase_add_test(tcase, the_mark_never_passes_a_seq_whose_writer_may_still_run);
    tcase_add_test(tcase, a_short_writer_beside_a_long_one_has_a_recent_floor);
    tcase_add_test(tcase, the_top_stays_below_writers_that_do_not_fit_in_the_window);
    tcase_add_test(tcase, a_sequence_that_goes_back_ends_the_window);
    tcase_add_test(tcase, the_mark_never_passes_a_row_that_was_not_looked_at);
    tcase_add_test(tcase, looks_below_the_mark_every_few_seconds_but_not_more_than_a_twentieth_of_the_time);
    tcase_add_test(tcase, the_gauges_see_a_backlog_below_the_base);
    tcase_add_test(tcase, samples_are_few_and_bounded);
}

int main(void) {
    return suite_main("low_water", add_tests);
}
