// A table changes without a write. Subscribers get a collection event, and doctor names the table until then.
#include "tests/support/fixture.h"
#include "tests/support/prepared.h"
#include <string.h>

#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))
#define COPY "create table copy (like t including all);"

// The events since the last call. A walk has no op.
static const char *told(PGconn *conn) {
    return sql_text(conn, "with e as (delete from rowbell.events returning *) select string_agg(coalesce(op || ' ' || "
                          "coalesce(scope, '-') || ' ' || coalesce(key, '-'), 'walk'), ', ' order by seq) from e");
}

#define FINDINGS                                                                                                       \
    "from rowbell.doctor() where problem not in ('no process', 'backlog', 'prepared transactions may fail')"

static const char *problems(PGconn *conn) {
    return sql_text(conn, "select string_agg(problem || ': ' || subject, '; ') " FINDINGS " and severity <> 'notice'");
}

static void mend(PGconn *conn) {
    sql_run(conn, sql_text(conn, "select remedy " FINDINGS " limit 1"));
    ck_assert_str_eq(problems(conn), "");
}

static PGconn *published(bool follow) {
    prepared_database(
        "create type mood as enum ('calm'); create schema attic;"
        "create table t (id int primary key, tenant text, v int, m mood); insert into t values (1, 'a', 1, 'calm');"
        "select rowbell.publish('t', 'tenant', name => 'posts')");
    PGconn *conn = fixture_connect();
    if (follow) {
        sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    }
    return conn;
}

// What a dispatcher calls every few seconds.
static void look(PGconn *conn) {
    sql_run(conn, "select rowbell.published_follow()");
}

static const char *const rewrites[] = {
    "alter table t alter v type int using v + 1",
    "alter table t alter v type bigint",
    "alter table t alter v type int using 5, alter v set not null; alter table t rename v to w; cluster t using t_pkey",
    "alter table t drop v, add v int",
};

START_TEST(a_rewrite_is_named_until_subscribers_are_told) {
    PGconn *conn = published(false);
    sql_run(conn, rewrites[_i]);
    ck_assert_str_eq(problems(conn), "rows changed without events: public.t");
    mend(conn);
    look(conn);
    ck_assert_str_eq(told(conn), "update * -");
}
END_TEST

#define WATCHED "select rowbell.set_published('t', '{\"watch\": [\"m\"]}');"
#define INDEX(options)                                                                                                 \
    AS_EARLIER_RELEASE("select rowbell.add_index('i', '{posts.*}', 'a', '{\"target\": \"postgres\"" options "}')")
#define RETYPE "alter table t alter hits type bigint"

// The column hits is the last, because some servers give a new version to all columns after one that is retyped.
static const struct {
    const char *options, *migration, *told;
} private_columns[] = {
    {WATCHED, RETYPE, ""},
    {WATCHED, "alter table t drop hits, add hits text", ""},
    {WATCHED INDEX(", \"columns\": [\"m\"]"), RETYPE, ""},
    {WATCHED INDEX(""), RETYPE, "update * -"},
    {WATCHED INDEX(", \"columns\": [\"hits\"]"), RETYPE "; alter table t rename hits to views", "update * -"},
    {WATCHED "select rowbell.set_published('t', '{\"include\": [\"hits\"]}')", RETYPE, "update * -"},
    {WATCHED "select rowbell.set_published('t', '{\"soft_delete\": \"hits\"}')", RETYPE, "update * -"},
    {WATCHED "select rowbell.set_published('t', '{\"capture\": \"collection\"}')", RETYPE, "update * -"},
    {WATCHED, RETYPE ", alter m type mood using null", "update * -"},
    {WATCHED, "alter table t rename m to feeling; alter table t alter feeling type text", "update * -"},
    {WATCHED, "alter table t alter id type bigint", "update * -"},
};

START_TEST(a_rewrite_of_private_columns_tells_nobody) {
    PGconn *conn = published(false);
    sql_run(conn, "alter table t add hits int");
    for (int i = 0; i < COUNT(private_columns); i++) {
        sql_run(conn, "begin");
        sql_run(conn, private_columns[i].options);
        told(conn);
        sql_run(conn, private_columns[i].migration);
        look(conn);
        const char *events = told(conn);
        ck_assert_msg(strcmp(events, private_columns[i].told) == 0, "case %d: '%s'", i, events);
        sql_run(conn, "rollback");
    }
}
END_TEST

