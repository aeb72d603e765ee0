// Requests in flight: many at once, and while the settings or the sink go away.
#include "tests/dispatcher/webhook/sink/world.h"
#include "tests/support/loop.h"
#include <stdio.h>

START_TEST(settings_may_go_while_a_send_is_in_flight) {
    start(false);
    prepare_usual();
    struct result result = {0};
    sink.send(sink.arg, &usual, on_done, &result);
    sink.forget(sink.arg, &subscription);
    while (result.calls == 0) {
        uv_run(&loop, UV_RUN_DEFAULT);
    }
    ck_assert_int_eq(result.outcome.verdict, VERDICT_DELIVERED);
    stop();
}
END_TEST

START_TEST(closing_loses_what_is_in_flight) {
    start(false);
    prepare_usual();
    receiver_hold(receiver, "");
    struct result results[3] = {0};
    for (int i = 0; i < 3; i++) {
        sink.send(sink.arg, &usual, on_done, &results[i]);
    }
    bool closed = false;
    sink.forget(sink.arg, &subscription);
    sink.close(sink.arg, on_sink_closed, &closed);
    while (!closed) {
        uv_run(&loop, UV_RUN_DEFAULT);
    }
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(results[i].calls, 1);
        ck_assert_int_eq(results[i].outcome.verdict, VERDICT_RETRY);
        ck_assert_int_eq(results[i].outcome.class, CLASS_LOST);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

struct many {
    int left, in_flight, done, connected, failed;
};

static void on_one_of_many(void *arg, const struct attempt_outcome *outcome) {
    struct many *many = arg;
    many->in_flight--;
    many->done++;
    many->connected += outcome->connect_ms > 0;
    many->failed += outcome->class != CLASS_DELIVERED;
    if (many->left > 0) {
        many->left--;
        many->in_flight++;
        sink.send(sink.arg, &usual, on_one_of_many, many);
    } else if (many->in_flight == 0) {
        uv_stop(&loop);
    }
}

START_TEST(field_7_ports_are_not_used_up) {
    constexpr int REQUESTS = 20000;
    constexpr int CONCURRENT = 64;
    start(false);
    prepare_usual();
    struct many many = {.left = REQUESTS - CONCURRENT, .in_flight = CONCURRENT};
    for (int i = 0; i < CONCURRENT; i++) {
        sink.send(sink.arg, &usual, on_one_of_many, &many);
    }
    while (many.done < REQUESTS) {
        uv_run(&loop, UV_RUN_DEFAULT);
    }
    ck_assert_int_eq(many.failed, 0);
    ck_assert_msg(many.connected < REQUESTS / 20, "%d connections for %d requests", many.connected, REQUESTS);
    ck_assert_int_eq(receiver_count(receiver), REQUESTS);
    stop();
}
END_TEST

// Each request has a clock of its own: neither waits for another's deadline, nor gets less because another was slow.
START_TEST(field_8_nobody_waits_for_the_slowest_of_a_batch) {
    start(false);
    struct receiver *slow = receiver_start();
    receiver_hold(slow, "");
    struct subscription slow_one = subscription;
    char slow_settings[200];
    struct error error;
    snprintf(slow_settings, sizeof slow_settings, "{\"url\":\"%s\",\"allow_http\":true}", receiver_url(slow));
    slow_one.settings = slow_settings;
    ck_assert(sink.prepare(sink.arg, &slow_one, &error));
    prepare_usual();
    struct delivery to_slow = usual;
    to_slow.subscription = &slow_one;
    struct result late[5] = {0}, quick[50] = {0};
    for (int i = 0; i < 5; i++) {
        sink.send(sink.arg, &to_slow, on_done, &late[i]);
    }
    for (int i = 0; i < 50; i++) {
        sink.send(sink.arg, &usual, on_done, &quick[i]);
    }
    for (int i = 0; i < 50; i++) {
        while (quick[i].calls == 0) {
            uv_run(&loop, UV_RUN_DEFAULT);
        }
        ck_assert_int_eq(quick[i].outcome.class, CLASS_DELIVERED);
    }
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(late[i].calls, 0); // still on their way when the others are done
    }
    receiver_release(slow);
    for (int i = 0; i < 5; i++) {
        while (late[i].calls == 0) {
            uv_run(&loop, UV_RUN_DEFAULT);
        }
        ck_assert_int_eq(late[i].outcome.class, CLASS_DELIVERED);
    }
    sink.forget(sink.arg, &slow_one);
    // Of those that are late together each has its whole deadline, and no more.
    snprintf(slow_settings, sizeof slow_settings, "{\"url\":\"%s\",\"allow_http\":true,\"deadline_ms\":300}",
             receiver_url(slow));
    ck_assert(sink.prepare(sink.arg, &slow_one, &error));
    receiver_hold(slow, "");
    struct result timed[5] = {0};
    for (int i = 0; i < 5; i++) {
        sink.send(sink.arg, &to_slow, on_done, &timed[i]);
    }
    loop_turn_until(&loop, &timed[4].calls, 1, 600, "the last one's end");
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(timed[i].calls, 1);
        ck_assert_int_eq(timed[i].outcome.class, CLASS_TIMEOUT);
        ck_assert_double_ge(timed[i].outcome.total_ms, 298);
    }
    sink.forget(sink.arg, &slow_one);
    stop();
}
END_TEST

void in_flight_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "in_flight", 20);
    tcase_add_test(tcase, settings_may_go_while_a_send_is_in_flight);
    tcase_add_test(tcase, closing_loses_what_is_in_flight);
    TCase *field = suite_case(suite, "in_flight_field", 300);
    tcase_add_test(field, field_7_ports_are_not_used_up);
    tcase_add_test(field, field_8_nobody_waits_for_the_slowest_of_a_batch);
}
