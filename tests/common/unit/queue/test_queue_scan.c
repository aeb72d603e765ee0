// A scan of a model index: finished rows in one range of seqs, and at most one row that waits.
#include "common/queue/queue_scan.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <string.h>
#include <sys/param.h>

static struct queue_scan scan;
static struct {
    int64_t dead_from, newest; // each seq between them has `density` finished rows
    int density;
    int64_t waiting;  // 0: none
    int64_t capacity; // 0: unknown
    int64_t most_entries, steps;
    uint64_t now_ms;
} queue;

static void start(int64_t newest, int density) {
    scan = (struct queue_scan){0};
    memset(&queue, 0, sizeof queue);
    queue.newest = newest;
    queue.dead_from = newest + 1;
    queue.density = density;
    queue.now_ms = 1000;
}

static bool next_is_step(void) {
    queue_scan_next(&scan, queue.now_ms);
    return scan.kind == SCAN_STEP;
}

static void claim(void) {
    queue.now_ms++;
    bool step = next_is_step();
    struct scan_range range = scan.range;
    int64_t dead = MIN(range.highest, queue.newest) - MAX(range.lowest, queue.dead_from) + 1;
    struct scan_cost cost = {MAX(dead, 0) * queue.density, queue.newest, queue.capacity};
    if (range.lowest <= queue.waiting && queue.waiting <= range.highest) {
        queue.waiting = 0;
    }
    queue.most_entries = MAX(queue.most_entries, cost.entries);
    queue.steps += step;
    queue_scan_done(&scan, &(struct scan_result){INT64_MAX, false, SCAN_CHEAP_MS, cost}, queue.now_ms);
}

static void settle(void) {
    do {
        claim();
        ck_assert_int_lt(queue.steps, 10000000);
    } while (queue_scan_due_ms(&scan) <= queue.now_ms);
}

static void grow(int64_t entries) {
    for (int64_t i = 0; i < entries; i += 10000) {
        queue.newest += 10000 / queue.density;
        queue.now_ms += scan.base > 0 ? 0 : 1000;
        claim();
    }
    settle();
}

START_TEST(a_vacuumed_queue_takes_no_steps) {
    start(INT64_C(1) << 53, 1);
    settle();
    scan.from = 1000;
    queue_scan_hint(&scan, 5);
    ck_assert_int_eq(queue_scan_next(&scan, queue.now_ms).lowest, 5);
    queue_scan_hint(&scan, INT64_MIN);
    ck_assert_int_eq(queue_scan_next(&scan, queue.now_ms).lowest, 0);
    ck_assert_uint_eq(queue_scan_due_ms(&scan), UINT64_MAX);
    ck_assert_int_eq(queue.steps, 0);
}
END_TEST

START_TEST(no_claim_grows_with_the_finished_rows) {
    start(INT64_C(1) << 53, _i ? 100 : 1);
    settle();
    grow(200000000);
    ck_assert_int_le(queue.most_entries, 3 * SCAN_ENTRIES);
}
END_TEST

START_TEST(work_below_the_base_is_found_at_once_if_it_is_named_and_later_if_not) {
    start(1000000, 1);
    settle();
    grow(1000000);
    queue.waiting = 1500000;
    queue_scan_hint(&scan, queue.waiting);
    queue_scan_hint(&scan, 1600000);
    claim();
    ck_assert_int_eq(queue.waiting, 0);
    queue.waiting = 1400000; // behind the sweep that is under way
    queue_scan_hint(&scan, queue.waiting);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
    queue.waiting = 7;
    ck_assert_uint_le(queue_scan_due_ms(&scan), queue.now_ms + SCAN_REST_MOST_MS);
    queue.now_ms = queue_scan_due_ms(&scan);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
}
END_TEST

START_TEST(the_base_returns_to_0_after_a_vacuum) {
    start(1000000, 1);
    grow(1000000);
    ck_assert_int_gt(scan.base, 0);
    queue.density = 0;
    queue.now_ms += SCAN_REST_MOST_MS;
    settle();
    ck_assert_int_eq(scan.base, 0);
}
END_TEST

