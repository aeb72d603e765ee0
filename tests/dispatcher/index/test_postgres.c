// The target postgres, and what all targets share in the database.
#include "tests/dispatcher/index/world.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>

START_TEST(search_finds_ranks_and_escapes) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts (id, title, tenant) values ('1', 'Running <b>shoes</b> & more', 't1'), ('2', "
                  "'Shoe polish', 't2'), "
                  "('3', 'a run in the park', 't1')");
    add_index(conn, POSTGRES, "null", ", \"columns\": [\"title\", \"tenant\"], \"language\": \"english\"");
    start_relay();
    start_dispatcher();
    wait_documents(conn, POSTGRES, nullptr, 3);
    ck_assert_str_eq(
        sql_text(conn,
                 "select string_agg(key, ' ' order by key) from rowbell.search_documents('shoes', all_scopes => true)"),
        "1 2");
    ck_assert_str_eq(sql_text(conn, "select string_agg(key, ' ') from rowbell.search_documents('shoe', 't2')"), "2");
    ck_assert_str_eq(sql_text(conn, "select string_agg(key, ' ') from rowbell.search_documents('run -park', 't1')"),
                     "1");
    ck_assert_str_eq(sql_text(conn,
                              "select string_agg(key, ' ') from rowbell.search_documents('\"shoe polish\" or park', "
                              "all_scopes => true) where key <> '3'"),
                     "2");
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from rowbell.search_documents('shoes', null, 1, all_scopes => true)"), 1);
    const char *headline =
        sql_text(conn, "select headline from rowbell.search_documents('running', all_scopes => true) where key = '1'");
    ck_assert_ptr_nonnull(strstr(headline, "<mark>Running</mark>"));
    ck_assert_ptr_null(strstr(headline, "<b>"));
    ck_assert_str_eq(sql_text(conn, "select document::text from rowbell.search where key = '2'"),
                     "{\"title\": \"Shoe polish\", \"tenant\": \"t2\"}");
    // Removing the subscription removes its documents.
    sql_run(conn, "select rowbell.remove_subscription('postgres')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.search"), 0);
}
END_TEST

