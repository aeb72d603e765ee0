// schema/base/comments.sql must not make `rowbell migrate` wait for a vacuum or an index build.
#include "tests/support/fixture.h"

static void apply_schema_files_again(PGconn *conn, const char *url) {
    const char *out, *err;
    sql_run(conn, "update rowbell.migrations set checksum = 'other' where version is null");
    int status = program_run("rowbell", WITH("migrate", "--database-url", url), &out, &err);
    ck_assert_msg(status == 0, "%s", err);
}

START_TEST(a_busy_table_gets_its_comments_later) {
    static const char events[] = "select col_description('rowbell.events'::regclass, 1)",
                      jobs[] = "select obj_description('rowbell.jobs'::regclass, 'pg_class')";
    const char *url = fixture_database();
    PGconn *conn = fixture_connect(), *vacuum = fixture_connect();
    const char *of_events = sql_text(conn, events), *of_jobs = sql_text(conn, jobs);
    sql_run(conn, "comment on column rowbell.events.seq is 'old'; comment on table rowbell.jobs is 'old'");

    sql_run(vacuum, "begin; lock rowbell.events in share update exclusive mode");
    apply_schema_files_again(conn, url);
    ck_assert_str_eq(sql_text(conn, events), "old");
    ck_assert_str_eq(sql_text(conn, jobs), of_jobs);

    sql_run(vacuum, "commit");
    apply_schema_files_again(conn, url);
    ck_assert_str_eq(sql_text(conn, events), of_events);
}
END_TEST

static void add_tests(Suite *suite) {
    add_long_test(suite_case(suite, "comments", 120), a_busy_table_gets_its_comments_later);
}

int main(void) {
    return suite_main("comments", add_tests);
}
