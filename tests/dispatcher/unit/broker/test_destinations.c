// A failing destination takes neither the claims nor the time of the others.
#include "dispatcher/broker/destinations.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <stdio.h>

static struct destinations all;
static uint64_t now_ms;

static void set_up(void) {
    all = (struct destinations){0};
    now_ms = 1000;
}

static void tear_down(void) {
    destinations_close(&all);
}

// Ends a batch of one message, and returns the delay of its retry.
static uint64_t end(const char *name, enum route route, enum broker_result result, uint64_t took_ms) {
    struct broker_fault fault = {.of_destination = true};
    struct broker_message message = {.destination = name, .result = result, .fault = &fault};
    now_ms += took_ms;
    destinations_review(&all, now_ms);
    return destinations_learn(&all, &message, route, took_ms, now_ms);
}

// How the next message would be sent.
static enum route route_of(const char *name) {
    struct broker_message message = {.destination = name};
    enum route route = destinations_route(&all, &message, now_ms);
    ck_assert_int_eq(message.result, route == ROUTE_NONE ? BROKER_FAILED : BROKER_OPEN);
    broker_message_close(&message);
    return route;
}

START_TEST(retries_are_spaced_for_one_destination_or_many) {
    static const int counts[] = {1, 4, 200, 50000};
    uint64_t delay_ms = 0;
    char name[16];
    for (int i = 0; i < 50000; i++) {
        snprintf(name, sizeof name, "t%d", i % counts[_i]);
        delay_ms = end(name, ROUTE_MAIN, BROKER_FAILED, 0);
    }
    ck_assert_uint_ge(delay_ms, 80000);
    ck_assert_uint_le(delay_ms, 100000);
    ck_assert_int_eq(route_of("t0"), ROUTE_MAIN);
    end("t0", ROUTE_MAIN, BROKER_STORED, 1);
    ck_assert_uint_lt(end("t0", ROUTE_MAIN, BROKER_FAILED, 1), 10);
}

START_TEST(a_silent_destination_gets_one_probe_until_it_answers) {
    end("audit", ROUTE_MAIN, BROKER_FAILED, 10000);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(route_of("audit"), ROUTE_PROBE);
        end("audit", ROUTE_NONE, BROKER_FAILED, 1);
        ck_assert_int_eq(route_of("audit"), ROUTE_NONE);
        ck_assert_int_eq(route_of("orders"), ROUTE_MAIN);
        end("audit", ROUTE_PROBE, i == 0 ? BROKER_FAILED : i == 1 ? BROKER_OPEN : BROKER_STORED, 10000);
    }
    ck_assert_int_eq(route_of("audit"), ROUTE_ASIDE);
    now_ms += 60000;
    ck_assert_int_eq(route_of("audit"), ROUTE_MAIN);
}

START_TEST(a_silent_destination_leaves_most_of_a_shared_line_to_others) {
    all.shares_line = true;
    end("audit", ROUTE_MAIN, BROKER_FAILED, 10000);
    now_ms += 29999;
    ck_assert_int_eq(route_of("audit"), ROUTE_NONE);
    now_ms++;
    ck_assert_int_eq(route_of("audit"), ROUTE_PROBE);
}

START_TEST(thousands_of_silent_destinations_stay_aside_and_take_few_slots) {
    struct broker_fault fault = {.of_destination = true};
    char name[16];
    int probes = 0;
    for (int i = 0; i < 5000; i++) {
        snprintf(name, sizeof name, "t%d", i);
        struct broker_message message = {.destination = name, .result = BROKER_FAILED, .fault = &fault};
        destinations_learn(&all, &message, ROUTE_MAIN, 3000, now_ms);
        enum route route = route_of(name);
        ck_assert_int_ne(route, ROUTE_MAIN);
        probes += route == ROUTE_PROBE;
    }
    ck_assert_int_eq(probes, DESTINATION_PROBES_MOST);
    end("t0", ROUTE_PROBE, BROKER_STORED, 1);
    ck_assert_int_eq(route_of("t4999"), ROUTE_PROBE);
}

void add_destinations_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "destinations", 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, retries_are_spaced_for_one_destination_or_many, 0, 4);
    tcase_add_test(tcase, thousands_of_silent_destinations_stay_aside_and_take_few_slots);
    tcase_add_test(tcase, a_silent_destination_gets_one_probe_until_it_answers);
    tcase_add_test(tcase, a_silent_destination_leaves_most_of_a_shared_line_to_others);
}
