// What a failed pass counts against: an event, a subscription's condition, or nobody.
#include "common/base/metrics.h"
#include "relay/metrics.h"
#include "tests/relay/unit/store_fake.h"
#include "tests/relay/unit/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>

static void slow_twice(int subscription, const char *key) {
    examine_ends(subscription, key, true);
    ck_assert_int_eq(fake.after_subscription, subscription - 1);
    examine_ends(subscription, key, true);
}

START_TEST(one_bad_row_leaves_the_others_in_the_same_pass) {
    start(false);
    pass_ends(0, "23514");
    ck_assert_int_eq(fake.which, RELAY_SUSPECTS_BATCH);
    list_ends(3);
    retry_ends(nullptr);
    retry_ends("23514");
    ck_assert_int_eq(fake.seq, 2);
    fail_ends(true, false);
    retry_ends(nullptr);
    ck_assert_int_eq(fake.fails, 1);
    ck_assert_int_eq(fake.in_flight, PASS);
}
END_TEST

// A pass that takes too long is done again event by event, each after its conditions were examined.
START_TEST(a_slow_condition_counts_against_its_own_subscription) {
    start(false);
    pass_ends(0, "57014");
    ck_assert_int_eq(fake.which, RELAY_SUSPECTS_BATCH);
    list_ends(3);
    ck_assert_int_eq(fake.seq, 1);
    ck_assert_int_eq(fake.after_subscription, 0);
    slow_twice(7, "7:1");
    ck_assert_int_eq(fake.after_subscription, 7); // it goes on behind it, on the same event
    ck_assert_str_eq(fake.skip, "7:1 ");
    examine_ends(9, "9:1", false); // time was over: the next one begins with it
    ck_assert_int_eq(fake.after_subscription, 8);
    slow_twice(9, "9:1");
    examine_ends(0, "", false);
    ck_assert_int_eq(fake.in_flight, RETRY);
    ck_assert_str_eq(fake.skip, "7:1 9:1 ");
    ck_assert_str_eq(fake.aside, "");
    retry_ends(nullptr);
    ck_assert_int_eq(fake.seq, 2); // another event: only what is aside is known of it
    ck_assert_str_eq(fake.skip, "");
    slow_twice(7, "7:1");
    retry_ends(nullptr);
    slow_twice(7, "7:1"); // the third time
    examine_ends(0, "", false);
    ck_assert_str_eq(fake.aside, "7:1 ");
    retry_ends(nullptr);
    ck_assert_int_eq(fake.fails, 0);
    ck_assert_int_eq(fake.in_flight, PASS); // no condition is tried that was slow three times
    ck_assert_str_eq(fake.skip, "7:1 ");
    ck_assert_str_eq(fake.aside, "7:1 ");
    ck_assert_int_eq((int)metric_value(METRIC_CONDITIONS_SLOW, nullptr, nullptr), 4);
    // Once the database knows it, the database decides; but slow once more, it is aside again.
    fake.put_aside = 1;
    pass_ends(RELAY_BATCH_SIZE, nullptr);
    ck_assert_str_eq(fake.skip, "");
    fake.put_aside = 0;
    pass_ends(0, "57014");
    list_ends(1);
    slow_twice(7, "7:1");
    retry_ends(nullptr);
    ck_assert_str_eq(fake.aside, "7:1 ");
    fake.now_ms += CONDITION_FORGET_MS;
    pass_ends(1, nullptr);
    if (fake.in_flight == LIST) {
        list_ends(0);
    } else {
        timer_fires();
    }
    if (fake.in_flight == LIST) {
        list_ends(0);
    }
    ck_assert_int_eq(fake.in_flight, PASS);
    ck_assert_str_eq(fake.skip, "");
}
END_TEST

START_TEST(a_condition_that_is_slow_once_for_each_event_is_not_blamed) {
    start(false);
    pass_ends(0, "57014");
    list_ends(CONDITION_SLOW_MOST);
    for (int i = 0; i < CONDITION_SLOW_MOST; i++) {
        examine_ends(7, "7:1", true);
        examine_ends(0, "", false);
        ck_assert_str_eq(fake.skip, "");
        retry_ends(nullptr);
    }
    ck_assert_int_eq(fake.in_flight, PASS);
    ck_assert_str_eq(fake.aside, "");
}
END_TEST

START_TEST(an_examination_that_judges_no_condition_gets_more_time) {
    start(false);
    pass_ends(0, "57014");
    list_ends(1);
    examine_ends(1, "1:1", false);
    ck_assert_uint_eq(fake.limit_ms, 500);
    examine_ends(7, "7:1", false); // those before it were judged
    for (unsigned limit_ms = 250; limit_ms < 8000; limit_ms *= 2) {
        ck_assert_uint_eq(fake.limit_ms, limit_ms);
        ck_assert_int_eq(fake.after_subscription, 6);
        examine_ends(7, "7:1", false);
    }
    ends(EXAMINE);
    struct error timeout = sql_failure("57014");
    relay_on_examine(&relay, nullptr, &timeout);
    ck_assert_int_eq(fake.in_flight, RETRY);
    ck_assert(fake.patient);
    ck_assert_str_eq(fake.skip, "");
}
END_TEST

