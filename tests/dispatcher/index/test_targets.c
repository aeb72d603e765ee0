// What every target must do.
#include "tests/dispatcher/index/world.h"
#include <signal.h>
#include <stdio.h>

START_TEST(an_import_is_searchable_in_seconds) { // at most one job a row; updates in one batch become one job a row
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, _i, "null", "");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    int64_t before = attempts_of_index(conn);
    sql_run(conn, "insert into posts select 'r' || i, 'row ' || i, 't' || i % 3, null, 9007199254740993 + i "
                  "from generate_series(1, 2000) i");
    wait_documents(conn, _i, fake, 2000);
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_le(attempts_of_index(conn) - before, 2000);
    compare(conn, _i, fake, "null");
    before = attempts_of_index(conn);
    sql_run(conn, "begin; do $$ begin for i in 1..5 loop update posts set title = title || '+' where id in "
                  "(select 'r' || k from generate_series(1, 40) k); end loop; end $$; commit");
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_lt(attempts_of_index(conn) - before, 200);
    compare(conn, _i, fake, "null");
    if (fake) {
        ck_assert_int_gt(search_fake_largest_batch(fake), 20);
    }
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

START_TEST(rows_that_go_take_their_documents_along) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select 'a/b ü' || i, 'row ' || i, 't' || i % 2 from generate_series(1, 10) i");
    struct search_fake *fake = add_index(conn, _i, "'t1'", "");
    start_relay();
    struct daemon *daemon = start_dispatcher();
    wait_documents(conn, _i, fake, 5); // what was there before, of this scope
    sql_run(conn, "delete from posts where id = 'a/b ü1'; update posts set deleted_at = now() where id = 'a/b ü3'");
    wait_documents(conn, _i, fake, 3);
    sql_run(conn, "update posts set tenant = 't0' where id = 'a/b ü5'; update posts set tenant = 't1' where id in "
                  "('a/b ü2', 'a/b ü4');"
                  "update posts set id = 'moved/' where id = 'a/b ü7'; update posts set deleted_at = null");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, _i, fake, "'t1'");
    ck_assert_int_eq(documents(conn, _i, fake), 5);
    daemon_signal(daemon, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(daemon, WAIT_MS), 0);
}
END_TEST

START_TEST(one_bad_document_does_not_fail_its_batch) {
    PGconn *conn = fresh();
    sql_run(conn, "alter table posts add _geo jsonb default '{\"lat\": 1, \"lng\": 2}'");
    struct search_fake *fake = add_index(conn, _i, "null", "");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    if (_i == MEILISEARCH) {
        search_fake_call(fake, "PATCH", "/indexes/posts/settings", "{\"filterableAttributes\":[\"_geo\"]}");
    }
    sql_run(conn, "insert into posts values ('r1', 'row')");
    wait_documents(conn, _i, fake, 1); // the mapping of _geo is made
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(
        conn,
        "insert into posts (id, title, _geo) select 'r' || i, 'row ' || i, "
        "case when i <> 50 then '{\"lat\": 1, \"lng\": 2}' else '\"nowhere\"' end::jsonb from generate_series(2, 100) i");
    if (!fake) { // more words than a tsvector can hold
        sql_run(conn,
                "update posts set title = (select string_agg(md5(i::text), ' ') from generate_series(1, 60000) i) "
                "where id = 'r50'");
    }
    sql_wait(conn, WAIT_MS, POISONED);
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_eq(
        sql_int(
            conn,
            "select count(distinct e.subject) from rowbell.jobs_waiting w join rowbell.events e on e.seq = w.event_seq "
            "where w.state = 'poisoned' and e.subject = 'posts/r50'"),
        1);
    ck_assert_int_ge(documents(conn, _i, fake), 99);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class = 'rejected' and attempt > 1"),
                     0);
    if (fake) {
        ck_assert_str_eq(search_fake_complaint(fake), "");
    }
}
END_TEST

