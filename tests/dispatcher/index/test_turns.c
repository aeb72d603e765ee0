// Walks and changes take turns. The tests act from inside a request of the walk, so they need no luck.
#include "tests/dispatcher/index/world.h"
#include <string.h>

#define A_CHANGE_IS_CLAIMED                                                                                            \
    "select count(*) from rowbell.jobs j join rowbell.events e on e.seq = j.event_seq where e.key is not null and "    \
    "j.lease_token is not null"

struct watch {
    PGconn *conn; // of the fake's thread
    int steps, step_of_change;
};

static void change_in_first_step(void *arg, const char *path, const char *body) {
    struct watch *watch = arg;
    if (strstr(body, "\"title\": \"change\"") && watch->step_of_change == 0) {
        watch->step_of_change = watch->steps;
    } else if (strstr(body, "\"title\": \"walked\"") && ++watch->steps == 1) {
        sql_run(watch->conn, "insert into posts values ('behind the walk', 'change')");
        sql_wait(watch->conn, WAIT_MS, A_CHANGE_IS_CLAIMED);
    }
}

START_TEST(a_change_does_not_wait_for_a_walk) {
    int target = _i ? MEILISEARCH : OPENSEARCH;
    PGconn *conn = fresh();
    sql_run(
        conn,
        "set rowbell.capture = 'collection'; insert into posts select 'r' || i, 'walked' from generate_series(1, 4000) i");
    start_relay();
    sql_wait(conn, WAIT_MS, QUIET);
    struct search_fake *fake = add_index(conn, target, "null", "");
    struct watch watch = {.conn = fixture_connect()};
    search_fake_watch(fake, change_in_first_step, &watch);
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    search_fake_watch(fake, nullptr, nullptr);
    ck_assert_int_ge(watch.steps, 8);
    ck_assert_int_le(watch.step_of_change, 4);
    ck_assert_int_eq(documents(conn, target, fake), 4001);
    ck_assert_str_eq(search_fake_complaint(fake), "");
}
END_TEST

// The sweep has passed the first rows. When their documents go, the later ones move up in the list.
static void delete_in_each_page(void *arg, const char *path, const char *body) {
    struct watch *watch = arg;
    if (strstr(path, "/documents/fetch")) {
        watch->steps++;
        sql_run(watch->conn, "delete from posts where id in (select id from posts order by id limit 20)");
        sql_wait(watch->conn, WAIT_MS, A_CHANGE_IS_CLAIMED);
    }
}

START_TEST(deletions_hide_no_document_from_a_sweep) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, MEILISEARCH, "null", "");
    start_relay();
    start_dispatcher();
    sql_run(
        conn,
        "set rowbell.capture = 'collection'; insert into posts select i, 'row', null, null, i from generate_series(1001, 3000) i");
    sql_wait(conn, WAIT_MS, QUIET);
    struct watch watch = {.conn = fixture_connect()};
    search_fake_watch(fake, delete_in_each_page, &watch);
    sql_run(conn, "delete from posts where n % 2 = 0");
    sql_wait(conn, WAIT_MS, QUIET);
    search_fake_watch(fake, nullptr, nullptr);
    ck_assert_int_ge(watch.steps, 4);
    compare(conn, MEILISEARCH, fake, "null");
}
END_TEST

// Keeps the second request of the first step until the dispatcher has given up on it.
static void hold_second_request(void *arg, const char *path, const char *body) {
    struct watch *watch = arg;
    if (strcmp(path, "/_bulk") == 0 && ++watch->steps == 2) {
        sql_wait(watch->conn, WAIT_MS, "select rows_done between 1 and 499 from rowbell.index_walks");
    }
}

START_TEST(a_walk_keeps_what_a_slow_target_has_taken) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select 'r' || i, repeat('x ', 5000) from generate_series(1, 600) i");
    start_relay();
    sql_wait(conn, WAIT_MS, QUIET);
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    struct watch watch = {.conn = fixture_connect()};
    search_fake_watch(fake, hold_second_request, &watch);
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    search_fake_watch(fake, nullptr, nullptr);
    ck_assert_int_eq(sql_int(conn, "select rows_done from rowbell.index_walks"), 600);
    ck_assert_int_eq(documents(conn, OPENSEARCH, fake), 600);
}
END_TEST

void turns_tests(Suite *suite) {
    TCase *tcase = superuser_case(suite_case(suite, "turns", 150));
    add_long_loop_test(tcase, a_change_does_not_wait_for_a_walk, 0, 2);
    add_long_test(tcase, deletions_hide_no_document_from_a_sweep);
    tcase_add_test(superuser_case(suite_long_case(suite, "slow", 150)), a_walk_keeps_what_a_slow_target_has_taken);
}