START_TEST(a_scope_column_that_comes_back_after_a_look_changes_rows) {
    PGconn *conn = published(false);
    sql_run(conn, "alter table t drop tenant");
    look(conn);
    sql_run(conn, "alter table t add tenant text default 'b'");
    mend(conn);
    ck_assert_str_eq(told(conn), "update * -");
}
END_TEST

START_TEST(follow_ddl_tells_of_a_rewrite_at_once) {
    PGconn *conn = published(true);
    sql_run(conn, rewrites[0]);
    ck_assert_str_eq(told(conn), "update * -");
    ck_assert_str_eq(problems(conn), "");
}
END_TEST

START_TEST(a_rewrite_is_noticed_in_a_partition_and_in_the_transaction_that_publishes) {
    PGconn *conn = published(false);
    sql_run(
        conn,
        "create table p (id int primary key, v int) partition by range (id); create table p1 partition of p default;"
        "select rowbell.publish('p'); alter table p alter v type int using 2");
    look(conn);
    ck_assert_str_eq(told(conn), "update - -");
}
END_TEST

START_TEST(a_renamed_label_changes_rows_and_a_new_one_does_not) {
    PGconn *conn = published(false);
    sql_run(conn, "alter type mood add value 'wild' before 'calm'");
    look(conn);
    ck_assert_str_eq(told(conn), "");
    sql_run(conn, "alter type mood rename value 'calm' to 'quiet'");
    look(conn);
    ck_assert_str_eq(told(conn), "update * -");
}
END_TEST

START_TEST(maintenance_is_no_rewrite) {
    PGconn *conn = published(_i == 1);
    sql_run(conn, "create table plain (id int primary key); select rowbell.publish('plain')"); // it has no TOAST table
    static const char *const commands[] = {"alter table t alter v set not null",
                                           "vacuum full t",
                                           "cluster t using t_pkey",
                                           "vacuum full plain",
                                           "cluster plain using plain_pkey",
                                           "reindex table t",
                                           "alter table t alter tenant type varchar"};
    for (int i = 0; i < COUNT(commands); i++) {
        sql_run(conn, commands[i]);
        ck_assert_str_eq(problems(conn), "");
    }
    sql_run(fixture_admin(), "vacuum (full, freeze) pg_attribute");
    look(conn);
    ck_assert_str_eq(told(conn), "");
}
END_TEST

START_TEST(other_columns_walk_only_the_indexes_that_have_them) {
    PGconn *conn = published(false);
    sql_run(conn, "select rowbell.add_index('all', '{posts.*}', 'a', '{\"target\": \"postgres\"}'),"
                  "  rowbell.add_index('some', '{posts.*}', 'a', '{\"target\": \"postgres\", \"columns\": [\"v\"]}')");
    told(conn);
    sql_run(conn, "alter table t drop m");
    ck_assert_str_eq(problems(conn), "rows changed without events: public.t");
    mend(conn);
    ck_assert_str_eq(told(conn), "walk");
}
END_TEST

START_TEST(watching_more_columns_walks_the_indexes) {
    PGconn *conn = published(false);
    sql_run(conn, "select rowbell.add_index('i', '{posts.*}', 'a', '{\"target\": \"postgres\"}')");
    told(conn);
    sql_run(conn, AS_EARLIER_RELEASE("select rowbell.set_published('t', '{\"watch\": [\"v\"]}')"));
    ck_assert_str_eq(told(conn), "");
    sql_run(
        conn,
        "select rowbell.set_published('t', '{\"watch\": [\"m\", \"v\"]}'), rowbell.set_published('t', '{\"watch\": null}')");
    ck_assert_str_eq(told(conn), "walk, walk");
}
END_TEST

START_TEST(the_remedy_for_a_key_that_is_not_unique_works_on_a_partitioned_table) {
    PGconn *conn = published(false);
    sql_run(
        conn,
        "create table p (id int primary key) partition by range (id); select rowbell.publish('p'); alter table p drop constraint p_pkey");
    ck_assert_str_eq(problems(conn), "key is not unique: public.p");
    mend(conn);
}
END_TEST

START_TEST(a_table_without_columns_stops_no_look) {
    PGconn *conn = published(false);
    sql_run(conn, "create table bare (); select rowbell.publish('bare'); alter table bare add v int");
    ck_assert_str_eq(problems(conn), "");
    look(conn);
}
END_TEST

