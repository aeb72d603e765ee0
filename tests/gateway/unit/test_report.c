// What a gateway reports to operators, with time given.
#include "gateway/auth/auth_health.h"
#include "gateway/metrics.h"
#include "gateway/report.h"
#include "tests/gateway/unit/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

static const uint64_t second_ms = 1000, minute_ms = 60000;

static bool reports(struct report *report, uint64_t now_ms, const char *lines) {
    struct buffer text = {0};
    report_write(report, now_ms, &text);
    bool found = strstr(text.bytes, lines) != nullptr;
    buffer_free(&text);
    return found;
}

START_TEST(a_report_counts_the_last_ten_minutes) {
    struct report report = {0};
    gateway_metrics_init();
    metric_add(METRIC_STREAM_RESETS, "replay_limit", nullptr, 2);
    metric_add(METRIC_STREAM_RESETS, "id_ahead", nullptr, 1);
    metric_add(METRIC_AUTH, "admitted", nullptr, 50);
    ck_assert(reports(&report, 1003 * minute_ms, "resets 3\nrefused 0\ndeferred 0\n"));
    ck_assert(reports(&report, 1008 * minute_ms, "resets 3\n"));
    metric_add(METRIC_AUTH, "refused", nullptr, 4);
    metric_add(METRIC_STREAM_REFUSED, "full", nullptr, 5);
    ck_assert(reports(&report, 1008 * minute_ms + 1, "resets 3\nrefused 4\ndeferred 5\n"));
    ck_assert(reports(&report, 1014 * minute_ms, "resets 0\nrefused 4\ndeferred 5\n"));
    ck_assert(reports(&report, 5000 * minute_ms, "resets 0\nrefused 0\ndeferred 0\n"));
    metrics_free();
}
END_TEST

START_TEST(auth_is_failing_from_a_lasting_failure_to_a_success_or_silence) {
    auth_health_note_success();
    auth_health_note_failure(minute_ms);
    ck_assert_uint_eq(auth_health_failing_ms(minute_ms + 3 * second_ms), 0);
    auth_health_note_failure(2 * minute_ms);
    ck_assert_uint_eq(auth_health_failing_ms(3 * minute_ms), 2 * minute_ms);
    ck_assert_uint_eq(auth_health_failing_ms(5 * minute_ms), 0);
    auth_health_note_failure(6 * minute_ms);
    ck_assert_uint_eq(auth_health_failing_ms(7 * minute_ms), minute_ms);
    auth_health_note_success();
    ck_assert_uint_eq(auth_health_failing_ms(7 * minute_ms), 0);
}
END_TEST

void report_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "report", 60);
    tcase_add_test(tcase, a_report_counts_the_last_ten_minutes);
    tcase_add_test(tcase, auth_is_failing_from_a_lasting_failure_to_a_success_or_silence);
}
