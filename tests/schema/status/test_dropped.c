// A role, table or function may be dropped after a statement has read its name from the catalog. An older snapshot
// stands in for that race: it still lists the object, while each lookup misses it.
#include "tests/support/fixture.h"
#include "tests/support/support.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static PGconn *reader;
static const char *login;

// Runs a statement in which %1$I stands for the application's login.
static void run_about_login(PGconn *conn, const char *statement) {
    char *sql = nullptr;
    ck_assert_int_gt(asprintf(&sql, "select format($f$%s$f$, '%s')", statement, login), 0);
    sql_run(conn, sql_text(conn, support_keep(sql)));
}

static void set_up(void) {
    reader = fixture_connect();
    PGconn *app = PQconnectdb(fixture_login("rowbell_app"));
    login = support_keep_text(PQuser(app));
    PQfinish(app);
    run_about_login(
        reader,
        "set client_min_messages = error; create schema app; create type app.mood as enum ('good');"
        "create function app.fold(text) returns text immutable return lower($1);"
        "create table app.posts (id int primary key, tenant text, title text, mood app.mood);"
        "create index on app.posts (app.fold(title)); create table app.secrets (id int primary key, secret text);"
        "create table app.logs (id int primary key) partition by range (id);"
        "create table app.logs_1 partition of app.logs default; create table stays (id int primary key, title text);"
        "select rowbell.publish_table('app.posts', '{\"scope\": \"tenant\", \"include\": [\"title\", \"mood\"]}'),"
        "       rowbell.publish_table('app.logs'), rowbell.publish_table('stays');"
        "grant usage on schema app to %1$I; grant select on app.posts to %1$I;"
        "grant select (id) on app.secrets to %1$I; grant rowbell_index to %1$I; set role %1$I;"
        "select rowbell.declare_type('due'),"
        "       rowbell.add_index('find', '{posts.*}', 'acme', '{\"target\": \"postgres\"}'),"
        "       rowbell.add_worker('mail', '{posts.*}', 'acme', '{\"include\": [\"title\", \"mood\"]}');"
        "select rowbell.add_webhook('hook', 'https://a.example', '{posts.*}', 'acme');"
        "select rowbell.record_at(now() + '1 day', 'due', 'later', scope => 'acme'), rowbell.backfill('mail');"
        "reset role; select rowbell.add_index('all', '{*}', options => '{\"target\": \"postgres\"}');"
        "insert into app.posts values (1, 'acme', 'A', 'good')");
}

static void drop_behind_snapshot(const char *drop) {
    sql_run(reader, "begin isolation level repeatable read; select");
    run_about_login(fixture_admin(), drop);
}

// The statement, with the fragments that it includes.
static const char *source_file(const char *path) {
    char *text = nullptr;
    size_t size = 0;
    FILE *file = fopen(path, "r");
    ck_assert_msg(file && getdelim(&text, &size, '\0', file) > 0, "cannot read %s", path);
    fclose(file);
    for (const char *line; (line = strstr(text, "\n\\ir "));) {
        const char *name = line + strlen("\n\\ir ");
        int length = (int)strcspn(name, "\n");
        char fragment[1000], *joined = nullptr;
        snprintf(fragment, sizeof fragment, "%.*s/%.*s", (int)(strrchr(path, '/') - path), path, length, name);
        ck_assert_int_gt(
            asprintf(&joined, "%.*s\n%s%s", (int)(line - text), text, source_file(fragment), name + length), 0);
        free(text);
        text = joined;
    }
    return support_keep(text);
}

static const char drop_role[] = "drop owned by %1$I; drop role %1$I";
static const char *const drops[] = {
    drop_role,
    "drop table app.posts",
    "drop table app.logs_1",
    "alter table app.posts drop title",
    "drop function app.fold cascade",
    "drop type app.mood cascade",
    "drop schema app cascade",
};

START_TEST(reports_and_processes_do_not_mind_what_is_dropped_meanwhile) {
    set_up();
    const char *const statements[] = {
        "select * from rowbell.doctor()",
        "select * from rowbell.plan(rowbell.export())",
        "select * from rowbell.list_types()",
        "select * from rowbell.backfill_status('mail')",
        "select * from rowbell.search_documents('a', 'acme')",
        "select rowbell.structure()",
        "select rowbell.published_follow()",
        "select rowbell.backfill_step()",
        source_file(SOURCE_ROOT "/cli/sql/status.sql"),
        source_file(SOURCE_ROOT "/cli/sql/published_list.sql"),
        source_file(SOURCE_ROOT "/cli/sql/doctor_schema.sql"),
        source_file(SOURCE_ROOT "/cli/migrate/sql/migration_renewals.sql"),
        source_file(SOURCE_ROOT "/cli/migrate/sql/uninstall_plan.sql"),
        source_file(SOURCE_ROOT "/migrations/verify.sql"),
        source_file(SOURCE_ROOT "/portal/sql/login_check.sql"),
    };
    drop_behind_snapshot(drops[_i]);
    for (size_t i = 0; i < sizeof statements / sizeof *statements; i++) {
        sql_run(reader, "savepoint unchanged");
        sql_run(reader, statements[i]);
        sql_run(reader, "rollback to unchanged");
    }
}
END_TEST

// As after a restore without privileges. Every role of the server then counts as an application.
START_TEST(doctor_does_not_mind_a_dropped_role_while_functions_are_open) {
    set_up();
    sql_run(reader, "grant execute on all functions in schema rowbell to public");
    drop_behind_snapshot(drop_role);
    ck_assert_int_eq(sql_int(reader, "select count(*) from rowbell.doctor() where problem = 'functions are open'"), 1);
}
END_TEST

static const struct {
    const char *drop, *denied;
} denials[] = {
    {drop_role, "is gone"},
    {"drop table app.secrets", "the table is gone"},
    {"drop schema app cascade", "the table is gone"},
    {"alter table app.secrets drop secret", "may not read column secret"},
};

START_TEST(a_drop_grants_nothing) {
    set_up();
    char sql[300];
    snprintf(sql, sizeof sql,
             "select rowbell.columns_denied(r, t, '{secret}') ~ '%s' and not rowbell.is_operator(r) and "
             "not rowbell.owns(r, t) from (values ('%s'::name, %s::oid)) v (r, t)",
             denials[_i].denied, login, sql_text(reader, "select 'app.secrets'::regclass::oid"));
    drop_behind_snapshot(denials[_i].drop);
    ck_assert_str_eq(sql_text(reader, sql), "t");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "dropped", 120);
    add_sampled_loop_test(tcase, reports_and_processes_do_not_mind_what_is_dropped_meanwhile, 0,
                          (int)(sizeof drops / sizeof *drops));
    add_long_test(tcase, doctor_does_not_mind_a_dropped_role_while_functions_are_open);
    add_long_loop_test(tcase, a_drop_grants_nothing, 0, (int)(sizeof denials / sizeof *denials));
}

int main(void) {
    return suite_main("dropped", add_tests);
}