START_TEST(a_renamed_column_never_shortens_a_key) {
    PGconn *conn = published(false);
    sql_run(
        conn,
        "create table pair (a int, b int, primary key (a, b)); insert into pair values (1, 2); select rowbell.publish('pair'),"
        "  rowbell.add_index('i', '{pair.*}', null, '{\"target\": \"postgres\"}', true);"
        "alter table pair rename b to c; alter table pair rename to renamed");
    look(conn); // writes the capture functions again
    const char *walk =
        "select min(r.key) from rowbell.subscriptions s, rowbell.index_walk_rows(s.id, 'pair', null, 9) r "
        "where s.name = 'i'";
    ck_assert_str_eq(sql_text(conn, walk), "1/2");
    sql_run(conn, "insert into renamed values (1, 3); alter table renamed drop c; insert into renamed values (2)");
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(subject, ' ' order by seq) from rowbell.events where op = 'create'"),
        "pair/1/3 pair");
    ck_assert_str_eq(sql_error(conn, walk), "42703");
}
END_TEST

// G8
START_TEST(a_look_does_not_wait_for_a_migration) {
    // The commit has no timeout: its NOTIFY takes a lock that all databases share.
    static const char hasty_look[] = "set lock_timeout = '10ms'; select rowbell.published_follow(); reset lock_timeout";
    PGconn *conn = published(true), *dispatcher = fixture_connect();
    sql_run(conn, "alter type mood rename value 'calm' to 'quiet'");
    sql_run(conn, "begin; alter table t alter v type bigint");
    sql_run(dispatcher, hasty_look);
    sql_run(conn, "rollback");
    sql_run(dispatcher, hasty_look);
    ck_assert_str_eq(told(conn), "update * -");
}
END_TEST

static const struct {
    const char *change, *then, *problem;
} replacements[] = {
    {COPY "alter table t rename to old; alter table copy rename to t", "select", "table was replaced: public.t"},
    {COPY "alter table t rename to old; alter table copy rename to t", "drop table old",
     "table was replaced: public.t"},
    {COPY "alter table t set schema attic; alter table copy rename to t", "select", "table was replaced: public.t"},
    {COPY "drop table t; alter table copy rename to t", "select", "not captured: public.t"},
    {"alter table t disable trigger user", "select", "not captured: public.t"},
};

START_TEST(pages_catch_up_after_changes_were_missed) {
    PGconn *conn = published(_i % 2 == 1);
    sql_run(conn, replacements[_i / 2].change);
    look(conn);
    sql_run(conn, replacements[_i / 2].then);
    ck_assert_str_eq(problems(conn), replacements[_i / 2].problem);
    mend(conn);
    sql_run(conn, "insert into t values (2, 'b')");
    ck_assert_str_eq(told(conn), "update * -, create b 2");
}
END_TEST

START_TEST(no_remedy_for_the_old_table_hides_a_swap) {
    PGconn *conn = published(false);
    sql_run(conn, COPY "alter table t disable trigger user; alter table t rename to old; alter table copy rename to t");
    ck_assert_str_eq(problems(conn), "table was replaced: public.t");
}
END_TEST

START_TEST(an_unrelated_table_has_replaced_nothing) {
    PGconn *conn = published(true);
    sql_run(conn, "create table posts (like t)"); // the name of the publication, which the table never had
    sql_run(conn, "alter table t rename to articles; create table t (id int primary key, total numeric)");
    ck_assert_str_eq(problems(conn), "");
    sql_run(conn, "drop table t; create table t (like articles)");
    ck_assert_str_eq(problems(conn), "table was replaced: public.t");
    sql_run(conn, "select rowbell.set_published('articles', '{}')");
    ck_assert_str_eq(problems(conn), "");
    ck_assert_str_eq(told(conn), "");
}
END_TEST

START_TEST(a_remedy_gives_no_key_to_a_table_that_was_published_without_one) {
    PGconn *conn = published(false);
    sql_run(conn, "select rowbell.set_published('t', '{\"key\": []}'); alter table t disable trigger user");
    mend(conn);
    sql_run(conn, "insert into t values (2, 'b')");
    ck_assert_str_eq(told(conn), "update * -, create b -");
}
END_TEST