START_TEST(a_missing_grant_is_named_and_healed) { // least privilege is enough, too
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts values ('a', 'b')");
    add_index(conn, POSTGRES, "null", "");
    start_relay();
    start("rowbell-dispatcher",
          (const char *const[]){"--lanes", "index", "--database-url", fixture_login("rowbell_dispatcher"), nullptr});
    sql_run(conn, "update posts set title = 'c'");
    sql_wait(
        conn, WAIT_MS,
        "select last_error like '%permission denied for table posts: grant select on public.posts to%' from "
        "rowbell.subscription_state st join rowbell.subscriptions s on s.id = st.subscription_id and s.kind = 'index'");
    sql_run(conn, sql_text(conn, "select substring(last_error from 'grant select on .*') from "
                                 "rowbell.subscription_state where last_error is not null"));
    wait_documents(conn, POSTGRES, nullptr, 1);
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

START_TEST(a_lock_timeout_poisons_no_job) { // the trigger saves waiting 10 s for a real one
    PGconn *conn = fresh();
    add_index(conn, POSTGRES, "null", "");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(conn, "create function busy() returns trigger language plpgsql as 'begin raise lock_not_available; end';"
                  "create trigger busy before insert on rowbell.search execute function busy();"
                  "insert into posts values ('a', 'b')");
    sql_wait(conn, WAIT_MS, "select bool_or(last_error like '%lock_not_available%') from rowbell.subscription_state");
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    sql_run(conn, "drop trigger busy on rowbell.search");
    wait_documents(conn, POSTGRES, nullptr, 1);
}
END_TEST

START_TEST(changes_that_arrive_during_a_batch_share_the_next) {
    PGconn *conn = fresh(), *locker = fixture_connect();
    add_index(conn, POSTGRES, "null", "");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(locker, "begin; lock table rowbell.search in share mode");
    for (int row = 0; row < 5; row++) {
        sql_run(conn, "insert into posts select count(*), 'title' from posts; notify rowbell_events");
        sql_wait(conn, WAIT_MS, "select count(lease_until) = (select count(*) from posts) from rowbell.jobs");
    }
    sql_run(locker, "commit");
    wait_documents(conn, POSTGRES, nullptr, 5);
    // The answer to the last claim may still have been on its way.
    ck_assert_int_le(sql_int(conn, "select count(distinct xmin::text) from rowbell.search"), 3);
}
END_TEST

START_TEST(keys_of_every_type_find_their_row) {
    PGconn *conn = fresh();
    sql_run(conn,
            "create table odd (a numeric, b timestamptz, c bytea, d bool, e char(5), primary key (a, b, c, d, e));"
            "create table part (id int, at date, v text, primary key (id, at)) partition by range (at);"
            "create table part_1 partition of part for values from ('2026-01-01') to ('2027-01-01');"
            "select rowbell.publish('odd'), rowbell.publish('part');"
            "select rowbell.add_index('i', '{odd.*,part.*}', null, '{\"target\": \"postgres\"}')");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(conn, "set timezone = 'Asia/Tokyo'; insert into odd values (1.50, '2026-01-01 00:00:00.123456+09', "
                  "'\\x00ff', true, 'ä/'), "
                  "('NaN', 'infinity', '', false, '%2F'); insert into part values (1, '2026-05-05', 'x'); insert into "
                  "part_1 values (2, '2026-05-06', 'y')");
    sql_wait(conn, WAIT_MS, "select count(*) = 4 from rowbell.search");
    sql_run(conn, "delete from odd where a = 'NaN'; update part set id = 3 where id = 1");
    sql_wait(conn, WAIT_MS,
             "select count(*) = 3 and count(*) filter (where key = '3/2026-05-05') = 1 from rowbell.search");
    ck_assert_str_eq(sql_text(conn, "select document ->> 'a' from rowbell.search where name = 'odd'"), "1.50");
}
END_TEST

static PGconn *send_alone(const char *sql) {
    PGconn *conn = fixture_connect();
    ck_assert_int_eq(PQsendQuery(conn, sql), 1);
    return conn;
}
static bool is_done(void *arg) {
    PQconsumeInput(arg);
    return !PQisBusy(arg);
}

START_TEST(who_read_first_never_writes_last) { // two dispatchers at once, as after a lost session
    PGconn *conn = fresh(), *other = fixture_connect();
    add_index(conn, POSTGRES, "null", "");
    char write[200];
    sql_run(conn, "insert into posts values ('a', 'there')");
    snprintf(write, sizeof write,
             "select rowbell.index_write((select id from rowbell.subscriptions where kind = 'index'), "
             "array(select seq from rowbell.events where key = 'a'))");
    // The first has read the row, and cannot write: another session locks the document.
    sql_run(other, "begin; insert into rowbell.search select id, 'posts', 'a', null, '{}', '', 0 from "
                   "rowbell.subscriptions where kind = 'index'");
    PGconn *first = send_alone(write);
    sql_wait(
        conn, WAIT_MS,
        "select count(*) = 1 from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'");
    sql_run(conn, "delete from posts");
    PGconn *second = send_alone(write); // reads: gone. Its work may not be done before the first one's
    sql_wait(conn, WAIT_MS,
             "select count(*) = 1 from pg_locks where locktype = 'advisory' and not granted and database = "
             "(select oid from pg_database where datname = current_database())");
    sql_run(other, "rollback");
    wait_for(is_done, first, WAIT_MS, "the first");
    wait_for(is_done, second, WAIT_MS, "the second");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.search"), 0);
}
END_TEST

START_TEST(bad_options_are_refused) {
    PGconn *conn = fresh();
    sql_run(conn, "create table keyless (v text); select rowbell.publish('keyless')");
    static const char *const bad[] = {
        "'i', '{posts.*}'",
        "'i', '{posts.*}', null, '{\"target\": \"solr\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"opensearch\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"opensearch\", \"url\": \"http://a\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"opensearch\", \"url\": \"https://u:p@a\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"opensearch\", \"url\": \"https://a\", \"index\": \"all\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"postgres\", \"url\": \"https://a\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"postgres\", \"language\": \"klingon\"}'",
        "'i', '{posts.*}', null, '{\"target\": \"postgres\", \"columns\": []}'",
        "'i', '{posts.*}', null, '{\"target\": \"postgres\", \"colour\": 1}'",
        "'i', '{posts.*}', null, '{\"target\": \"meilisearch\", \"url\": \"https://a\", \"authorization\": \"a\\nb\"}'",
        "'i', '{keyless.*}', null, '{\"target\": \"postgres\"}'",
        "'not a name', '{posts.*}', null, '{\"target\": \"postgres\"}'",
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        char sql[400];
        snprintf(sql, sizeof sql, "select rowbell.add_index(%s)", bad[i]);
        ck_assert_str_eq(sql_error(conn, sql), "22023");
    }
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.subscriptions where kind = 'index'"), 0);
}
END_TEST

// A step of a walk has the walk's row, and writes documents, for which PostgreSQL locks the subscription.
START_TEST(a_subscription_is_removed_beside_a_walk) {
    PGconn *conn = fresh(), *walk = fixture_connect();
    sql_run(conn, "insert into posts values ('a', 'there')");
    add_index(conn, POSTGRES, "null", "");
    static const char *const open =
        "select rowbell.index_walk_open(s.id, (select max(seq) from rowbell.events), 'posts') from "
        "rowbell.subscriptions s where s.kind = 'index'";
    sql_run(walk, open);
    sql_run(walk, "begin");
    sql_run(walk, open);
    PGconn *remove = send_alone("select rowbell.remove_subscription('postgres')");
    sql_wait(
        conn, WAIT_MS,
        "select count(*) = 1 from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'");
    sql_run(walk,
            "insert into rowbell.search select id, 'posts', 'a', null, '{}', '', 0 from rowbell.subscriptions where "
            "kind = 'index'; commit");
    wait_for(is_done, remove, WAIT_MS, "the removal");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.subscriptions where kind = 'index'"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.search"), 0);
}
END_TEST

