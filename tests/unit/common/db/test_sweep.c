// Sweeps on a model index: finished rows in one range of seqs, and at most one row that waits.
#include "common/db/sweep.h"
#include "tests/support/fixture.h"
#include "tests/unit/common/tests.h"
#include <string.h>
#include <sys/param.h>

static struct sweep sweep;
static struct {
    int64_t dead_from, newest; // each seq between them has `density` finished rows
    int density;
    int64_t waiting; // 0: none
    int64_t most_entries, steps;
    uint64_t now_ms;
} queue;

static void start(int64_t newest, int density) {
    sweep = (struct sweep){0};
    memset(&queue, 0, sizeof queue);
    queue.newest = newest;
    queue.dead_from = newest + 1;
    queue.density = density;
    queue.now_ms = 1000;
}

static void claim(void) {
    bool step = sweep_begin(&sweep, ++queue.now_ms);
    struct sweep_range range = step ? sweep.step : (struct sweep_range){sweep.base, INT64_MAX};
    int64_t dead = MIN(range.highest, queue.newest) - MAX(range.lowest, queue.dead_from) + 1;
    struct sweep_walk walk = {MAX(dead, 0) * queue.density, queue.newest};
    if (range.lowest <= queue.waiting && queue.waiting <= range.highest) {
        queue.waiting = 0;
    }
    queue.most_entries = MAX(queue.most_entries, walk.entries);
    queue.steps += step;
    sweep_end(&sweep, &walk, INT64_MAX, queue.now_ms);
}

static void settle(void) {
    do {
        claim();
        ck_assert_int_lt(queue.steps, 10000000);
    } while (sweep_due_ms(&sweep) <= queue.now_ms);
}

static void grow(int64_t entries) {
    for (int64_t i = 0; i < entries; i += 10000) {
        queue.newest += 10000 / queue.density;
        claim();
    }
    settle();
}

START_TEST(a_vacuumed_queue_takes_no_steps) {
    start(INT64_C(1) << 53, 1);
    settle();
    ck_assert_int_eq(sweep_clamp(&sweep, 5), 5);
    ck_assert_int_eq(sweep_clamp(&sweep, INT64_MIN), 0);
    ck_assert_uint_eq(sweep_due_ms(&sweep), UINT64_MAX);
    ck_assert_int_eq(queue.steps, 0);
}
END_TEST

START_TEST(no_claim_grows_with_the_finished_rows) {
    start(INT64_C(1) << 53, _i ? 100 : 1);
    settle();
    grow(200000000);
    ck_assert_int_le(queue.most_entries, 3 * SWEEP_ENTRIES);
}
END_TEST

START_TEST(work_below_the_base_is_found_at_once_if_it_is_named_and_later_if_not) {
    start(1000000, 1);
    settle();
    grow(1000000);
    queue.waiting = 1500000;
    ck_assert_int_eq(sweep_clamp(&sweep, queue.waiting), sweep.base);
    sweep_clamp(&sweep, 1600000);
    claim();
    ck_assert_int_eq(queue.waiting, 0);
    queue.waiting = 1400000; // behind the sweep that is under way
    sweep_clamp(&sweep, queue.waiting);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
    queue.waiting = 7;
    ck_assert_uint_le(sweep_due_ms(&sweep), queue.now_ms + SWEEP_REST_MOST_MS);
    queue.now_ms = sweep_due_ms(&sweep);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
}
END_TEST

START_TEST(the_base_returns_to_0_after_a_vacuum) {
    start(1000000, 1);
    grow(1000000);
    ck_assert_int_gt(sweep.base, 0);
    queue.density = 0;
    queue.now_ms += SWEEP_REST_MOST_MS;
    settle();
    ck_assert_int_eq(sweep.base, 0);
}
END_TEST

START_TEST(a_first_claim_that_times_out_is_repeated_in_steps) {
    start(INT64_C(1) << 53, 1);
    queue.dead_from -= 100000000;
    queue.waiting = queue.dead_from + 5;
    ck_assert(!sweep_begin(&sweep, queue.now_ms));
    sweep_timed_out(&sweep);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
    ck_assert_int_le(queue.most_entries, 1000000);
    ck_assert_int_le(queue.steps, 1100 + 100000000 / SWEEP_ENTRIES);
}
END_TEST

START_TEST(a_backlog_that_was_worked_off_makes_only_one_step_long) {
    start(100000000, 1);
    settle();
    grow(100000);
    queue.dead_from = 50000000;
    for (int sweeps = 0; sweeps < 6; sweeps++) {
        queue.now_ms += SWEEP_REST_MOST_MS;
        queue.most_entries = 0;
        settle();
        ck_assert(sweeps == 0 || queue.most_entries <= 1000000);
    }
    ck_assert_int_le(queue.most_entries, 3 * SWEEP_ENTRIES);
}
END_TEST

START_TEST(the_base_follows_a_sequence_that_goes_back) {
    start(1000000, 1);
    grow(1000000);
    queue.newest = 1500000;
    claim();
    ck_assert_int_eq(sweep.base, 1500001);
}
END_TEST

START_TEST(older_work_does_not_wait_for_a_long_backlog) {
    start(1000000, 1);
    grow(1000000);
    sweep_clamp(&sweep, 1500000);
    int64_t front = 1500000;
    int restarts = 0;
    for (; queue.now_ms < 62000; queue.now_ms += 100) { // a receiver takes ten jobs a second
        if (sweep_begin(&sweep, queue.now_ms)) {
            restarts += sweep.step.lowest == 0;
            int64_t stopped_at = front <= sweep.step.highest ? ++front : INT64_MAX;
            sweep_end(&sweep, &(struct sweep_walk){1, queue.newest}, stopped_at, queue.now_ms);
        }
        ck_assert(!sweep_begin(&sweep, queue.now_ms));
    }
    ck_assert_int_gt(restarts, 1);
    ck_assert_int_gt(front, 1500000 + 500);
}
END_TEST

START_TEST(a_first_step_that_times_out_gets_shorter) {
    start(INT64_C(1) << 40, 1);
    sweep_timed_out(&sweep);
    claim();
    ck_assert(sweep_begin(&sweep, queue.now_ms));
    int64_t highest = sweep.step.highest;
    sweep_timed_out(&sweep);
    claim();
    ck_assert(sweep_begin(&sweep, queue.now_ms));
    ck_assert_int_lt(sweep.step.highest, highest);
}
END_TEST

void sweep_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "sweep", 60);
    tcase_add_test(tcase, a_vacuumed_queue_takes_no_steps);
    tcase_add_loop_test(tcase, no_claim_grows_with_the_finished_rows, 0, 2);
    tcase_add_test(tcase, work_below_the_base_is_found_at_once_if_it_is_named_and_later_if_not);
    tcase_add_test(tcase, the_base_returns_to_0_after_a_vacuum);
    tcase_add_test(tcase, a_first_claim_that_times_out_is_repeated_in_steps);
    tcase_add_test(tcase, a_backlog_that_was_worked_off_makes_only_one_step_long);
    tcase_add_test(tcase, older_work_does_not_wait_for_a_long_backlog);
    tcase_add_test(tcase, a_first_step_that_times_out_gets_shorter);
    tcase_add_test(tcase, the_base_follows_a_sequence_that_goes_back);
}
