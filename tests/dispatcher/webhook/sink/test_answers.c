// What an answer, or the lack of one, means for the job.
#include "tests/dispatcher/webhook/sink/world.h"
#include "tests/support/loop.h"
#include "tests/support/script_server.h"
#include <stdio.h>
#include <string.h>

static const struct {
    int status;
    const char *headers;
    enum verdict verdict;
    enum attempt_class class;
    uint64_t after_ms;
    bool disables, pauses;
} answers[] = {
    {204, nullptr, VERDICT_DELIVERED, CLASS_DELIVERED, 0, false, false},
    {302, "Location: http://127.0.0.1/\r\n", VERDICT_RETRY, CLASS_REJECTED, 0, false, false},
    {400, nullptr, VERDICT_RETRY, CLASS_HTTP_4XX, 0, false, false},
    {410, nullptr, VERDICT_REJECTED, CLASS_HTTP_4XX, 0, true, false},
    {429, "Retry-After: 3\r\n", VERDICT_RETRY, CLASS_HTTP_4XX, 3000, false, true},
    {500, "Retry-After: 3\r\n", VERDICT_RETRY, CLASS_HTTP_5XX, 3000, false, false},
    {503, "Retry-After: 3\r\n", VERDICT_RETRY, CLASS_HTTP_5XX, 3000, false, true},
    {503, "webhook-delivery: abort-message\r\n", VERDICT_ABORTED, CLASS_ABORTED, 0, false, false},
    {422, "webhook-delivery: abort-message\r\n", VERDICT_ABORTED, CLASS_ABORTED, 0, false, false},
    {200, "webhook-delivery: disable\r\n", VERDICT_DELIVERED, CLASS_DELIVERED, 0, true, false},
};

START_TEST(answers_are_classified) {
    start(false);
    prepare_usual();
    receiver_answer(receiver, answers[_i].status, answers[_i].headers, 0);
    struct result result = send_delivery(&usual);
    ck_assert_int_eq(result.outcome.status, answers[_i].status);
    ck_assert_int_eq(result.outcome.verdict, answers[_i].verdict);
    ck_assert_int_eq(result.outcome.class, answers[_i].class);
    ck_assert_uint_eq(result.outcome.after_ms, answers[_i].after_ms);
    ck_assert_int_eq(result.outcome.disable_subscription, answers[_i].disables);
    ck_assert_int_eq(result.outcome.pause_endpoint, answers[_i].pauses);
    if (answers[_i].verdict != VERDICT_DELIVERED) {
        char text[80];
        snprintf(text, sizeof text, "the receiver answered %d%s", answers[_i].status,
                 answers[_i].status == 302 ? ", a redirect to http://127.0.0.1/" : "");
        ck_assert_str_eq(result.error, text);
    }
    stop();
}
END_TEST

// The status came, whatever becomes of the body.
static const struct {
    const char *answer;
    enum script_then then;
    int status;
    enum verdict verdict;
    enum attempt_class class;
    uint64_t after_ms;
} broken_bodies[] = {
    {"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nshort", THEN_CLOSE, 200, VERDICT_DELIVERED, CLASS_DELIVERED, 0},
    {"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n", THEN_RESET, 200, VERDICT_DELIVERED, CLASS_DELIVERED, 0},
    {"HTTP/1.1 202 Accepted\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nsho", THEN_CLOSE, 202, VERDICT_DELIVERED,
     CLASS_DELIVERED, 0},
    {"HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n", THEN_DRIP, 200, VERDICT_DELIVERED, CLASS_DELIVERED, 0},
    {"HTTP/1.1 503 No\r\nRetry-After: 3\r\nContent-Length: 10\r\n\r\nshort", THEN_CLOSE, 503, VERDICT_RETRY,
     CLASS_HTTP_5XX, 3000},
    {"HTTP/1.1 422 No\r\nContent-Length: 10\r\n\r\n", THEN_RESET, 422, VERDICT_RETRY, CLASS_HTTP_4XX, 0},
};

