// The short pass and the short claim, beside the statements that they stand in for. short_ways.sql has the rounds.
#include "dispatcher/sql.h"
#include "relay/sql.h"
#include "tests/system/work/world.h"
#include <stdio.h>
#include <stdlib.h>

#define OUTBOX "'{\"highest\": 9223372036854775807, \"floors\": {\"1\": 0}}'"
#define PASS_SIMPLE "execute fold_first(" OUTBOX "); execute pass_simple(" OUTBOX ", true)"

static PGconn *set_up(void) {
    fixture_database();
    PGconn *conn = fixture_admin();
    struct buffer sql = {0};
    read_sql(&sql, "tests/system/work", "short_ways.sql");
    sql_run(conn, buffer_cstr(&sql));
    buffer_free(&sql);
    use_our_settings(conn);
    sql_run(conn, "set search_path = public; set client_min_messages = error;"
                  "set plan_cache_mode = force_generic_plan");
    prepare_statement(conn, "pass", sql_pass.sql);
    prepare_statement(conn, "fold_first", sql_fold_first.sql);
    prepare_statement(conn, "pass_simple", sql_pass_simple.sql);
    prepare_statement(conn, "claim_simple", sql_job_claim_simple.sql);
    prepare_statement(conn, "claim_few", sql_job_claim_few.sql);
    return conn;
}

START_TEST(the_short_ways_do_what_the_statements_for_a_batch_do) {
    PGconn *conn = set_up();
    const char *seed = getenv("ROWBELL_TEST_SEED");
    char seeding[100];
    snprintf(seeding, sizeof seeding, "select setseed(sin(%s))", seed ? seed : "1");
    sql_run(conn, seeding);
    for (int round = 0; round < 300; round++) {
        if (round % 5 == 0) {
            sql_run(conn, "call subscribe()");
        }
        sql_run(conn, "call write()");
        sql_run(conn, "call compare_passes(); call change_rights(); call compare_claims()");
    }
    ck_assert_str_eq(sql_text(conn, "select array(select what from seen group by 1 having count(*) > 20 order by 1)"),
                     "{deferred,fanned,\"plain domain\",\"plain row\"}");
}
END_TEST

START_TEST(the_short_ways_fold_and_notify_in_one_pass) {
    PGconn *conn = set_up();
    sql_run(conn, "select rowbell.add_webhook('hook', 'https://127.0.0.1:1/', '{carts.*}', null,"
                  "                           '{\"condition\": \"$.new.total == 7\"}', all_scopes => true)");
    sql_run(conn, "insert into carts (total) values (0); insert into orders (total) values (1), (2), (3);"
                  "update carts set total = 7; listen rowbell_jobs");
    sql_run(conn, PASS_SIMPLE);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where fanned_out_at is null"), 0);
    const char *hint = sql_text(conn, "select format('webhook %1$s 2 /%1$s', subscription_id)"
                                      "  from rowbell.jobs where subscription_id > 1");
    PQfreemem(PQnotifies(conn)); // the stream's
    PGnotify *notify = PQnotifies(conn);
    ck_assert_ptr_nonnull(notify);
    ck_assert_str_eq(notify->extra, hint);
    PQfreemem(notify);
}
END_TEST

// An ordered claim could not follow their hints, and the next pass would not repeat those.
START_TEST(the_short_ways_defer_the_events_behind_a_deferred_one) {
    PGconn *conn = set_up();
    sql_run(conn, "select rowbell.add_webhook('hook', 'https://127.0.0.1:1/', '{orders.update}', null,"
                  "                           '{\"condition\": \"$.new.total == 7\"}', all_scopes => true)");
    sql_run(conn, "insert into orders (total) values (1); update orders set total = 7;"
                  "insert into orders (total) values (2)");
    sql_run(conn, "execute pass_simple(" OUTBOX ", false)");
    ck_assert_int_eq(sql_int(conn, "select count(fanned_out_at) from rowbell.events"), 1);
    sql_run(conn, PASS_SIMPLE);
    ck_assert_int_eq(sql_int(conn, "select count(fanned_out_at) from rowbell.events"), 3);
}
END_TEST

START_TEST(the_short_ways_give_no_jobs_to_a_marked_event) { // G3
    PGconn *conn = set_up();
    sql_run(conn, "insert into orders (total) values (1)");
    sql_run(conn, PASS_SIMPLE "; delete from rowbell.jobs");
    sql_run(conn, PASS_SIMPLE);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
}
END_TEST

void short_way_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "short", 300);
    tcase_add_test(tcase, the_short_ways_fold_and_notify_in_one_pass);
    add_long_test(tcase, the_short_ways_defer_the_events_behind_a_deferred_one);
    add_long_test(tcase, the_short_ways_give_no_jobs_to_a_marked_event);
    add_long_test(tcase, the_short_ways_do_what_the_statements_for_a_batch_do);
}
