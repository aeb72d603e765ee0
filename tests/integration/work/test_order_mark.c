// The order mark never passes a job that is open, or that can still appear (migrations/functions/ordering.sql).
#include "tests/integration/work/world.h"

#define FAN_OUT "update rowbell.events set fanned_out_at = now(), fanout = '{2}' where fanned_out_at is null"

// The first call takes a sample, and the second uses it.
static int64_t raised_mark(PGconn *conn) {
    sql_run(conn, "select rowbell.raise_order_marks()");
    sql_run(conn, "select rowbell.raise_order_marks()");
    return sql_int(conn, "select order_mark from rowbell.subscription_state where subscription_id = 2");
}

START_TEST(the_order_mark_stays_below_all_open_work) {
    PGconn *conn = own_server(), *other = own_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "select rowbell.add_webhook('w', 'https://w.example/', '{posts.*}', null, '{\"ordered\": true}')");
    sql_run(other, "begin; insert into posts values (1)");
    sql_run(conn,
            "insert into posts select generate_series(2, 2000);" FAN_OUT ";"
            "insert into rowbell.jobs values (2, 10); insert into rowbell.jobs_waiting values (2, 20, 'poisoned');"
            "insert into rowbell.events_set_aside values (30)");
    ck_assert_int_eq(raised_mark(conn), 0);
    sql_run(other, "commit");
    ck_assert_int_eq(raised_mark(conn), 1);
    sql_run(conn, FAN_OUT);
    ck_assert_int_eq(raised_mark(conn), 10);
    sql_run(conn, "delete from rowbell.jobs");
    ck_assert_int_eq(raised_mark(conn), 20);
    sql_run(conn, "delete from rowbell.jobs_waiting");
    ck_assert_int_eq(raised_mark(conn), 30);

    sql_run(other, "begin; select rowbell.retry_job('w', 40)");
    sql_run(conn, "delete from rowbell.events_set_aside");
    ck_assert_int_eq(raised_mark(conn), 30);
    sql_run(other, "commit");
    ck_assert_int_eq(raised_mark(conn), 40);

    // As after a restore on a younger server.
    sql_run(conn,
            "delete from rowbell.jobs_waiting; update rowbell.subscription_state set order_sample_xact = '999999999'");
    ck_assert_int_eq(raised_mark(conn), 2000);
    sql_run(conn, "update rowbell.events set fanout = '{}' where seq = 5; select rowbell.replay('w', '2000-01-01')");
    ck_assert_int_eq(raised_mark(conn), 5);
}
END_TEST

void order_mark_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "order_mark", 120), the_order_mark_stays_below_all_open_work);
}