// Transactions that were open when it began keep a walk waiting; the job is given back.
START_TEST(a_walk_that_waits_lets_the_process_end) {
    PGconn *conn = fresh(), *other = fixture_connect();
    sql_run(other, "begin; select pg_current_xact_id()");
    sql_run(
        conn,
        "select rowbell.add_index('search', '{posts.*}', options => '{\"target\": \"postgres\"}', all_scopes => true)");
    struct daemon *dispatcher = start_dispatcher();
    sql_wait(conn, WAIT_MS, "select count(*) from rowbell.index_walks where phase = 'waiting'");
    daemon_signal(dispatcher, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(dispatcher, WAIT_MS), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = "
                                   "j.subscription_id where s.name = 'search'"),
                     1);
}
END_TEST

void postgres_tests(Suite *suite) {
    TCase *postgres = suite_case(suite, "postgres", 60);
    tcase_add_test(postgres, search_finds_ranks_and_escapes);
    add_long_test(postgres, a_missing_grant_is_named_and_healed);
    add_long_test(postgres, a_lock_timeout_poisons_no_job);
    add_long_test(postgres, changes_that_arrive_during_a_batch_share_the_next);
    add_long_test(postgres, keys_of_every_type_find_their_row);
    add_long_test(postgres, who_read_first_never_writes_last);
    add_long_test(postgres, bad_options_are_refused);
    add_long_test(postgres, a_subscription_is_removed_beside_a_walk);
    add_long_test(postgres, a_walk_that_waits_lets_the_process_end);
}
