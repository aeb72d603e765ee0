// The relay beside many rows: under a held snapshot, with a long writer, and after a large requeue.
#include "tests/relay/world.h"
#include <stdio.h>

static bool mark_is_up(void *arg) {
    return relay_metric(arg, "rowbell_low_water_mark") > 0;
}

START_TEST(late_commits_below_the_mark_are_found) { // G2, under a held snapshot
    PGconn *conn = fresh();
    PGconn *snapshot = fixture_connect();
    PGconn *late = fixture_connect();
    PGconn *later = fixture_connect();
    // Dead rows that cannot be vacuumed: claims become expensive, and the mark is used.
    sql_run(snapshot, "begin isolation level repeatable read; select count(*) from posts");
    struct daemon *daemon = relay();
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 40000) i");
    sql_wait(conn, 60000, ALL_FANNED);
    int id = 200000;
    for (int round = 0; round < 3; round++) {
        char sql[200];
        snprintf(sql, sizeof sql, "begin; insert into posts values (%d, 'late', null)", id++);
        sql_run(late, sql);
        snprintf(sql, sizeof sql, "begin; insert into posts values (%d, 'later', null)", id++);
        sql_run(later, sql);
        int64_t open_seq = sql_int(late, "select max(seq) from rowbell.events");
        // The mark follows what is committed meanwhile, and must stay below the two. (Were it not, a pass without it
        // would find them, too, but seconds later.)
        for (int i = 0; i < (round == 0 ? 20 : 100); i++) {
            snprintf(sql, sizeof sql, "insert into posts values (%d, 'x', null); select pg_sleep(0.01)", id++);
            sql_run(conn, sql);
            ck_assert(relay_metric(daemon, "rowbell_low_water_mark") < (double)open_seq);
        }
        sql_wait(conn, 10000, ALL_FANNED);
        sql_run(late, "commit");
        sql_wait(conn, 5000, ALL_FANNED);
        sql_run(later, "commit");
        sql_wait(conn, 5000, ALL_FANNED);
        if (round == 0) {
            // Traffic moves the sequence, so that samples are taken.
            for (int i = 0; i < 200 && !mark_is_up(daemon); i++) {
                snprintf(sql, sizeof sql, "insert into posts values (%d, 'x', null); select pg_sleep(0.02)", id++);
                sql_run(conn, sql);
            }
            wait_for(mark_is_up, daemon, 5000, "a low-water mark");
        }
    }
    ck_assert_int_eq(sql_int(conn, "select count(*) - (select count(*) from posts) from rowbell.jobs"), 0);
    sql_run(snapshot, "rollback");
}
END_TEST

static bool window_is_up(void *arg) {
    return relay_metric(arg, "rowbell_window_top") >= 4294967296.0 + 40000;
}

// Event -2 becomes visible with the writer's event -1, or just after it. If -1 were left to a sweep or to the next
// pass, it would be fanned out after -2.
START_TEST(claims_start_above_a_long_writer_until_it_commits) { // G2
    bool prepared = _i == 1;
    PGconn *conn = fresh();
    PGconn *writer = fixture_connect();
    sql_run(conn, "select rowbell.set_wake('poll')");
    char sql[200]; // the name of a prepared transaction must be unique in the server
    snprintf(sql, sizeof sql, "prepare transaction '%s'", PQdb(conn));
    sql_run(writer, "begin; savepoint s; insert into posts values (-1); release s");
    if (prepared) {
        sql_run(writer, sql);
    }
    // The relay would leave one large transaction to a sweep.
    sql_run(conn, "do $$ begin for n in 0 .. 9 loop insert into posts select n * 4000 + generate_series(1, 4000);"
                  "commit; end loop; end $$");
    struct daemon *daemon = relay();
    wait_for(window_is_up, daemon, HANG_MS, "a window above the writer's event");
    ck_assert(relay_metric(daemon, "rowbell_low_water_mark") < 4294967296.0);
    snprintf(sql, sizeof sql, "commit prepared '%s'", PQdb(conn));
    sql_run(writer, prepared ? sql : "insert into posts values (-2); commit");
    sql_run(conn, "insert into posts values (-2) on conflict do nothing");
    sql_wait(conn, HANG_MS, ALL_FANNED);
    ck_assert_str_eq(sql_text(conn, "select string_agg(key, ' ' order by fanned_out_at, seq) from rowbell.events "
                                    "where key like '-%'"),
                     "-1 -2");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 40002);
}
END_TEST

START_TEST(requeued_events_go_out_in_batches) { // G3
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select generate_series(1, 1000);"
                  "update rowbell.events set poisoned_at = now(), retry_at = now(), fanout_attempts = 5;"
                  "insert into rowbell.events_set_aside select seq, subject from rowbell.events;"
                  "alter table rowbell.jobs add check (event_seq <> 4294967296 + 999);" // the last one still fails
                  "select rowbell.requeue_events()");
    relay();
    sql_wait(conn, HANG_MS, "select count(fanned_out_at) = 999 and max(fanout_attempts) > 0 from rowbell.events");
    ck_assert_int_eq(sql_int(conn, "select count(distinct fanned_out_at) from rowbell.events"), 4 + 199);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where fanout_attempts > 0"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events_set_aside"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 999);
}
END_TEST

void add_backlog_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "backlog", 120);
    add_long_test(tcase, late_commits_below_the_mark_are_found);
    add_long_loop_test(tcase, claims_start_above_a_long_writer_until_it_commits, 0, 2);
    add_long_test(tcase, requeued_events_go_out_in_batches);
}