START_TEST(a_scope_column_that_goes_with_its_type_is_followed) {
    PGconn *conn = published(true);
    sql_run(conn, "select rowbell.set_published('t', '{\"scope\": \"m\"}'); drop type mood cascade");
    sql_run(conn, "insert into t values (2); truncate t");
    ck_assert_str_eq(told(conn), "create \x1f 2, delete * -");
    sql_run(fixture_admin(), "select rowbell.follow_ddl(false)");
    sql_run(conn, "alter table t add m text");
    look(conn);
    ck_assert_str_eq(told(conn), "update * -");
    ck_assert_str_eq(problems(conn), "");
    sql_run(conn, "insert into t (id, m) values (3, 'a')");
    ck_assert_str_eq(told(conn), "create a 3");
}
END_TEST

START_TEST(a_table_that_has_lost_its_last_watched_column_watches_all) {
    PGconn *conn = published(false);
    // A change of the key is no update.
    sql_run(conn, "select rowbell.set_published('t', '{\"watch\": [\"id\", \"v\"], \"include\": [\"m\"]}');"
                  "alter table t add w int; update t set w = v; alter table t drop v; update t set w = 2");
    ck_assert_str_eq(told(conn), "update a 1");
    look(conn);
    told(conn);
    sql_run(conn, "update t set w = 3");
    ck_assert_str_eq(told(conn), "update a 1");
}
END_TEST

START_TEST(a_parent_and_its_child_are_not_both_published) {
    PGconn *conn = published(false);
    sql_run(conn, "create table child (primary key (id)) inherits (t); create table top (id int)");
    ck_assert_str_eq(sql_error(conn, "select rowbell.publish('child')"), "55000");
    sql_run(conn, "alter table child no inherit t; select rowbell.publish('child'); alter table t inherit top");
    ck_assert_str_eq(sql_error(conn, "select rowbell.publish('top')"), "55000");
    sql_run(conn, "alter table child inherit t; select rowbell.set_published('t', '{}')");
    ck_assert_str_eq(problems(conn), "parent is published: public.child");
    mend(conn);
    told(conn);
    sql_run(conn, "insert into child values (2, 'b')");
    ck_assert_str_eq(told(conn), "create b 2");
}
END_TEST

START_TEST(an_unlogged_table_and_a_temporal_key_get_a_remedy) {
    PGconn *conn = published(false);
    static const char *const found = "select string_agg(problem || ': ' || subject, '; ') " FINDINGS;
    sql_run(conn, "alter table t set unlogged");
    ck_assert_str_eq(sql_text(conn, found), "table is unlogged: public.t");
    mend(conn);
    ck_assert_str_eq(sql_text(conn, found), "");
    if (PQserverVersion(conn) < 180000) {
        fixture_skip_part("needs PostgreSQL 18");
        return;
    }
    sql_run(conn,
            "create table prices (id int4range, valid daterange, cents int, primary key (id, valid without overlaps));"
            "create table offers (id int primary key, price int4range, valid daterange,"
            "  foreign key (price, period valid) references prices (id, period valid));"
            "select rowbell.publish('prices'), rowbell.publish('offers')");
    ck_assert_str_eq(sql_text(conn, found), "key has no order: public.prices");
    mend(conn);
    ck_assert_str_eq(sql_text(conn, found), "");
    ck_assert_str_eq(sql_error(conn, "select rowbell.add_index('i', '{offers.*}', null,"
                                     "  '{\"target\": \"postgres\", \"join\": [\"prices.cents\"]}')"),
                     "22023");
    ck_assert_ptr_nonnull(strstr(PQerrorMessage(conn), "PERIOD"));
}
END_TEST

#define INDEX_WRITE                                                                                                    \
    "select string_agg(distinct w.state, ' ') from rowbell.subscriptions s, "                                          \
    "rowbell.index_write(s.id, array(select seq from rowbell.events)) w where s.kind = 'index'"
#define NEW_NAME                                                                                                       \
    "select rowbell.set_index('i', '{\"types\": [\"notes.*\"]}');"                                                     \
    "select rowbell.set_published('t', '{\"name\": \"notes\"}')"
#define OLD_DOCUMENTS "select count(*) from rowbell.search where name = 'posts'"

