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
                  "select rowbell.declare_type('order.paid'); select rowbell.add_worker('w', '{*}', 'a');"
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
        ck_assert_int_eq(sql_int(admin, "select rowbell.clear_events()"), 0);
    } else {
        ck_assert_str_eq(sql_error(admin, "select rowbell.clear_events()"), "55000");
    }
    sql_run(admin, "rollback");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "application_tests", 60);
    tcase_add_test(tcase, a_transaction_sees_only_its_own_events_after_clearing);
    tcase_add_test(tcase, clearing_removes_jobs_but_no_queued_walk);
    add_sampled_loop_test(tcase, only_a_test_database_is_cleared_without_its_name, 0,
                          sizeof databases / sizeof *databases);
}

int main(void) {
    return suite_main("application_tests", add_tests);
}