START_TEST(a_first_claim_that_times_out_is_repeated_in_steps) {
    start(INT64_C(1) << 53, 1);
    queue.dead_from -= 100000000;
    queue.waiting = queue.dead_from + 5;
    ck_assert(!next_is_step());
    queue_scan_timed_out(&scan);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
    ck_assert_int_le(queue.most_entries, 1000000);
    ck_assert_int_le(queue.steps, 1100 + 100000000 / SCAN_ENTRIES);
}
END_TEST

// The sequence jumps, the next claim times out, and an event waits behind the gap.
START_TEST(a_sweep_crosses_a_gap_in_few_steps) {
    static const struct {
        int64_t gap, dead, most_steps;
    } cases[] = {{INT64_C(1) << 50, 10, 1},
                 {INT64_C(1) << 50, 200000, 20},
                 {500000000, 200000, 25},
                 {INT64_C(1) << 32, 3000000, 80}};
    start(1000, 1);
    settle();
    queue.waiting = queue.dead_from = queue.newest + cases[_i].gap;
    queue.newest = queue.dead_from + cases[_i].dead;
    queue.capacity = cases[_i].dead + 400;
    queue_scan_recheck(&scan);
    ck_assert(!next_is_step());
    queue_scan_timed_out(&scan);
    settle();
    ck_assert_int_eq(queue.waiting, 0);
    ck_assert_int_le(queue.steps, cases[_i].most_steps);
    ck_assert_int_le(queue.most_entries, 1000000);
}
END_TEST

// The finished rows reach further back than the size of the index suggests.
START_TEST(leaps_that_land_among_finished_rows_get_shorter) {
    start(INT64_C(1) << 40, 1);
    queue.dead_from -= 10000000;
    queue.capacity = 1000000;
    for (int sweeps = 0; sweeps < 7; sweeps++) {
        queue.now_ms += SCAN_REST_MOST_MS;
        queue.most_entries = 0;
        settle();
    }
    ck_assert_int_le(queue.most_entries, 1000000);
}
END_TEST

START_TEST(a_backlog_that_was_worked_off_makes_only_one_step_long) {
    start(100000000, 1);
    settle();
    grow(100000);
    queue.dead_from = 50000000;
    for (int sweeps = 0; sweeps < 6; sweeps++) {
        queue.now_ms += SCAN_REST_MOST_MS;
        queue.most_entries = 0;
        settle();
        ck_assert(sweeps == 0 || queue.most_entries <= 1000000);
    }
    ck_assert_int_le(queue.most_entries, 3 * SCAN_ENTRIES);
}
END_TEST

START_TEST(the_base_follows_a_sequence_that_goes_back) {
    start(1000000, 1);
    grow(1000000);
    queue.newest = 1500000;
    queue.now_ms += SCAN_PAUSE_MS;
    claim();
    ck_assert_int_eq(scan.base, 1500001);
}
END_TEST

START_TEST(older_work_does_not_wait_for_a_long_backlog) {
    start(1000000, 1);
    grow(1000000);
    queue_scan_hint(&scan, 1500000);
    int64_t front = 1500000;
    int restarts = 0;
    for (; queue.now_ms < 62000; queue.now_ms += 100) { // a receiver takes ten jobs a second
        if (next_is_step()) {
            restarts += scan.range.lowest == 0;
            int64_t stopped_at = front <= scan.range.highest ? ++front : INT64_MAX;
            queue_scan_done(&scan, &(struct scan_result){stopped_at, stopped_at < INT64_MAX, 1, {1, queue.newest, 0}},
                            queue.now_ms);
        }
        ck_assert(!next_is_step());
    }
    ck_assert_int_gt(restarts, 1);
    ck_assert_int_gt(front, 1500000 + 500);
}
END_TEST

START_TEST(a_first_step_that_times_out_gets_shorter) {
    start(INT64_C(1) << 40, 1);
    ck_assert(!next_is_step());
    queue_scan_timed_out(&scan);
    claim();
    ck_assert(next_is_step());
    int64_t highest = scan.range.highest;
    queue_scan_timed_out(&scan);
    claim();
    ck_assert(next_is_step());
    ck_assert_int_lt(scan.range.highest, highest);
}
END_TEST

