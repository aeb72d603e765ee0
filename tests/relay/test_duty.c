// Of two replicas one is on duty. The other delivers if the first is stuck, and takes over if it is gone (G9).
#include "common/rules/locks.h"
#include "tests/support/fixture.h"
#include <signal.h>
#include <stdio.h>

// With these, only the reserve's own poll can find an event that no NOTIFY announces.
static const char *const relay_flags[] = {"--poll", "0s", "--sweep", "1h", nullptr};
static const char *const dispatcher_flags[] = {"--lanes", "sse", nullptr};

static void post_and_wait(PGconn *conn, int id) {
    char sql[100];
    snprintf(sql, sizeof sql, "insert into posts values (%d)", id);
    sql_run(conn, sql);
    snprintf(sql, sizeof sql, "select count(*) from rowbell.stream_log where key = '%d'", id);
    sql_wait(conn, HANG_MS, sql);
}

static void wait_duties(PGconn *conn, int count) {
    char sql[300];
    snprintf(
        sql, sizeof sql,
        "select count(*) = %d from pg_locks l join pg_database d on d.oid = l.database where d.datname = current_database() "
        "and l.locktype = 'advisory' and l.classid = %d",
        count, LOCK_DUTY);
    sql_wait(conn, HANG_MS, sql);
}

static PGconn *posts(void) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts')");
    return conn;
}

START_TEST(the_reserve_delivers_for_one_that_is_stuck_and_replaces_one_that_is_gone) { // _i: relay, appender
    PGconn *conn = posts();
    struct daemon *first[] = {daemon_start("rowbell-relay", relay_flags),
                              daemon_start("rowbell-dispatcher", dispatcher_flags)};
    wait_duties(conn, 2);
    struct daemon *second =
        _i == 0 ? daemon_start("rowbell-relay", relay_flags) : daemon_start("rowbell-dispatcher", dispatcher_flags);
    daemon_wait_log(second, "in_reserve=true", HANG_MS);
    post_and_wait(conn, 1);
    daemon_signal(first[_i], SIGSTOP);
    post_and_wait(conn, 2);
    post_and_wait(conn, 3);
    daemon_signal(first[_i], SIGKILL);
    daemon_wait_log(second, "in_reserve=false", HANG_MS);
    post_and_wait(conn, 4);
    wait_duties(conn, 2);
}
END_TEST

START_TEST(a_stranger_with_the_lock_only_slows_and_doctor_names_it) {
    PGconn *conn = posts();
    PGconn *stranger = PQconnectdb(fixture_login("rowbell_gateway"));
    char sql[100];
    snprintf(sql, sizeof sql, "select pg_advisory_lock(%d, 0), pg_advisory_lock(%d, 1)", LOCK_DUTY, LOCK_DUTY);
    sql_run(stranger, sql);
    struct daemon *relay = daemon_start("rowbell-relay", relay_flags);
    daemon_wait_log(daemon_start("rowbell-dispatcher", dispatcher_flags), "in_reserve=true", HANG_MS);
    daemon_wait_log(relay, "in_reserve=true", HANG_MS);
    post_and_wait(conn, 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.doctor() where detail like '%are in reserve%'"), 2);
    PQfinish(stranger);
    daemon_wait_log(relay, "in_reserve=false", HANG_MS);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "duty", 120);
    add_sampled_loop_test(tcase, the_reserve_delivers_for_one_that_is_stuck_and_replaces_one_that_is_gone, 0, 2);
    add_long_test(tcase, a_stranger_with_the_lock_only_slows_and_doctor_names_it);
}

int main(void) {
    return suite_main("duty", add_tests);
}
