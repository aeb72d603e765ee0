// The functions for an application's tests.
#include "tests/support/fixture.h"
#include <stdio.h>
#include <unistd.h>

#define RECORDED "select string_agg(concat_ws(' ', type, scope, key, op, data), ', ') from rowbell.recorded_events()"
#define CLEAR "select rowbell.clear_events(current_database())"

static PGconn *application(void) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key, tenant text); select rowbell.publish('posts', 'tenant');"
                  "select rowbell.declare_type('order.paid', '', true); select rowbell.add_worker('w', '{*}', 'a');"
                  "select rowbell.add_index('i', '{posts.*}', options => '{\"target\": \"postgres\"}')");
    return conn;
}

START_TEST(a_transaction_sees_only_its_own_events_after_clearing) {
    PGconn *conn = application();
    sql_run(conn, "insert into posts values (1, 'a')");
    sql_run(conn, "begin");
    ck_assert_int_eq(sql_int(conn, CLEAR), 1);
    sql_run(conn, "select rowbell.record('order.paid', 'orders/7', '{\"sum\": 5}', 'b'); delete from posts");
    ck_assert_str_eq(
        sql_text(conn, RECORDED),
        "order.paid b {\"sum\": 5}, posts.delete a 1 delete {\"op\": \"delete\", \"key\": \"1\", \"table\": \"posts\"}");
    sql_run(conn, "rollback");
    ck_assert_str_eq(sql_text(conn, "select string_agg(type, ' ') from rowbell.recorded_events()"), "posts.create");
}
END_TEST

START_TEST(clearing_removes_jobs_but_no_queued_walk) {
    PGconn *conn = application();
    sql_run(conn, "insert into posts values (1, 'a'), (2, 'a')");
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-relay", WITH("--once"), &out, &err), 0);
    sql_run(conn, "select rowbell.worker_fail(f.token, 'no') from rowbell.worker_fetch('w', 1) f");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 1);
    ck_assert_int_eq(sql_int(conn, CLEAR), 2);
    ck_assert_str_eq(sql_text(conn, "select string_agg(s.name, ' ') from rowbell.job_states j "
                                    "join rowbell.subscriptions s on s.id = j.subscription_id"),
                     "i");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts"), 0);
}
END_TEST

#define MAKE "select rowbell.make_jobs(current_database())"
#define JOBS                                                                                                           \
    "select string_agg(concat_ws(' ', s.name, e.subject, e.op, j.state), ', ' order by s.name, e.seq) "                \
    "from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id "                              \
    "join rowbell.events e on e.seq = j.event_seq where s.kind in ('worker', 'webhook')"

static const char *fetched(PGconn *conn, const char *subscription) {
    char sql[200];
    snprintf(sql, sizeof sql,
             "select coalesce(string_agg(subject, ' '), '') from rowbell.worker_fetch('%s', 9) f, "
             "rowbell.worker_complete(array[f.token])",
             subscription);
    return sql_text(conn, sql);
}

START_TEST(jobs_are_made_by_the_rules_of_a_relay_and_only_once) {
    PGconn *conn = application();
    sql_run(conn, "alter table posts add n int, add serial serial;"
                  "select rowbell.set_published('posts', '{\"include\": [\"n\"], \"net\": false}');"
                  "select rowbell.add_webhook('hook', 'https://example.com/', '{order.paid}', all_scopes => true);"
                  "select rowbell.add_worker('big', '{posts.*}', options => '{\"condition\": \"$.new.n > 5\"}');"
                  "select rowbell.add_worker('last', '{posts.*}', 'b', options => '{\"coalesce\": true}');"
                  "select rowbell.add_worker('off', '{order.paid}'), rowbell.set_subscription_state('off', 'paused')");
    sql_run(conn, "begin; set local synchronous_commit = local; insert into posts values (1, 'a', 1);"
                  "savepoint s; insert into posts values (9, 'a', 9)");
    ck_assert_int_eq(sql_int(conn, MAKE), 3);
    sql_run(conn,
            "rollback to s; savepoint t; insert into posts values (2, 'b', 1); update posts set n = 7 where id = 2;"
            "select rowbell.record_at(now(), 'order.paid', 'due'), "
            "rowbell.record_at(now() + '1 day', 'order.paid', 'later')");
    ck_assert_int_eq(sql_int(conn, MAKE), 4);
    ck_assert_int_eq(sql_int(conn, MAKE), 0);
    ck_assert_str_eq(sql_text(conn, "select lastval() || current_setting('synchronous_commit')"), "3local");
    static const char jobs[] = "big posts/2 update ready, hook due ready, last posts/2 update ready, off due held, "
                               "w posts/1 create ready";
    ck_assert_str_eq(sql_text(conn, JOBS), jobs);
    sql_run(conn, "commit");
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-relay", WITH("--once"), &out, &err), 0);
    ck_assert_str_eq(sql_text(conn, JOBS), jobs);
}
END_TEST