START_TEST(a_truncate_clears_and_a_collection_event_reindexes) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, _i, "null", "");
    start_relay();
    start_dispatcher();
    sql_run(conn, "insert into posts select 'r' || i, 'row ' || i from generate_series(1, 700) i");
    wait_documents(conn, _i, fake, 700);
    sql_run(conn, "begin; truncate posts; insert into posts values ('kept', 'k'); commit");
    wait_documents(conn, _i, fake, 1);
    sql_run(conn,
            "begin; set local rowbell.capture = 'collection'; insert into posts select 'c' || i, 'row ' || i from "
            "generate_series(1, 1200) i; commit");
    wait_documents(conn, _i, fake, 1201);
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, _i, fake, "null");
}
END_TEST

START_TEST(a_rebuild_restarts_and_survives_a_kill) {
    PGconn *conn = fresh(), *admin = fixture_admin();
    sql_run(conn, "insert into posts select 'r' || i, 'row ' || i from generate_series(1, 1300) i");
    struct search_fake *fake = add_index(conn, _i, "null", "");
    char sql[400];
    // Its second step ends when this lock is free.
    sql_run(admin,
            "select pg_advisory_lock(77); create function hold() returns trigger language plpgsql as 'begin perform "
            "pg_advisory_xact_lock_shared(77); return new; end'; create trigger hold before update on "
            "rowbell.index_walks for each row when (old.rows_done >= 500) execute function hold()");
    static const char *const held = "select count(*) from pg_locks l join pg_database d on d.oid = l.database and "
                                    "d.datname = current_database() where l.objid = 77 and not l.granted";
    start_relay();
    struct daemon *daemon = start_dispatcher();
    sql_wait(admin, WAIT_MS, held);
    kill_hard(daemon);
    int64_t done = sql_int(conn, "select rows_done from rowbell.index_walks");
    sql_run(admin, "select pg_terminate_backend(l.pid) from pg_locks l join pg_database d on d.oid = l.database and "
                   "d.datname = current_database() where l.objid = 77 and not l.granted");
    snprintf(sql, sizeof sql, "select not exists (%s having count(*) > 0)", held);
    sql_wait(admin, WAIT_MS, sql);
    sql_run(admin, "select pg_advisory_unlock(77); drop trigger hold on rowbell.index_walks");
    sql_run(
        conn,
        "update rowbell.jobs set lease_until = now() where lease_token is not null"); // as when the lease has run out
    start_dispatcher();
    sql_wait(conn, WAIT_MS, "select phase = 'done' from rowbell.index_walks");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, _i, fake, "null");
    // It went on where it was, but for the step that was cut off.
    ck_assert_int_lt(done, 1300);
    ck_assert_int_eq(sql_int(conn, "select rows_done from rowbell.index_walks"), 1300);
    // Documents that should not be there, and rows that are not: only a rebuild finds them.
    sql_run(
        conn,
        "alter table posts disable trigger user; delete from posts where id like '%7'; update posts set title = 'new' "
        "where id like '%1'; insert into posts values ('silent', 's'); alter table posts enable trigger user" SWITCH_UNNOTICED);
    snprintf(sql, sizeof sql, "select count(*) from rowbell.rebuild_index('%s')", targets[_i].name);
    ck_assert_int_eq(sql_int(conn, sql), 1);
    sql_wait(conn, WAIT_MS,
             "select phase = 'done' and covered_to >= (select max(seq) from rowbell.events) from rowbell.index_walks");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, _i, fake, "null");
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

void targets_tests(Suite *suite) {
    TCase *targets_case = suite_case(suite, "targets", 60);
    add_long_loop_test(targets_case, an_import_is_searchable_in_seconds, 0, TARGETS);
    tcase_add_loop_test(targets_case, rows_that_go_take_their_documents_along, 0, TARGETS);
    add_sampled_loop_test(targets_case, one_bad_document_does_not_fail_its_batch, 0, TARGETS);
    add_long_loop_test(targets_case, a_truncate_clears_and_a_collection_event_reindexes, 0, TARGETS);
    add_long_loop_test(targets_case, a_rebuild_restarts_and_survives_a_kill, 0, TARGETS);
}
