// An ordered claim never starts above a job that is ready, or that can still appear
// (schema/jobs/queue_start.sql).
#include "tests/system/work/world.h"
#include <stdio.h>

#define SETUP                                                                                                          \
    "create table posts (id int primary key); select rowbell.publish('posts');"                                        \
    "select rowbell.add_webhook('w', 'https://w.example/', '{posts.*}', null, '{\"ordered\": true}')"
#define FAN_OUT "update rowbell.events set fanned_out_at = now(), fanout = '{2}' where fanned_out_at is null"

// The first call takes a sample, and the second uses it.
static int64_t raised_mark(PGconn *conn) {
    sql_run(conn, "select rowbell.raise_order_marks()");
    sql_run(conn, "select rowbell.raise_order_marks()");
    return sql_int(conn, "select order_mark from rowbell.subscription_state where subscription_id = 2");
}

START_TEST(the_order_mark_stays_below_all_open_work) {
    PGconn *conn = own_server(), *other = own_connect();
    sql_run(conn, SETUP);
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

static int64_t start(PGconn *conn) {
    return sql_int(conn, "select rowbell.order_start(h) from rowbell.subscription_state h where subscription_id = 2");
}

// Others commit events up to this seq, and their jobs are delivered.
static void deliver_up_to(PGconn *conn, int seq) {
    char sql[256];
    snprintf(sql, sizeof sql,
             "insert into posts select generate_series(last_value + 1, %d) from rowbell.events_seq_seq;" FAN_OUT, seq);
    sql_run(conn, sql);
    raised_mark(conn);
}

START_TEST(an_ordered_claim_starts_above_a_writer_until_it_ends) {
    PGconn *conn = own_server(), *first = own_connect(), *second = own_connect(), *third = own_connect();
    sql_run(conn, SETUP "; insert into posts values (1)");
    deliver_up_to(conn, 2000);
    sql_run(first, "begin; insert into posts values (-1)");
    deliver_up_to(conn, 4000);
    sql_run(second, "begin; savepoint s; insert into posts values (-2); release s");
    deliver_up_to(conn, 6000);
    ck_assert_int_eq(start(conn), 6000);

    // Each writer has its own floor. A claim goes back to it without waiting for the housekeeper.
    sql_run(second, "commit");
    ck_assert_int_eq(start(conn), 4000);
    raised_mark(conn);
    ck_assert_int_eq(start(conn), 4001);
    deliver_up_to(conn, 8000);
    ck_assert_int_eq(start(conn), 8000);

    // A younger writer does not inherit the floor of one that ends.
    sql_run(third, "begin; insert into posts values (-3)");
    sql_run(conn, "insert into posts select generate_series(8002, 10000);" FAN_OUT);
    sql_run(first, "rollback");
    ck_assert_int_eq(start(conn), 2000);
    sql_run(conn, "update rowbell.subscription_state set order_sample_xact = pg_current_xact_id()");
    ck_assert_int_eq(raised_mark(conn), 8000);
    ck_assert_int_eq(start(conn), 10000);

    sql_run(conn, "update rowbell.events set fanout = '{}' where seq = 9000;"
                  "select rowbell.replay('w', '2000-01-01', after_seq => 8999)");
    ck_assert_int_eq(start(conn), 9000);
    sql_run(third, "commit");
    ck_assert_int_eq(start(conn), 8000);
}
END_TEST

START_TEST(an_ordered_claim_starts_above_parked_work_until_it_moves) {
    PGconn *conn = own_server();
    sql_run(conn, SETUP "; insert into posts select generate_series(1, 2000);" FAN_OUT ";"
                        "insert into rowbell.jobs_waiting values (2, 20, 'poisoned'), (2, 40, 'cancelled');"
                        "insert into rowbell.events_set_aside values (30)");
    ck_assert_int_eq(raised_mark(conn), 20);
    ck_assert_int_eq(start(conn), 2000);
    deliver_up_to(conn, 4000);
    ck_assert_int_eq(start(conn), 4000);

    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_jobs('w', states => '{cancelled}')"), 1);
    ck_assert_int_eq(start(conn), 40);
    sql_run(conn, "delete from rowbell.events_set_aside");
    ck_assert_int_eq(start(conn), 30);
    sql_run(conn, "delete from rowbell.jobs");
    raised_mark(conn);
    ck_assert_int_eq(start(conn), 4000);
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_jobs('w')"), 1);
    ck_assert_int_eq(start(conn), 20);

    // The list has a limit, and the top stays at the first seq that does not fit.
    sql_run(conn, "delete from rowbell.jobs;"
                  "insert into rowbell.jobs_waiting select 2, generate_series(100, 3000, 30), 'cancelled'");
    ck_assert_int_eq(raised_mark(conn), 100);
    ck_assert_int_eq(start(conn), 1600);
    sql_run(conn, "update rowbell.subscription_state set order_mark = 7"); // as version 23 lowers it
    ck_assert_int_eq(start(conn), 7);

    // Seqs that are close together are not worth their lookups.
    sql_run(conn, "insert into rowbell.jobs_waiting select 2, generate_series(10, 99), 'cancelled'");
    ck_assert_int_eq(raised_mark(conn), 10);
    ck_assert_int_eq(start(conn), 10);
}
END_TEST

void order_mark_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "order_mark", 120);
    add_long_test(tcase, the_order_mark_stays_below_all_open_work);
    add_long_test(tcase, an_ordered_claim_starts_above_a_writer_until_it_ends);
    add_long_test(tcase, an_ordered_claim_starts_above_parked_work_until_it_moves);
}
