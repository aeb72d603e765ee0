// An index follows changes that no row event reports.
#include "tests/cli/world.h"

static void index_all(const char *tables) {
    set_up();
    sql_run(conn, tables);
    sql_run(conn,
            "select rowbell.add_index('i', '{t.*}', options => '{\"target\": \"postgres\"}', all_scopes => true)");
    daemon_start("rowbell-relay", (const char *const[]){nullptr});
    daemon_start("rowbell-dispatcher", (const char *const[]){nullptr});
}

// The keys of the documents, after all work is done.
static const char *documents(void) {
    sql_wait(
        conn, HANG_MS,
        "select not exists (select from rowbell.events where fanned_out_at is null) and not exists (select from rowbell.job_states)");
    return sql_text(conn, "select string_agg(key, ' ' order by key) from rowbell.search");
}

START_TEST(a_table_that_is_published_later_or_made_again_is_walked) {
    index_all("create table t (id int primary key, gone boolean); insert into t values (1), (2)");
    sql_run(conn, "select rowbell.publish('t')");
    ck_assert_str_eq(documents(), "1 2");
    sql_run(
        conn,
        "drop table t; create table t (id int primary key, gone boolean); insert into t values (7, false), (8, true);"
        "select rowbell.publish('t')");
    ck_assert_str_eq(documents(), "7 8");
    sql_run(conn, "select rowbell.set_published('t', '{\"soft_delete\": \"gone\"}')");
    ck_assert_str_eq(documents(), "7");
    int64_t events = sql_int(conn, "select count(op) from rowbell.events");
    sql_run(conn, "alter table t rename gone to removed; select rowbell.set_published('t', '{}')");
    ck_assert_int_eq(sql_int(conn, "select count(op) from rowbell.events"), events); // a rename changes no address
    ck_assert_str_eq(documents(), "7");
    ck_assert_str_eq(sql_text(conn, "select document ->> 'removed' from rowbell.search"), "false");
    sql_run(conn, "alter table t drop removed; select rowbell.set_published('t', '{}')");
    ck_assert_str_eq(documents(), "7 8");
}
END_TEST

START_TEST(doctor_finds_a_table_that_was_swapped_and_its_remedy_helps) {
    static const char remedy[] = "select remedy from rowbell.doctor() where problem = 'table was replaced'";
    index_all(
        "create table t (id int primary key, tenant text); insert into t values (1, 'a'); select rowbell.publish('t', 'tenant')");
    if (_i == 1) {
        sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    }
    ck_assert_str_eq(documents(), "1");
    sql_run(conn,
            "create table copy (like t including all); alter table t rename to t_old; alter table copy rename to t;"
            "insert into t values (2, 'a')");
    sql_run(conn, sql_text(conn, remedy));
    ck_assert_str_eq(sql_text(conn, remedy), "");
    sql_run(conn, "insert into t values (3, 'b')");
    ck_assert_str_eq(sql_text(conn, "select scope from rowbell.events where key = '3'"), "b");
    ck_assert_str_eq(documents(), "2 3");
}
END_TEST

START_TEST(a_dispatcher_notices_a_rewrite_and_tells_pages_and_indexes) {
    index_all("create table t (id int primary key); insert into t values (1), (2); select rowbell.publish('t')");
    ck_assert_str_eq(documents(), "1 2");
    sql_run(conn, "alter table t alter id type int using id * 10");
    sql_wait(conn, HANG_MS, "select exists (select from rowbell.stream_log where name = 't' and key is null)");
    ck_assert_str_eq(documents(), "10 20");
}
END_TEST

START_TEST(a_key_that_is_equal_but_spelt_differently_leaves_no_document) {
    index_all("create table t (id numeric primary key); insert into t values (1.50); select rowbell.publish('t')");
    ck_assert_str_eq(documents(), "1.50");
    sql_run(conn, "update t set id = 1.5");
    ck_assert_str_eq(documents(), "1.5");
}
END_TEST

START_TEST(a_key_that_cannot_use_its_index_is_warned_of) {
    set_up();
    sql_run(conn, "create type mood as enum ('a'); create table t (id mood primary key); select rowbell.publish('t')");
    expect_status(RUN("subscription", "add", "index", "i", "--target", "postgres", "--type", "t.*"), 0);
    expect_text(err, "the key column id of table public.t has the type public.mood, so it cannot use its index");
}
END_TEST

void index_follows_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "index_follows", 60);
    add_long_test(tcase, a_table_that_is_published_later_or_made_again_is_walked);
    add_long_loop_test(tcase, doctor_finds_a_table_that_was_swapped_and_its_remedy_helps, 0, 2);
    add_long_test(tcase, a_dispatcher_notices_a_rewrite_and_tells_pages_and_indexes);
    add_long_test(tcase, a_key_that_is_equal_but_spelt_differently_leaves_no_document);
    add_long_test(tcase, a_key_that_cannot_use_its_index_is_warned_of);
}
