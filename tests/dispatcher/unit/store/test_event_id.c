#include "dispatcher/store/event_id.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"

START_TEST(event_ids_and_times_match_known_values) {
    static const struct {
        int64_t occurred_us, seq;
        const char *id, *time;
    } cases[] = {
        {0, 1, "00000000-0000-7000-8000-000000000001", "1970-01-01T00:00:00.000000Z"},
        {1709164800001002, 42, "018df229-2801-7002-8000-00000000002a", "2024-02-29T00:00:00.001002Z"},
        {253402300799999999, 4611686018427387903, "e677d21f-dbff-73e7-bfff-ffffffffffff",
         "9999-12-31T23:59:59.999999Z"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char id[EVENT_ID_BYTES], time[EVENT_TIME_BYTES];
        event_id_write(id, cases[i].occurred_us, cases[i].seq);
        event_time_write(time, cases[i].occurred_us);
        ck_assert_str_eq(id, cases[i].id);
        ck_assert_str_eq(time, cases[i].time);
    }
}
END_TEST

void event_id_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "event_id", 30);
    tcase_add_test(tcase, event_ids_and_times_match_known_values);
}