START_TEST(a_write_beside_a_new_name_leaves_no_document_under_the_old_one) {
    PGconn *conn = published(false), *dispatcher = fixture_connect();
    sql_run(conn, INDEX("") "update t set v = 2");
    sql_run(dispatcher, "create temp table earlier as select s, rowbell.published_named('posts') as p "
                        "from rowbell.subscriptions s where s.kind = 'index'");
    sql_run(conn, "begin;" NEW_NAME);
    ck_assert_str_eq(sql_text(dispatcher, INDEX_WRITE), "55006");
    sql_run(conn, "commit");
    PGresult *late = PQexec(dispatcher, "select rowbell.index_write_keys(s, p, '{1}', '{1}') from earlier");
    ck_assert_pstr_eq(PQresultErrorField(late, PG_DIAG_SQLSTATE), "40001");
    PQclear(late);
    ck_assert_int_eq(sql_int(conn, OLD_DOCUMENTS), 0);
}
END_TEST

START_TEST(a_new_name_waits_for_a_document_that_is_not_committed_yet) {
    PGconn *conn = published(false), *dispatcher = fixture_connect();
    sql_run(conn, INDEX("") "update t set v = 2");
    sql_run(dispatcher, "begin;" INDEX_WRITE);
    ck_assert_int_eq(sql_int(dispatcher, OLD_DOCUMENTS), 1);
    ck_assert(PQsendQuery(conn, NEW_NAME));
    sql_wait(dispatcher, HANG_MS,
             "select count(*) from pg_locks l join pg_database d on d.oid = l.database "
             "where not l.granted and d.datname = current_database()");
    sql_run(dispatcher, "commit");
    for (PGresult *result; (result = PQgetResult(conn));) {
        PQclear(result);
    }
    ck_assert_int_eq(sql_int(conn, OLD_DOCUMENTS), 0);
}
END_TEST

START_TEST(a_new_name_before_the_first_walk_leaves_no_document_under_the_old_one) {
    PGconn *conn = published(false);
    sql_run(conn, INDEX("") "update t set v = 2;" INDEX_WRITE);
    ck_assert_int_eq(sql_int(conn, OLD_DOCUMENTS), 1);
    sql_run(conn, "select rowbell.set_published('t', '{\"name\": \"notes\"}');" NEW_NAME);
    ck_assert_int_eq(sql_int(conn, OLD_DOCUMENTS), 0);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "catch_up", 60);
    add_sampled_loop_test(tcase, a_rewrite_is_named_until_subscribers_are_told, 0, COUNT(rewrites));
    add_long_test(tcase, a_scope_column_that_comes_back_after_a_look_changes_rows);
    add_long_test(tcase, follow_ddl_tells_of_a_rewrite_at_once);
    add_long_test(tcase, a_rewrite_is_noticed_in_a_partition_and_in_the_transaction_that_publishes);
    add_long_test(tcase, a_renamed_label_changes_rows_and_a_new_one_does_not);
    add_long_loop_test(tcase, maintenance_is_no_rewrite, 0, 2);
    add_long_test(tcase, other_columns_walk_only_the_indexes_that_have_them);
    add_long_test(tcase, a_rewrite_of_private_columns_tells_nobody);
    add_long_test(tcase, a_write_beside_a_new_name_leaves_no_document_under_the_old_one);
    add_long_test(tcase, a_new_name_waits_for_a_document_that_is_not_committed_yet);
    add_long_test(tcase, a_new_name_before_the_first_walk_leaves_no_document_under_the_old_one);
    add_long_test(tcase, watching_more_columns_walks_the_indexes);
    add_long_test(tcase, the_remedy_for_a_key_that_is_not_unique_works_on_a_partitioned_table);
    add_long_test(tcase, a_table_without_columns_stops_no_look);
    add_long_test(tcase, a_renamed_column_never_shortens_a_key);
    add_long_test(tcase, a_look_does_not_wait_for_a_migration);
    add_sampled_loop_test(tcase, pages_catch_up_after_changes_were_missed, 0, 2 * COUNT(replacements));
    add_long_test(tcase, no_remedy_for_the_old_table_hides_a_swap);
    add_long_test(tcase, an_unrelated_table_has_replaced_nothing);
    add_long_test(tcase, a_remedy_gives_no_key_to_a_table_that_was_published_without_one);
    add_long_test(tcase, a_scope_column_that_goes_with_its_type_is_followed);
    add_long_test(tcase, a_table_that_has_lost_its_last_watched_column_watches_all);
    add_long_test(tcase, a_parent_and_its_child_are_not_both_published);
    add_long_test(tcase, an_unlogged_table_and_a_temporal_key_get_a_remedy);
}

int main(void) {
    return suite_main("catch_up", add_tests);
}
