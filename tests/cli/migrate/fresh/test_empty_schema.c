// ActiveRecord writes `create_schema "rowbell"` into schema.rb, so a fresh database has that schema with nothing in it.
#include "tests/cli/migrate/fresh/fresh.h"
#include "tests/support/cluster.h"

static const char owner[] = "select nspowner::regrole::text from pg_namespace where nspname = 'rowbell'";

START_TEST(empty_schema_is_adopted) {
    fixture_empty_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create schema rowbell");
    expect_status(RUN("migrate", "--dry-run"), 0);
    ck_assert_str_eq(sql_text(conn, owner), PQuser(conn));
    if (_i == 0) {
        expect_status(RUN("migrate"), 0);
        expect_text(out, "installed Rowbell");
    } else {
        sql_run(conn, plain_sql(nullptr));
    }
    ck_assert_str_eq(sql_text(conn, owner), "rowbell_owner");
    expect_status(RUN("migrate"), 0);
    expect_text(out, "nothing to do");
}
END_TEST

static const struct {
    const char *sql, *says;
} refused[] = {
    {"create schema rowbell authorization pg_monitor", "it is empty: connect as pg_monitor, or drop schema rowbell"},
    {"create schema rowbell; create table rowbell.mine ()", "and not to rowbell_owner"},
    {"create schema rowbell; create function rowbell.mine() returns int return 1", "and not to rowbell_owner"},
    {"create schema rowbell; create text search parser rowbell.mine (start = prsd_start, gettoken = prsd_nexttoken, "
     "end = prsd_end, lextypes = prsd_lextype)",
     "and not to rowbell_owner"},
    {"create schema rowbell; grant create on schema rowbell to public", "everybody may create objects in it"},
    {"create schema rowbell; alter default privileges in schema rowbell grant select on tables to public",
     "everybody gets SELECT on each new table"},
};

START_TEST(empty_schema_is_adopted_only_if_it_is_ours_alone) {
    fixture_empty_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, refused[_i].sql);
    const char *before = sql_text(conn, owner);
    expect_status(RUN("migrate"), 4);
    expect_text(err, refused[_i].says);
    ck_assert_str_eq(sql_text(conn, owner), before);
}
END_TEST

// Roles belong to the cluster, so this test has one of its own.
START_TEST(empty_schema_does_not_skip_the_check_of_roles) {
    struct cluster *cluster = cluster_new();
    cluster_start_primary(cluster);
    PGconn *superuser = cluster_connect(cluster);
    const char *url = clusters_url(&cluster, 1, "any");
    sql_run(superuser, "create role stranger; create role rowbell_owner role stranger; create schema rowbell");
    expect_status(RUN("migrate", "--database-url", url), 4);
    expect_text(err, "role rowbell_owner: stranger is a member of it");
    expect_status(RUN("migrate", "--database-url", url, "--trust", "stranger"), 0);
    cluster_kill(cluster);
}
END_TEST

void add_empty_schema(Suite *suite) {
    TCase *tcase = suite_case(suite, "empty_schema", 180);
    add_long_loop_test(tcase, empty_schema_is_adopted, 0, 2);
    add_sampled_loop_test(tcase, empty_schema_is_adopted_only_if_it_is_ours_alone, 0, sizeof refused / sizeof *refused);
    add_long_test(tcase, empty_schema_does_not_skip_the_check_of_roles);
}
