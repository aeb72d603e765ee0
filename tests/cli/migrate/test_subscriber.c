// Doctor on a logical subscriber: one that copies Rowbell to take over, and one that copies only the application.
#include "tests/support/cluster.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char copy_url[100], origin[100];
static PGconn *original, *copy;

// Two databases of one server. The copy has the structure, and subscribes to these tables.
static void subscribe_to(const char *tables) {
    struct cluster *server = cluster_new();
    cluster_start_primary(server);
    sql_run(cluster_connect(server), "alter system set wal_level = logical");
    cluster_shut_down(server);
    cluster_start_again(server);
    char sql[400];
    const char *out, *err;
    snprintf(origin, sizeof origin, "postgresql://postgres@127.0.0.1:%d/postgres", cluster_port(server));
    snprintf(copy_url, sizeof copy_url, "postgresql://postgres@127.0.0.1:%d/copy", cluster_port(server));
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", origin), &out, &err) == 0, "%s", err);
    original = cluster_connect(server);
    sql_run(original, "create table t (id int primary key); select rowbell.publish('t'); insert into t values (1)");
    sql_run(original, "create database copy");
    snprintf(sql, sizeof sql, "pg_dump --schema-only %s | psql -qX -v ON_ERROR_STOP=1 %s >/dev/null", origin, copy_url);
    ck_assert_int_eq(system(sql), 0);
    snprintf(sql, sizeof sql, "create publication everything for %s", tables);
    sql_run(original, sql);
    sql_run(original, "select pg_create_logical_replication_slot('copy', 'pgoutput')");
    copy = PQconnectdb(copy_url);
    snprintf(sql, sizeof sql,
             "create subscription copy connection '%s' publication everything with (create_slot = false)", origin);
    sql_run(copy, "set client_min_messages = error");
    sql_run(copy, sql);
    sql_wait(copy, HANG_MS, "select bool_and(srsubstate = 'r') from pg_subscription_rel");
}

static const char *critical(void) {
    return sql_text(copy, "select string_agg(distinct problem, ', ') from rowbell.doctor() where severity = 'critical' "
                          "and problem <> 'sequence is behind'");
}

START_TEST(a_whole_copy_keeps_its_tables_published_and_takes_over) {
    subscribe_to("all tables");
    sql_run(original, "insert into t values (2)");
    sql_wait(copy, HANG_MS, "select count(*) = 2 from rowbell.events");
    ck_assert_str_eq(critical(), "");
    ck_assert_int_eq(sql_int(copy, "select count(*) from rowbell.doctor() where problem = 'logical subscriber'"), 1);
    ck_assert_int_eq(sql_int(copy, "select count(*) from rowbell.doctor() where remedy like '%unpublish%'"), 0);
    // Without a replica identity, our own updates and deletes would fail under such a publication.
    ck_assert_str_eq(
        sql_text(
            original,
            "select string_agg(relname, ' ') from pg_class c where relnamespace = 'rowbell'::regnamespace and relkind = 'r' "
            "and relpersistence = 'p' and relreplident <> 'f' and pg_get_replica_identity_index(c.oid) is null"),
        "");

    daemon_start("rowbell-relay", WITH("--database-url", copy_url));
    sql_wait(copy, HANG_MS, "select count(*) from rowbell.doctor() where problem = 'process on a subscriber'");
    sql_run(copy, "drop subscription copy");
    sql_run(copy, "select rowbell.raise_sequences(); insert into t values (3)");
    ck_assert_str_eq(critical(), "no process");
    ck_assert_int_eq(sql_int(copy, "select count(*) from rowbell.events where subject = 't/3'"), 1);
    PQfinish(copy);
}
END_TEST

START_TEST(a_half_copy_names_what_is_missing) {
    subscribe_to("table t, rowbell.published, rowbell.event_types");
    const char *const detail = "select detail from rowbell.doctor() where problem = 'half copied'";
    ck_assert_str_eq(critical(), "half copied");
    ck_assert_ptr_nonnull(strstr(sql_text(copy, detail), "rowbell.events, "));
    ck_assert_ptr_null(strstr(sql_text(copy, detail), "rowbell.published,"));
    // A row that is already there makes the first copy fail for ever.
    sql_run(copy, "insert into rowbell.stream_keys default values");
    sql_run(original, "alter publication everything add table rowbell.stream_keys");
    sql_run(copy, "alter subscription copy refresh publication");
    ck_assert_ptr_nonnull(strstr(sql_text(copy, detail), "still being copied: rowbell.stream_keys"));
    PQfinish(copy);
}
END_TEST

START_TEST(a_table_that_is_only_applied_here_is_not_captured) {
    subscribe_to("table t");
    const char *out, *err;
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", copy_url), &out, &err) == 0, "%s", err);
    ck_assert_str_eq(sql_error(copy, "select rowbell.publish('t')"), "0A000");

    // Replication may also begin after the table was published.
    sql_run(copy, "create temp table kept as select * from pg_subscription_rel; delete from pg_subscription_rel;"
                  "select rowbell.publish('t'); insert into pg_subscription_rel table kept");
    ck_assert_str_eq(critical(), "applied without triggers, no process");
    sql_run(copy, "select rowbell.follow_database(null)");
    ck_assert_str_eq(sql_text(copy, "select data ->> 'problem' from rowbell.events where data ? 'problem'"),
                     "replicated");
    PQfinish(copy);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "subscriber", 120);
    tcase_add_test(tcase, a_whole_copy_keeps_its_tables_published_and_takes_over);
    tcase_add_test(tcase, a_half_copy_names_what_is_missing);
    tcase_add_test(tcase, a_table_that_is_only_applied_here_is_not_captured);
}

int main(void) {
    return suite_main("logical_subscriber", add_tests);
}
