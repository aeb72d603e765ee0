// Rounds and relays do not wait for rows that an open transaction has locked. A wait ends in lock_timeout here.
#include "dispatcher/sql.h"
#include "relay/sql.h"
#include "tests/system/work/world.h"

#define FINISH(id)                                                                                                     \
    "execute finish('{" id "}', '{1}', '{2}', '{1}', '{1}', null, null, null, null, null, null, null, null, '{0}', "   \
    "'{0}')"
#define CLAIMS "'{2,3}', '{9,9}', '{999999,999999}', '{0,0}', '{9,9}', versions(), 4, 1000000, '{}', false, 1000"
#define BOTH "(" CLAIMS ")"

// Subscriptions 2 and 3 each have four jobs of one subject: one whose lease ran out, two ready, and one blocked.
static PGconn *dispatcher_session(void) {
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "select rowbell.add_webhook('w' || i, 'https://w.example/', '{*}') from generate_series(2, 3) i;"
                  "insert into posts select generate_series(1, 4);"
                  "update rowbell.events set fanned_out_at = now(), subject = 's';"
                  "insert into rowbell.jobs select s, i from generate_series(2, 3) s, generate_series(1, 3) i;"
                  "update rowbell.jobs set lease_until = now(), lease_token = 2 where event_seq = 1;"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, subject, blocked) "
                  "select generate_series(2, 3), 4, 'held', 's', true");
    sql_run(conn, "create function versions() returns bigint[] return array("
                  "select xmin::text::bigint from rowbell.subscriptions where id in (2, 3) order by id)");
    prepare_statement(conn, "finish", sql_job_finish_delivered.sql);
    prepare_statement(conn, "unblock", sql_job_unblock.sql);
    prepare_statement(conn, "claim", sql_job_claim.sql);
    prepare_statement(conn, "claim_ordered", sql_job_claim_ordered.sql);
    sql_run(conn, "set lock_timeout = '10s'");
    return conn;
}

static const char *const changes[] = {
    "begin; select rowbell.remove_subscription('w2')",
    "begin; delete from rowbell.subscription_state; commit; begin; select rowbell.remove_subscription('w2')",
    "begin; select rowbell.set_subscription_state('w2', 'paused')",
    "begin; select rowbell.cancel_job('w2', generate_series(2, 4))",
};

START_TEST(a_round_does_not_wait_for_an_open_change) {
    PGconn *conn = dispatcher_session();
    sql_run(fixture_connect(), changes[_i]);
    sql_run(conn, FINISH("2") "; execute unblock('{2}', '{s}'); execute claim" BOTH "; execute claim_ordered(" CLAIMS
                              ", 4, '{9,9}')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs where subscription_id = 3 and lease_token = 4"),
                     3);
}
END_TEST

// The application holds the jobs of one subscription and waits for the round, which then claims those jobs.
START_TEST(a_removal_and_a_round_do_not_deadlock) {
    PGconn *conn = dispatcher_session(), *application = fixture_connect();
    sql_run(application, "begin; select rowbell.remove_subscription('w2')");
    sql_run(conn, "begin;" FINISH("3"));
    ck_assert(PQsendQuery(application, "select rowbell.remove_subscription('w3'); commit"));
    sql_wait(conn, HANG_MS,
             "select count(*) from pg_locks where not granted and transactionid = pg_current_xact_id()::xid");
    sql_run(conn, "execute unblock('{2,3}', '{s,s}'); execute claim" BOTH "; commit");
    for (PGresult *result; (result = PQgetResult(application)); PQclear(result)) {
        ck_assert_str_eq(PQresultErrorMessage(result), "");
    }
    sql_run(conn, "select rowbell.prune_orphans()");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.job_states"), 0);
}
END_TEST

START_TEST(a_relay_counts_a_failure_once_and_does_not_wait) {
    PGconn *conn = fixture_connect(), *other = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "insert into posts values (1); set lock_timeout = '10s'");
    prepare_statement(conn, "fail", sql_fail.sql);
    sql_run(other, "begin; select from rowbell.events for update");
    ck_assert_str_eq(sql_text(conn, "execute fail(1, 0, 'error')"), "");
    sql_run(other, "commit");
    ck_assert_str_eq(sql_text(conn, "execute fail(1, 0, 'error')"), "f");
    ck_assert_str_eq(sql_text(conn, "execute fail(1, 0, 'error')"), ""); // from another relay, in the same round
}
END_TEST

void locks_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "locks", 120);
    add_long_loop_test(tcase, a_round_does_not_wait_for_an_open_change, 0, sizeof changes / sizeof *changes);
    add_long_test(tcase, a_removal_and_a_round_do_not_deadlock);
    add_long_test(tcase, a_relay_counts_a_failure_once_and_does_not_wait);
}
