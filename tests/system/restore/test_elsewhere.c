// A dump that is restored under another login, or in another cluster. Roles and transaction ids stay behind.
#include "tests/support/cluster.h"
#include "tests/support/support.h"
#include "tests/system/restore/world.h"
#include <stdio.h>
#include <unistd.h>

// Restores the newest database as docs/operations/backup.md says, in a new cluster and as the login `heir`. Returns its
// URL.
static const char *restore_as_heir(void) {
    static char url[200];
    const char *dump = dump_file();
    SHELL("pg_dump -Fc -f %s '%s'", dump, support_database_url());
    struct cluster *cluster = cluster_new();
    cluster_start_primary(cluster);
    PGconn *admin = cluster_connect(cluster);
    sql_run(admin, "create role heir login");
    sql_run(admin, "create database restored owner heir");
    snprintf(url, sizeof url, "postgresql://heir@127.0.0.1:%d/restored", cluster_port(cluster));
    SHELL("pg_restore -e --no-owner --no-privileges -d %s %s", url, dump);
    unlink(dump);
    expect_status(RUN("migrate", "--no-roles", "--database-url", url), 0);
    return url;
}

static const char findings[] =
    "select string_agg(problem || ': ' || regexp_replace(subject, 't_[0-9].*', 'app'), ', ' order by subject collate "
    "\"C\") from rowbell.doctor() where problem like 'owner%'";

START_TEST(doctor_names_all_that_a_missing_role_owned_and_its_remedy_hands_it_over) {
    PGconn *app = connect_url(fixture_login("rowbell_app"));
    sql_run(app, "select rowbell.declare_type('report.due');"
                 "select rowbell.add_worker('mail', '{report.*}', 'acme');"
                 "select rowbell.record_at(now() + '1 day', 'report.due', 'kept', scope => 'acme', key => 'kept');"
                 "select rowbell.record_at(now() + '1 day', 'report.due', 'old', scope => 'acme', key => 'again');"
                 "select rowbell.add_schedule('nightly', '30 2 1 1 *', 'report.due', scope => 'acme')");
    PQfinish(app);
    const char *url = restore_as_heir();
    PGconn *heir = connect_url(url);
    ck_assert_str_eq(sql_text(heir, findings),
                     "owner is gone: subscription mail, owner is gone: subscription stream, owner is gone: timers of "
                     "app, owner is gone: types of rowbell_owner, owner is gone: types of app");

    // The application runs before anybody reads that. It declares a private type, and sets a timer again.
    sql_run(heir, "select rowbell.declare_type('report.late');"
                  "select rowbell.record_at(now() + '1 day', 'report.late', 'new', scope => 'acme', key => 'again')");
    sql_run(heir, remedies(heir, "owner is gone"));
    ck_assert_str_eq(sql_text(heir, findings), "");
    ck_assert_str_eq(sql_text(heir, "select subject from rowbell.find_timer(key => 'kept', scope => 'acme')"), "kept");

    sql_run(heir, "update rowbell.timers set due_at = now() - interval '1 s', planned_at = now() - interval '1 s'");
    expect_status(program_run("rowbell-relay", WITH("--once", "--database-url", url), &out, &err), 0);
    ck_assert_str_eq(
        sql_text(heir, "select string_agg(subject, ' ' order by subject) from rowbell.worker_fetch('mail', 10)"),
        "kept new nightly");
    PQfinish(heir);
}
END_TEST

START_TEST(doctor_names_timers_whose_owner_may_not_record_before_they_are_due) {
    PGconn *app = connect_url(fixture_login("rowbell_app")), *admin = fixture_admin();
    sql_run(app, "select rowbell.declare_type('report.due'), rowbell.record_at(now() + '1 day', 'report.due', 's')");
    ck_assert_str_eq(sql_text(admin, findings), "");
    sql_run(admin, sql_text(app, "select format('revoke rowbell_app from %I', current_user)"));
    ck_assert_str_eq(sql_text(admin, findings), "owner may not record: timers of app");
    sql_run(admin, remedies(admin, "owner may not record"));
    ck_assert_str_eq(sql_text(admin, findings), "");
    ck_assert_str_ne(sql_text(admin, "select rowbell.run_timer(id) from rowbell.timers"), "");
    PQfinish(app);
}
END_TEST