START_TEST(a_fault_of_the_system_while_conditions_are_examined_counts_against_nobody) {
    static const char *const faults[] = {"55P03", "53100", "40P01"};
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        start(false);
        pass_ends(0, "57014");
        list_ends(1);
        ends(EXAMINE);
        struct error error = sql_failure(faults[i]);
        relay_on_examine(&relay, nullptr, &error);
        ck_assert_int_eq(relay.state, RELAY_BACKING_OFF);
        ck_assert_int_eq(fake.fails, 0);
    }
}
END_TEST

START_TEST(more_slow_conditions_than_there_is_room_for_are_forgotten_oldest_first) {
    static struct condition_watch watch;
    watch = (struct condition_watch){0};
    char key[CONDITION_KEY_BYTES];
    const char *aside[CONDITION_WATCH_SLOTS];
    for (int i = 0; i < 1000; i++) {
        snprintf(key, sizeof key, "%d:2147483647", i);
        for (int n = 1; n <= CONDITION_SLOW_MOST; n++) {
            ck_assert(condition_watch_slow(&watch, key, (uint64_t)i) == (n == CONDITION_SLOW_MOST));
        }
    }
    ck_assert_int_eq(condition_watch_aside(&watch, 1000, aside), CONDITION_WATCH_SLOTS);
    for (size_t i = 0; i < CONDITION_WATCH_SLOTS; i++) {
        ck_assert_int_ge(atoi(aside[i]), 1000 - CONDITION_WATCH_SLOTS);
    }
    ck_assert_int_eq(condition_watch_aside(&watch, 1000 + CONDITION_FORGET_MS, aside), 0);
}
END_TEST

START_TEST(faults_of_the_system_never_count) {
    static const char *const faults[] = {"53100", "55P03", "57P01", "58030", "XX000", "40001", "25006"};
    start(false);
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        pass_ends(0, faults[i]);
        ck_assert_int_eq(relay.state, RELAY_BACKING_OFF);
        timer_fires();
    }
    // Class 42 is first tried row by row: it may be a condition's.
    pass_ends(0, "42P01");
    list_ends(2);
    retry_ends("42P01");
    ck_assert_int_eq(relay.state, RELAY_BACKING_OFF);
    timer_fires();
    // Alone too, but for a time-out, which is then the row's own.
    pass_ends(0, "22P02");
    list_ends(2);
    retry_ends("53100");
    ck_assert_int_eq(relay.state, RELAY_BACKING_OFF);
    ck_assert_int_eq(fake.fails, 0);
    timer_fires();
    pass_ends(0, "22P02");
    list_ends(1);
    ck_assert(!fake.patient);
    retry_ends("57014");
    ck_assert_int_eq(fake.in_flight, EXAMINE);
    retry_ends("57014");
    ck_assert(fake.patient);
    ck_assert_int_eq(fake.in_flight, FAIL);
}
END_TEST

START_TEST(backs_off_2_s_doubling_to_1_min_with_jitter) {
    start(false);
    uint64_t expected = 2000;
    for (int i = 0; i < 10; i++) {
        pass_ends(0, "53100");
        ck_assert_msg(fake.wait_ms >= expected * 8 / 10 && fake.wait_ms <= expected * 12 / 10, "failure %d: %d ms", i,
                      (int)fake.wait_ms);
        expected = expected * 2 > 60000 ? 60000 : expected * 2;
        timer_fires();
    }
    pass_ends(3, nullptr);
    list_ends(0);
    pass_ends(0, "53100");
    ck_assert_int_le((int)fake.wait_ms, 2400);
    // A deadlock is tried again soon.
    timer_fires();
    pass_ends(0, "40P01");
    ck_assert_int_le((int)fake.wait_ms, 50);
}
END_TEST

START_TEST(batches_of_requeued_events_alternate_with_passes) {
    start(false);
    fake.now_ms += 1000;
    for (int i = 0; i < 3; i++) { // no time passes
        pass_ends(0, nullptr);
        list_ends(RELAY_BATCH_SIZE);
        ck_assert_uint_eq(fake.retry_count, RELAY_BATCH_SIZE);
        retry_ends(nullptr);
    }
    // A batch that fails counts against no event. Its events are retried one by one, and the next list waits.
    pass_ends(0, nullptr);
    list_ends(2);
    retry_ends("23514");
    retry_ends(nullptr);
    retry_ends("23514");
    ck_assert_int_eq(fake.seq, 2);
    fail_ends(true, false);
    ck_assert_int_eq(fake.fails, 1);
    pass_ends(0, nullptr);
    ck_assert_int_eq(fake.in_flight, WAIT);
}
END_TEST

void blame_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "blame", 10);
    tcase_add_test(tcase, one_bad_row_leaves_the_others_in_the_same_pass);
    tcase_add_test(tcase, a_slow_condition_counts_against_its_own_subscription);
    tcase_add_test(tcase, a_condition_that_is_slow_once_for_each_event_is_not_blamed);
    tcase_add_test(tcase, an_examination_that_judges_no_condition_gets_more_time);
    tcase_add_test(tcase, a_fault_of_the_system_while_conditions_are_examined_counts_against_nobody);
    tcase_add_test(tcase, more_slow_conditions_than_there_is_room_for_are_forgotten_oldest_first);
    tcase_add_test(tcase, faults_of_the_system_never_count);
    tcase_add_test(tcase, backs_off_2_s_doubling_to_1_min_with_jitter);
    tcase_add_test(tcase, batches_of_requeued_events_alternate_with_passes);
}