START_TEST(claims_go_on_behind_their_work_and_return_to_the_base_after_a_pause) {
    start(1000, 1);
    uint64_t took_ms = _i ? 100 : 1, pause_ms = _i ? 2000 : SCAN_PAUSE_MS;
    ck_assert_int_eq(queue_scan_next(&scan, 1000).lowest, 0);
    queue_scan_done(&scan, &(struct scan_result){.next = 500, .took_ms = took_ms}, 1000);
    ck_assert_int_eq(queue_scan_next(&scan, 1001).lowest, 500);
    queue_scan_hint(&scan, 550); // while the claim runs
    queue_scan_done(&scan, &(struct scan_result){.next = 600}, 1001);
    ck_assert_int_eq(queue_scan_next(&scan, 1002).lowest, 550);
    ck_assert_int_eq(queue_scan_next(&scan, 999 + pause_ms).lowest, 550); // that claim failed
    ck_assert_int_eq(queue_scan_next(&scan, 1000 + pause_ms).lowest, 0);
}
END_TEST

START_TEST(a_stored_start_spares_the_first_claim_but_hides_nothing) {
    start(6000000, 1);
    queue.dead_from = 1000000;
    queue.waiting = 7;
    queue_scan_start_at(&scan, 5999000, queue.now_ms);
    settle();
    ck_assert_int_eq(queue.most_entries, 1001);
    queue.now_ms += SCAN_REST_MOST_MS;
    settle();
    ck_assert_int_eq(queue.waiting, 0);
}
END_TEST

START_TEST(a_queue_of_seconds_is_swept_in_few_narrow_steps) {
    constexpr int NOW_S = 1800000000;
    constexpr int HOUR_S = 3600;
    scan = (struct queue_scan){.most_width = HOUR_S, .most_seqs = (int64_t)24 * HOUR_S};
    struct scan_result empty = {.next = NOW_S, .cost = {.entries = SCAN_ENTRIES + 1, .newest = NOW_S - 1}};
    int claims = 0;
    do {
        struct scan_range range = queue_scan_next(&scan, 1000);
        ck_assert(scan.kind != SCAN_STEP || range.lowest == 0 || range.highest - range.lowest < HOUR_S);
        queue_scan_done(&scan, &empty, 1000);
        empty.cost.entries = 0;
        claims++;
    } while (queue_scan_due_ms(&scan) == 0);
    ck_assert_msg(claims > 48 && claims < 80, "%d claims", claims);
}
END_TEST

void queue_scan_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "scan", 60);
    tcase_add_loop_test(tcase, claims_go_on_behind_their_work_and_return_to_the_base_after_a_pause, 0, 2);
    tcase_add_test(tcase, a_stored_start_spares_the_first_claim_but_hides_nothing);
    tcase_add_test(tcase, a_queue_of_seconds_is_swept_in_few_narrow_steps);
    tcase_add_test(tcase, a_vacuumed_queue_takes_no_steps);
    tcase_add_loop_test(tcase, no_claim_grows_with_the_finished_rows, 0, 2);
    tcase_add_test(tcase, work_below_the_base_is_found_at_once_if_it_is_named_and_later_if_not);
    tcase_add_test(tcase, the_base_returns_to_0_after_a_vacuum);
    tcase_add_test(tcase, a_first_claim_that_times_out_is_repeated_in_steps);
    tcase_add_loop_test(tcase, a_sweep_crosses_a_gap_in_few_steps, 0, 4);
    tcase_add_test(tcase, leaps_that_land_among_finished_rows_get_shorter);
    tcase_add_test(tcase, a_backlog_that_was_worked_off_makes_only_one_step_long);
    tcase_add_test(tcase, older_work_does_not_wait_for_a_long_backlog);
    tcase_add_test(tcase, a_first_step_that_times_out_gets_shorter);
    tcase_add_test(tcase, the_base_follows_a_sequence_that_goes_back);
}
