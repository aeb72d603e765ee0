// A slow or dead endpoint, or a slow request, does not delay the others (G7).
#include "tests/dispatcher/world.h"

START_TEST(a_dead_endpoint_delays_nobody) { // G7
    PGconn *conn = fresh();
    struct receiver *slow = receiver_start(), *quick = receiver_start();
    receiver_hold(slow, "");
    int dead = webhook(conn, "dead", slow, ""), alive = webhook(conn, "alive", quick, "");
    queue(conn, dead, 20000);
    start(webhook_only);
    receiver_wait(slow, 16, WAIT_MS);
    queue(conn, alive, 100);
    receiver_wait(quick, 100, WAIT_MS);
    ck_assert_int_eq(receiver_count(slow), 16); // not one of them has ended
}
END_TEST

// Failure seen in other systems: one slow or dead endpoint delays all.
// `dev/bench webhook` measures speed. Here, a delivery that waited for a bad endpoint would wait for
// a request that does not end.
START_TEST(field_5_a_slow_and_a_refusing_endpoint_hold_up_none_of_200_healthy_ones) {
    PGconn *conn = fresh();
    struct receiver *good = receiver_start(), *slow = receiver_start();
    receiver_hold(slow, "");
    webhooks(conn, "good", 200, receiver_url(good), "");
    webhooks(conn, "slow", 1, receiver_url(slow), "");
    webhooks(conn, "refusing", 1, "http://127.0.0.1:1", "");
    queue_matching(conn, "slow%", 5000);
    queue_matching(conn, "refusing%", 5000);
    start(webhook_only);
    receiver_wait(slow, 16, WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) >= 5 from rowbell.attempts where class = 'connect'");
    queue_matching(conn, "good%", 2);
    sql_wait(conn, WAIT_MS, "select count(*) = 400 from rowbell.attempts where class = 'delivered'");
    ck_assert_int_eq(receiver_max_in_flight(slow), 16);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = "
                                   "j.subscription_id where s.name like 'slow%'"),
                     5000);
}
END_TEST

// Failure seen in other systems: a whole batch waits for its slowest member.
START_TEST(field_8_the_slowest_of_a_batch_delays_nobody_else) {
    constexpr int JOBS = 200;
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_hold(receiver, "\"key\":\"5\"");
    int subscription = webhook(conn, "w", receiver, ", \"max_in_flight\": 16");
    queue(conn, subscription, JOBS);
    start(webhook_only);
    // All others are delivered, and written, while it is still on its way.
    sql_wait(conn, WAIT_MS, "select count(*) = 199 from rowbell.attempts where class = 'delivered'");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs where lease_until > now()"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class <> 'delivered'"), 0);
    // It was one of the first batch.
    ck_assert_int_le(
        sql_int(conn, "select event_seq - (select min(event_seq) from rowbell.attempts) from rowbell.jobs"), 15);
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS, "select count(*) = 200 from rowbell.attempts where class = 'delivered'");
    // Nobody else's time has its length: it is longer than each of the others'.
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts a, rowbell.attempts held, rowbell.events e "
                                   "where e.seq = held.event_seq and e.key = '5' and a.total_ms > held.total_ms"),
                     0);
}
END_TEST

void isolation_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "isolation", 60);
    tcase_add_test(tcase, a_dead_endpoint_delays_nobody);
    add_long_test(tcase, field_5_a_slow_and_a_refusing_endpoint_hold_up_none_of_200_healthy_ones);
    add_long_test(tcase, field_8_the_slowest_of_a_batch_delays_nobody_else);
}