// One thread drives both sessions, so a wait for the other's lock would never end.
START_TEST(parallel_tests_get_only_their_own_jobs) {
    PGconn *one = application(), *two = fixture_connect();
    sql_run(one, "select rowbell.set_worker('w', '{\"ordered\": true}'); insert into posts values (0, 'a');"
                 "select rowbell.record_at(now(), 'order.paid', 'due', scope => 'a')");
    sql_run(one, "begin; insert into posts values (1, 'a'); delete from posts where id = 1");
    sql_run(two, "begin; insert into posts values (2, 'a')");
    ck_assert_int_eq(sql_int(one, MAKE), 2);
    ck_assert_int_eq(sql_int(two, MAKE), 1);
    ck_assert_str_eq(fetched(one, "w"), "posts/1");
    ck_assert_str_eq(fetched(two, "w"), "posts/2");
    ck_assert_str_eq(fetched(one, "w"), "posts/1");
    sql_run(one, "rollback");
    sql_run(two, "rollback");
    sql_run(one, "insert into posts select generate_series(1, 100), 'a'; delete from posts where id > 0");
    ck_assert_int_eq(sql_int(one, MAKE), 0);
    ck_assert_int_eq(sql_int(one, "select rowbell.make_jobs(current_database(), committed => true)"), 202);
}
END_TEST

static const struct {
    const char *name;
    bool clears;
} databases[] = {{"test_shop", true}, {"shop-Test", true}, {"latest", false}, {"testimonials", false}};

START_TEST(only_a_test_database_is_cleared_without_its_name) {
    PGconn *conn = application();
    ck_assert_str_eq(sql_error(conn, "select rowbell.clear_events('test')"), "55000");
    // A database cannot be renamed while it has sessions, so the catalog is changed, in a transaction.
    PGconn *admin = fixture_admin();
    char sql[200];
    snprintf(sql, sizeof sql, "begin; update pg_database set datname = '%s%d' where datname = current_database()",
             databases[_i].name, getpid());
    sql_run(admin, sql);
    if (databases[_i].clears) {
        ck_assert_int_eq(sql_int(admin, "select rowbell.clear_events() + rowbell.make_jobs()"), 0);
    } else {
        ck_assert_str_eq(sql_error(admin, "savepoint s; select rowbell.make_jobs()"), "55000");
        sql_run(admin, "rollback to s");
        ck_assert_str_eq(sql_error(admin, "select rowbell.clear_events()"), "55000");
    }
    sql_run(admin, "rollback");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "application_tests", 60);
    tcase_add_test(tcase, a_transaction_sees_only_its_own_events_after_clearing);
    tcase_add_test(tcase, clearing_removes_jobs_but_no_queued_walk);
    add_long_test(tcase, jobs_are_made_by_the_rules_of_a_relay_and_only_once);
    add_long_test(tcase, parallel_tests_get_only_their_own_jobs);
    add_sampled_loop_test(tcase, only_a_test_database_is_cleared_without_its_name, 0,
                          sizeof databases / sizeof *databases);
}

int main(void) {
    return suite_main("application_tests", add_tests);
}
