// The housekeeper examines only the tables whose rows in the catalog have changed.
#include "tests/support/fixture.h"
#include "tests/support/prepared.h"

#define LOOK "update memory set settled = rowbell.published_follow_changed(settled);"
#define EXAMINED "select coalesce(pg_stat_get_xact_function_calls('rowbell.published_shape'::regproc), 0)"
#define UNFOLLOWED                                                                                                     \
    "select count(*) from rowbell.published_tables() t "                                                               \
    "where t.shape <> rowbell.published_shape(t) or rowbell.published_has_moved(t)"

static PGconn *published(void) {
    prepared_database("create type mood as enum ('calm'); create schema shop; create schema attic;"
                      "create table shop.t (id int primary key, v int default 1, m mood);"
                      "create table parted (id int primary key, v int) partition by range (id);"
                      "create table low partition of parted for values from (0) to (10);"
                      "select rowbell.publish('shop.t'), rowbell.publish('parted');"
                      "create table memory as select null::bigint[] as settled");
    return fixture_admin();
}

// One transaction has one time, so no stamp expires.
START_TEST(only_a_changed_table_is_examined) {
    PGconn *conn = published();
    sql_run(conn, "set track_functions = pl; begin;" LOOK LOOK);
    int64_t before = sql_int(conn, EXAMINED);
    sql_run(conn, "insert into shop.t values (1); create table other (id int);" LOOK);
    ck_assert_int_eq(sql_int(conn, EXAMINED), before);
    sql_run(conn, "alter table shop.t set (fillfactor = 50);" LOOK LOOK);
    ck_assert_int_eq(sql_int(conn, EXAMINED), before + 1);
}
END_TEST

START_TEST(each_kind_of_change_is_found) {
    static const char *const changes[] = {
        "alter table shop.t alter v type bigint",
        "alter table shop.t alter v set default 2",
        "alter table shop.t rename v to w",
        "grant select (w) on shop.t to public",
        "alter table shop.t drop w",
        "alter table shop.t add v int",
        "alter type mood rename value 'calm' to 'quiet'",
        "alter type mood rename to temper",
        "alter table shop.t rename to u",
        "alter schema shop rename to store",
        "alter table store.u set schema attic",
        "create table high partition of parted for values from (10) to (20)",
        "truncate high",
        "alter table parted detach partition high",
        "update rowbell.published set attnums = '{}' where name = 'parted'",
    };
    PGconn *conn = published();
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        sql_run(conn, LOOK LOOK);
        ck_assert_int_eq(sql_int(conn, "select cardinality(settled) from memory"), 2);
        sql_run(conn, changes[i]);
        ck_assert_msg(sql_int(conn, UNFOLLOWED) == 1, "no change: %s", changes[i]);
        sql_run(conn, LOOK);
        ck_assert_msg(sql_int(conn, UNFOLLOWED) == 0, "not followed: %s", changes[i]);
    }
}
END_TEST

START_TEST(a_table_that_was_skipped_is_examined_again) {
    PGconn *conn = published(), *holder = fixture_connect();
    sql_run(conn, LOOK "alter table shop.t alter v type bigint");
    sql_run(holder, "begin; select from rowbell.published for update");
    sql_run(conn, LOOK);
    sql_run(holder, "rollback");
    ck_assert_int_eq(sql_int(conn, UNFOLLOWED), 1);
    sql_run(conn, LOOK);
    ck_assert_int_eq(sql_int(conn, UNFOLLOWED), 0);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "stamps", 60);
    tcase_add_test(tcase, only_a_changed_table_is_examined);
    add_long_test(tcase, each_kind_of_change_is_found);
    add_long_test(tcase, a_table_that_was_skipped_is_examined_again);
}

int main(void) {
    return suite_main("stamps", add_tests);
}