START_TEST(a_status_counts_though_its_body_breaks_off) {
    start(false);
    struct script_server server;
    script_server_start(&server, &loop);
    server.script = (struct script){.answer = broken_bodies[_i].answer, .then = broken_bodies[_i].then, .filler = "x"};
    struct error error;
    struct result result;
    // The deadline grows until the head arrives in time.
    for (int deadline_ms = 300;; deadline_ms *= 2) {
        ck_assert_msg(prepare(&error, "{\"url\":\"http://127.0.0.1:%d/\",\"allow_http\":true,\"deadline_ms\":%d}",
                              server.port, deadline_ms),
                      "%s", error.text);
        result = send_delivery(&usual);
        if (result.outcome.status != 0 || result.outcome.class != CLASS_TIMEOUT || broken_bodies[_i].status == 0) {
            break;
        }
        sink.forget(sink.arg, &subscription);
    }
    ck_assert_int_eq(result.outcome.status, broken_bodies[_i].status);
    ck_assert_int_eq(result.outcome.verdict, broken_bodies[_i].verdict);
    ck_assert_int_eq(result.outcome.class, broken_bodies[_i].class);
    ck_assert_uint_eq(result.outcome.after_ms, broken_bodies[_i].after_ms);
    uv_close((uv_handle_t *)&server.listener, nullptr);
    stop();
}
END_TEST

START_TEST(a_status_policy_is_a_setting) {
    start(false);
    struct error error;
    ck_assert_msg(prepare(&error, "{\"url\":\"%s\",\"allow_http\":true,\"statuses\":{\"404\":\"reject\"}}",
                          receiver_url(receiver)),
                  "%s", error.text);
    receiver_answer(receiver, 404, "Retry-After: 3\r\n", 0);
    struct result result = send_delivery(&usual);
    ck_assert_int_eq(result.outcome.verdict, VERDICT_REJECTED);
    ck_assert_int_eq(result.outcome.class, CLASS_HTTP_4XX);
    ck_assert_uint_eq(result.outcome.after_ms, 0);
    stop();
}
END_TEST

START_TEST(a_slow_receiver_is_a_timeout) {
    start(false);
    struct error error;
    ck_assert_msg(prepare(&error, "{\"url\":\"%s\",\"allow_http\":true,\"deadline_ms\":200}", receiver_url(receiver)),
                  "%s", error.text);
    receiver_hold(receiver, "");
    struct result result = {0};
    sink.send(sink.arg, &usual, on_done, &result);
    loop_turn_until(&loop, &result.calls, 1, 400, "the end at its deadline");
    ck_assert_int_eq(result.outcome.verdict, VERDICT_RETRY);
    ck_assert_int_eq(result.outcome.class, CLASS_TIMEOUT);
    ck_assert_int_eq(result.outcome.status, 0);
    ck_assert_double_ge(result.outcome.total_ms, 198);
    ck_assert_str_ne(result.error, "");
    stop();
}
END_TEST

// The deadline is shorter than the default connect timeout, so without the setting the class would be timeout.
START_TEST(the_connect_timeout_ends_a_silent_handshake) {
    start(false);
    struct script_server server;
    script_server_start(&server, &loop);
    server.script = (struct script){0};
    struct error error;
    ck_assert_msg(prepare(&error, "{\"url\":\"https://127.0.0.1:%d/\",\"connect_timeout_ms\":300,\"deadline_ms\":4500}",
                          server.port),
                  "%s", error.text);
    struct result result = send_delivery(&usual);
    for (int i = 0; i < 20 && result.outcome.class == CLASS_CONNECT; i++) { // a stall before TCP was connected
        result = send_delivery(&usual);
    }
    ck_assert_int_eq(result.outcome.verdict, VERDICT_RETRY);
    ck_assert_int_eq(result.outcome.class, CLASS_TLS);
    uv_close((uv_handle_t *)&server.listener, nullptr);
    stop();
}
END_TEST

START_TEST(a_denied_address_is_rejected) {
    fixture_own_network();
    start(false);
    struct error error;
    ck_assert(
        prepare(&error, "{\"url\":\"https://10.0.0.1/\"}")); // settings are good; the address is judged when sent to
    struct result result = send_delivery(&usual);
    ck_assert_int_eq(result.outcome.verdict, VERDICT_REJECTED);
    ck_assert_int_eq(result.outcome.class, CLASS_EGRESS_DENIED);
    ck_assert_ptr_nonnull(strstr(result.error, "private"));
    stop();
}
END_TEST

void answers_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "answers", 20);
    tcase_add_loop_test(tcase, answers_are_classified, 0, (int)(sizeof answers / sizeof *answers));
    tcase_add_loop_test(tcase, a_status_counts_though_its_body_breaks_off, 0,
                        (int)(sizeof broken_bodies / sizeof *broken_bodies));
    tcase_add_test(tcase, a_status_policy_is_a_setting);
    tcase_add_test(tcase, a_slow_receiver_is_a_timeout);
    tcase_add_test(tcase, the_connect_timeout_ends_a_silent_handshake);
    tcase_add_test(tcase, a_denied_address_is_rejected);
}
