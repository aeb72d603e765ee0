// `migrate --sql`: the installation as one statement inside a framework's transaction.
#include "tests/cli/migrate/fresh/fresh.h"
#include "tests/support/server_settings.h"
#include <stdio.h>
#include <string.h>

static const char records[] = "select string_agg(concat_ws(' ', name, version, compatible_from, checksum), ', ' order "
                              "by name) from rowbell.migrations";

// The extended protocol takes only one statement. Returns the error's message, or "".
static const char *send_prepared(PGconn *conn, const char *sql) {
    PQclear(PQexecParams(conn, sql, 0, nullptr, nullptr, nullptr, nullptr, 0));
    return PQerrorMessage(conn);
}

#define EXPECT_RUNS(conn, sql)                                                                                         \
    do {                                                                                                               \
        const char *message = send_prepared(conn, sql);                                                                \
        ck_assert_msg(*message == 0, "%.1000s", message);                                                              \
    } while (0)

START_TEST(plain_sql_installs_what_migrate_installs) {
    const char *flag = _i == 0 ? nullptr : "--no-roles", *sql = plain_sql(flag);
    fixture_empty_database();
    expect_status(RUN("migrate", flag), 0);
    const char *migrated = structure_file(), *recorded = sql_text(fixture_connect(), records);
    fixture_empty_database();
    PGconn *conn = fixture_connect();
    EXPECT_RUNS(conn, sql);
    SHELL("diff %s %s", migrated, structure_file());
    ck_assert_str_eq(sql_text(conn, records), recorded);
    expect_status(RUN("migrate", flag), 0);
    expect_text(out, "nothing to do");

    // Functions are loaded again only if one of them has changed.
    const char *version = "select xmin::text from pg_proc where oid = 'rowbell.record'::regproc";
    sql_run(conn, "alter function rowbell.record cost 7");
    EXPECT_RUNS(conn, sql);
    ck_assert_int_eq(sql_int(conn, "select procost::int from pg_proc where oid = 'rowbell.record'::regproc"), 7);
    const char *before = sql_text(conn, version);
    sql_run(conn, "update rowbell.migrations set checksum = 'older' where name = 'functions/text'");
    EXPECT_RUNS(conn, sql);
    ck_assert_str_ne(sql_text(conn, version), before);
    ck_assert_int_eq(sql_int(conn, "select procost::int from pg_proc where oid = 'rowbell.record'::regproc"), 100);
    ck_assert_str_eq(sql_text(conn, records), recorded);
}
END_TEST

START_TEST(plain_sql_is_part_of_the_callers_transaction) {
    const char *sql = plain_sql(nullptr);
    const char *settings = "select current_user || string_agg(name || '=' || setting, ' ' order by name) from "
                           "pg_settings where name not like 'plpgsql.%'";
    fixture_empty_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create schema app; set search_path = app, public; set timezone = 'Asia/Tokyo'; set datestyle = "
                  "'German'; set lock_timeout = '7min'; set quote_all_identifiers = on");
    char strings[100];
    snprintf(strings, sizeof strings, "set %s", server_setting(conn, "standard_conforming_strings = off"));
    sql_run(conn, strings);
    for (int commits = 0; commits < 2; commits++) {
        sql_run(conn, "begin; set local statement_timeout = '9min'");
        const char *before = sql_text(conn, settings);
        EXPECT_RUNS(conn, sql);
        EXPECT_RUNS(conn, sql);
        ck_assert_msg(strcmp(sql_text(conn, settings), before) == 0, "a setting has changed");
        sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                      "insert into app.posts values (1)");
        sql_run(conn, commits ? "commit" : "rollback");
        ck_assert_int_eq(sql_int(conn, "select count(*) from pg_namespace where nspname = 'rowbell'"), commits);
    }
    ck_assert_str_eq(sql_text(conn, "select subject from rowbell.events"), "posts/1");
    ck_assert_str_eq(sql_text(conn, "show statement_timeout"), "0");
}
END_TEST

static const struct {
    const char *sql, *says;
} refused[] = {
    {"insert into rowbell.migrations values ('0099_far', 99, 1, 'x')", "does not know migration 0099_far"},
    {"update rowbell.migrations set checksum = 'x' where version = 2", "does not know migration 0002_search"},
    {"alter table rowbell.jobs owner to pg_monitor", "table rowbell.jobs: it belongs to pg_monitor"},
    {"set default_transaction_isolation = 'repeatable read'", "set transaction isolation level read committed"},
};

START_TEST(plain_sql_refuses_and_changes_nothing) {
    const char *sql = plain_sql(nullptr);
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "update rowbell.migrations set checksum = 'other' where name = 'functions/text'");
    sql_run(conn, refused[_i].sql);
    const char *before = sql_text(conn, records);
    expect_text(send_prepared(conn, sql), refused[_i].says);
    ck_assert_str_eq(sql_text(conn, records), before);
}
END_TEST

START_TEST(plain_sql_keeps_the_names_of_roles_as_text_and_has_no_placeholder) {
#define ROLE "a'$step$ ${a} ? %s :b @c `d` #{e} \\ /* -- ; \xc3\xa9"
    const char *sql = strstr(plain_sql("--owner=" ROLE), "\ndo ");
    ck_assert_msg(strcmp(sql + strcspn(sql, "?$%:@{}`#&/;\r\t\xc3"), ";\n") == 0 && !strstr(sql, "--"),
                  "a tool may replace a part of the SQL, or split it");
    fixture_database();
    expect_text(send_prepared(fixture_connect(), sql), "there is no role \"" ROLE "\"");
}
END_TEST

void add_plain_sql(Suite *suite) {
    TCase *tcase = suite_case(suite, "plain_sql", 180);
    add_long_loop_test(tcase, plain_sql_installs_what_migrate_installs, 0, 2);
    tcase_add_test(tcase, plain_sql_is_part_of_the_callers_transaction);
    add_long_loop_test(tcase, plain_sql_refuses_and_changes_nothing, 0, sizeof refused / sizeof *refused);
    add_long_test(tcase, plain_sql_keeps_the_names_of_roles_as_text_and_has_no_placeholder);
}
