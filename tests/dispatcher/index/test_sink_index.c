// The index sink alone, without its lane.
#include "dispatcher/sink/sinks.h"
#include "tests/support/fixture.h"
#include "tests/support/loop.h"
#include "tests/support/support.h"

static int outcomes;
static enum verdict verdict;

static void on_outcome(void *arg, const struct attempt_outcome *outcome) {
    verdict = outcome->verdict;
    outcomes++;
}

static void on_closed(void *closed) {
    ++*(int *)closed;
}

// The lane has a connection of its own, so it can claim a job before the sink has connected.
START_TEST(a_job_waits_for_the_first_try_to_connect) {
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts')");
    struct subscription subscription = {
        .id = (int)sql_int(conn, "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}')"),
        .name = "i",
        .kind = "index",
        .owner = "app",
        .settings = "{\"target\": \"postgres\"}"};
    sql_run(conn, "insert into posts values (1)");
    struct delivery delivery = {.subscription = &subscription,
                                .event_seq = sql_int(conn, "select max(seq) from rowbell.events"),
                                .attempt = 1,
                                .type = "posts.create",
                                .subject = "posts/1",
                                .data = "{\"table\":\"posts\",\"key\":\"1\",\"op\":\"create\"}"};
    bool reachable = _i == 0;
    static const struct egress_policy egress;
    struct sink_options options = {.url = reachable ? support_database_url() : "postgres://127.0.0.1:1/none",
                                   .egress = &egress};
    uv_loop_t loop;
    uv_loop_init(&loop);
    struct sink sink;
    struct error error = {0};
    ck_assert(sink_index_init(&sink, &loop, &options, &error));
    ck_assert(sink.prepare(sink.arg, &subscription, &error));
    outcomes = 0;
    sink.send(sink.arg, &delivery, on_outcome, nullptr);
    loop_turn_until(&loop, &outcomes, 1, HANG_MS, "the outcome");
    ck_assert_int_eq(verdict, reachable ? VERDICT_DELIVERED : VERDICT_RETRY);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.search"), reachable);

    int closed = 0;
    sink.forget(sink.arg, &subscription);
    sink.close(sink.arg, on_closed, &closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(closed, 1);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

static void note_place(void *place, const struct attempt_outcome *outcome) {
    *(int *)place = ++outcomes;
}

// The last index has another owner. The sink closes while turns of the first still wait.
START_TEST(an_owner_with_many_indexes_goes_before_another_only_once) {
    constexpr int COUNT = 8;
    fixture_connect();
    static const struct egress_policy egress;
    uv_loop_t loop;
    uv_loop_init(&loop);
    struct sink sink;
    struct error error = {0};
    ck_assert(sink_index_init(&sink, &loop, &(struct sink_options){.url = support_database_url(), .egress = &egress},
                              &error));
    struct subscription subscriptions[COUNT];
    struct delivery deliveries[COUNT];
    int places[COUNT] = {0}, closed = 0;
    outcomes = 0;
    for (int i = 0; i < COUNT; i++) {
        subscriptions[i] = (struct subscription){.id = 100 + i,
                                                 .name = "i",
                                                 .kind = "index",
                                                 .owner = i < COUNT - 1 ? "many" : "one",
                                                 .settings = "{\"target\": \"postgres\"}"};
        deliveries[i] = (struct delivery){.subscription = &subscriptions[i], .event_seq = 1, .data = "{}"};
        ck_assert(sink.prepare(sink.arg, &subscriptions[i], &error));
        sink.send(sink.arg, &deliveries[i], note_place, &places[i]);
    }
    loop_turn_until(&loop, &outcomes, 2, HANG_MS, "two outcomes");
    ck_assert_int_eq(places[COUNT - 1], 2);
    sink.close(sink.arg, on_closed, &closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(outcomes, COUNT);
    for (int i = 0; i < COUNT; i++) {
        sink.forget(sink.arg, &subscriptions[i]);
    }
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "owners", 120), an_owner_with_many_indexes_goes_before_another_only_once);
    tcase_add_loop_test(suite_case(suite, "sink_index", 120), a_job_waits_for_the_first_try_to_connect, 0, 2);
}

int main(void) {
    return suite_main("sink_index", add_tests);
}