static const char *state_of(PGconn *conn, const char *receipt) {
    char sql[400];
    snprintf(sql, sizeof sql, "select concat_ws(' ', state, events) from rowbell.receipt_status('%s')", receipt);
    return sql_text(conn, sql);
}

// Uses up transaction ids until this receipt's is in the past, and ends each as `end` says.
static void pass_transaction_of(PGconn *conn, const char *receipt, const char *end) {
    char sql[500];
    snprintf(sql, sizeof sql,
             "do $$ begin while pg_current_xact_id() <= split_part('%s', '.', 3)::xid8 loop %s; end loop; end $$",
             receipt, end);
    sql_run(conn, sql);
}

START_TEST(a_receipt_from_another_cluster_is_committed_or_unknown) {
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts')");
    sql_run(conn, "do $$ begin for i in 1 .. 5000 loop perform pg_current_xact_id(); commit; end loop; end $$");
    const char *written = sql_text(conn, "insert into posts values (1); select rowbell.receipt()");
    const char *empty = sql_text(conn, "select rowbell.receipt()");
    const char *undone = sql_text(conn, "begin; insert into posts values (2); select rowbell.receipt()");
    sql_run(conn, "rollback");
    char sql[400];
    snprintf(sql, sizeof sql, "select b || '.' || rowbell.receipt_hash(b) from substring('%s', '^(.*)[.]') b", written);
    const char *without_cluster = sql_text(conn, sql); // as 0.2 made it
    ck_assert_str_eq(state_of(conn, empty), "committed 0");
    ck_assert_str_eq(state_of(conn, undone), "aborted");

    // Here the ids are first in the future, and then those of other transactions.
    PGconn *heir = connect_url(restore_as_heir());
    for (int later = 0; later < 2; later++) {
        ck_assert_str_eq(state_of(heir, written), "committed 1");
        ck_assert_str_eq(state_of(heir, without_cluster), "committed 1");
        ck_assert_str_eq(state_of(heir, empty), "unknown");
        ck_assert_str_eq(state_of(heir, undone), "unknown");
        sql_run(heir, "select (rowbell.follow_database('{}')).rebuilds");
        pass_transaction_of(heir, undone, _i == 0 ? "commit" : "rollback");
    }
    ck_assert_str_eq(state_of(heir, sql_text(heir, "select rowbell.receipt()")), "committed 0");
    PQfinish(heir);
}
END_TEST

START_TEST(migrate_sets_the_privileges_that_a_restore_left_out) {
    static const char *of_public =
                          "select md5(string_agg(proname, ' ' order by proname)) from pg_proc where "
                          "pronamespace = 'rowbell'::regnamespace and has_function_privilege('public', oid, 'execute')",
                      *open = "select count(*) from rowbell.doctor() where problem = 'functions are open'";
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table t (id int primary key); select rowbell.publish_table('t')");
    const char *dump = dump_file(), *before = sql_text(conn, of_public);
    SHELL("pg_dump -Fc -f %s '%s'", dump, support_database_url());
    const char *url = fixture_empty_database();
    SHELL("pg_restore -e --no-privileges %s -d '%s' %s", _i == 0 ? "" : "--no-owner", url, dump);
    unlink(dump);
    conn = fixture_connect();
    sql_run(conn, "grant usage on schema rowbell to public");
    ck_assert_int_eq(sql_int(conn, open), 1);
    if (_i == 2) {
        expect_status(RUN("migrate", "--sql"), 0);
        sql_run(conn, out);
    } else {
        expect_status(RUN("migrate", "--database-url", url), 0);
    }
    ck_assert_str_eq(sql_text(conn, of_public), before);
    ck_assert_int_eq(sql_int(conn, open), 0);
    expect_status(RUN("migrate", "--database-url", url), 0);
    expect_text(out, "nothing to do");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "elsewhere", 120);
    add_long_test(tcase, doctor_names_all_that_a_missing_role_owned_and_its_remedy_hands_it_over);
    add_long_test(tcase, doctor_names_timers_whose_owner_may_not_record_before_they_are_due);
    add_sampled_loop_test(tcase, migrate_sets_the_privileges_that_a_restore_left_out, 0, 3);
    add_long_loop_test(tcase, a_receipt_from_another_cluster_is_committed_or_unknown, 0, 2);
}

int main(void) {
    return suite_main("elsewhere", add_tests);
}
