// Runs every statement on large tables, beside a held snapshot and an open writer, and counts the rows and blocks that
// it touches. cases.sql has the limits. Each case runs with three kinds of statistics and both kinds of plans.
#include "common/base/buffer.h"
#include "common/db/db_row.h"
#include "common/db/db_session.h"
#include "dispatcher/sql.h"
#include "gateway/sql.h"
#include "relay/sql.h"
#include "tests/support/support.h"
#include "tests/system/work/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum case_column { STATEMENT, WORK, READS, ARGUMENTS };
constexpr int PROCESSES = 3;

static const struct db_statement *const *const processes[PROCESSES] = {relay_statements, dispatcher_statements,
                                                                       gateway_statements};

static void run_file(PGconn *conn, const char *name) {
    struct buffer sql = {0};
    read_sql(&sql, "tests/system/work", name);
    PQclear(PQexec(conn, buffer_cstr(&sql)));
    ck_assert_msg(!*PQerrorMessage(conn), "%s: %s", name, PQerrorMessage(conn));
    buffer_free(&sql);
}

static void load_cases(PGconn *conn, int events) {
    char sql[200];
    snprintf(sql, sizeof sql, "create function unit(n int) returns bigint immutable return n * %d", events / 10);
    sql_run(conn, sql);
    run_file(conn, "cases.sql");
}

static const char *sql_of(const char *name_or_query) {
    for (int i = 0; i < PROCESSES; i++) {
        for (const struct db_statement *const *statement = processes[i]; *statement; statement++) {
            if (strcmp((*statement)->name, name_or_query) == 0) {
                return (*statement)->sql;
            }
        }
    }
    return name_or_query;
}

// The CLI's statements are not linked, because the processes have statements of the same names.
// Starting Python costs more than most cases, so each is read once.
static const char *cli_statement(const char *file) {
    static struct {
        const char *file, *sql;
    } known[300];
    size_t i = 0;
    for (; known[i].file; i++) {
        if (strcmp(known[i].file, file) == 0) {
            return known[i].sql;
        }
    }
    ck_assert_uint_lt(i + 1, sizeof known / sizeof *known);
    struct buffer sql = {0};
    char command[1000], line[1000];
    snprintf(command, sizeof command, "cd '%s' && python3 common/base/embed.py print %s", SOURCE_ROOT, file);
    FILE *output = popen(command, "r");
    ck_assert_ptr_nonnull(output);
    while (fgets(line, sizeof line, output)) {
        buffer_text(&sql, line);
    }
    ck_assert_msg(pclose(output) == 0, "failed: %s", command);
    known[i].file = support_keep_text(file);
    known[i].sql = support_keep_text(buffer_cstr(&sql));
    buffer_free(&sql);
    return known[i].sql;
}

static void prepare_case(PGconn *conn, const char *name) {
    prepare_statement(conn, "it", strncmp(name, "cli/", 4) == 0 ? cli_statement(name) : sql_of(name));
}

// Rolls the case back. Returns how it broke its limits, or "" (owned by the fixture).
static const char *run_case(PGconn *conn, const PGresult *cases, int row) {
    const char *name = db_text(cases, row, STATEMENT), *arguments = db_text(cases, row, ARGUMENTS);
    struct buffer sql = {0};
    buffer_format(&sql, *arguments ? "execute it(%s)" : "execute it%s", arguments);
    prepare_case(conn, name);
    bool avoids_sorts = strncmp(name, "gateway_", 8) == 0 || strcmp(name, "dispatcher_stream_append") == 0;
    sql_run(conn, avoids_sorts ? "begin; set local enable_sort = off" : "begin");
    const char *before = sql_text(conn, "select array_agg(c) from counters() c");
    PGresult *result = PQexec(conn, buffer_cstr(&sql));
    ck_assert_msg(!*PQerrorMessage(conn), "%s: %s", name, PQerrorMessage(conn));
    buffer_clear(&sql);
    buffer_format(&sql, "select public.violation('%s', %d, %s, %s)", before, PQntuples(result),
                  db_text(cases, row, WORK), db_text(cases, row, READS));
    const char *violation = sql_text(conn, buffer_cstr(&sql));
    sql_run(conn, "rollback; deallocate it");
    PQclear(result);
    buffer_free(&sql);
    return violation;
}

static int count_failures(const char *statistics) {
    static const char *const plans[] = {"generic", "custom"};
    PGconn *conn = own_connect();
    PGresult *cases = PQexec(conn, "table cases");
    ck_assert_int_gt(PQntuples(cases), 0);
    use_our_settings(conn);
    int failures = 0;
    for (size_t i = 0; i < sizeof plans / sizeof *plans; i++) {
        char sql[100];
        snprintf(sql, sizeof sql, "set search_path = public; set plan_cache_mode = force_%s_plan", plans[i]);
        sql_run(conn, sql);
        for (int row = 0; row < PQntuples(cases); row++) {
            if (i == 0 && strncmp(db_text(cases, row, STATEMENT), "cli/", 4) == 0) {
                continue; // the CLI prepares nothing, so its plans are never generic
            }
            // The first run may visit index entries that other cases rolled back. It marks them dead for the second.
            const char *violation = *run_case(conn, cases, row) ? run_case(conn, cases, row) : "";
            if (*violation) {
                fprintf(stderr, "%s (statistics %s, %s plan): %s\n", db_text(cases, row, STATEMENT), statistics,
                        plans[i], violation);
                failures++;
            }
        }
    }
    PQclear(cases);
    return failures;
}

static void check_cases(int events, bool with_skew) {
    PGconn *conn = own_server();
    load_cases(conn, events);
    run_file(conn, "measure.sql");
    run_file(conn, "fill.sql");
    sql_run(own_connect(), "begin isolation level repeatable read; select 1");
    sql_run(own_connect(), "begin; insert into posts values (0)");
    run_file(conn, "history.sql");
    int failures = count_failures("missing");
    sql_run(conn, "analyze");
    failures += count_failures("right");
    make_tables_seem_empty(conn);
    failures += count_failures("of empty tables");
    if (with_skew) {
        sql_run(conn, "analyze");
        run_file(conn, "skew.sql");
        sql_run(conn, "call skew_to_pause()");
        failures += count_failures("of a pause");
        sql_run(conn, "call skew_to_outage()");
        failures += count_failures("of an outage");
    }
    ck_assert_msg(failures == 0, "%d cases broke their limits; they are listed above", failures);
}

// The session has seen stream_log_scope while that had one page, so it looks cheaper than the primary key.
START_TEST(a_log_that_has_grown_is_not_read_whole) {
    fixture_database();
    PGconn *conn = fixture_connect();
    char *settings =
        db_session_settings_sql(&(struct db_conn_options){.statement_timeout_ms = HANG_MS, .avoids_sorts = !_i}, false);
    sql_run(conn, settings);
    free(settings);
    sql_run(conn, "set search_path = public; alter table rowbell.stream_log set (autovacuum_enabled = off)");
    prepare_statement(conn, "lock", sql_stream_lock.sql);
    prepare_statement(conn, "it", _i ? sql_stream_append.sql : sql_log_after.sql);
    sql_run(conn, "truncate rowbell.stream_log; insert into rowbell.stream_log values (1, 1, 0, 0, '', '', '', '');"
                  "analyze rowbell.stream_log");
    sql_run(conn, "select from rowbell.stream_log where stream_id = 1 and scope = '';"
                  "update rowbell.streams set state = 'on';"
                  "insert into rowbell.jobs select subscription_id, 1 from rowbell.streams;"
                  "insert into rowbell.events (type_id, op) select min(id), 'create' from rowbell.event_types");
    sql_run(fixture_connect(), "insert into rowbell.stream_log select 1, n, n - 1, 0, n, '', '', '' "
                               "from generate_series(2, 1000) n");
    sql_run(conn, "set local enable_sort = off; select from rowbell.stream_log order by stream_id, position limit 1");
    static const char reads[] = "select pg_stat_get_xact_tuples_returned('rowbell.stream_log_scope'::regclass)";
    sql_run(conn, "begin");
    int64_t before = sql_int(conn, reads);
    sql_run(conn, _i ? "execute lock(1); execute it(1, 0, 9, '{}', null)" : "execute it(1, 1000, 100, 1)");
    ck_assert_int_eq(sql_int(conn, reads), before);
}
END_TEST

// What dispatchers run every few seconds, and the arguments.
static const char *const periodic[][2] = {
    {"dispatcher_alert_backlog", ""},
    {"dispatcher_alert_pending", ""},
    {"dispatcher_backfill_step", ""},
    {"dispatcher_count_outcomes", "(null)"},
    {"dispatcher_expire_jobs", "(0)"},
    {"dispatcher_follow_failover", "(null)"},
    {"dispatcher_held_survey", ""},
    {"dispatcher_job_promote", "(100, 0, 9223372036854775807)"},
    {"dispatcher_key_survey", "(pg_current_snapshot(), '{webhook}', '{a}')"},
    {"dispatcher_work_survey", "('{broker}', 'check', null, '{}', false)"},
    {"dispatcher_prune_orphans", ""},
    {"dispatcher_raise_order_marks", "(0)"},
    {"dispatcher_ready_survey", ""},
    {"dispatcher_sample_history", ""},
    {"dispatcher_sealing_due", "(0)"},
    {"dispatcher_stream_list", ""},
    {"dispatcher_subscription_changes", "(pg_current_snapshot(), '{webhook}')"},
    {"dispatcher_survey", ""},
    {"dispatcher_turns_tend", "(0)"},
    {"dispatcher_unblock_subjects", "('0')"},
};
constexpr int PERIODIC = sizeof periodic / sizeof *periodic;

static void count_periodic_reads(PGconn *conn, int64_t ret_reads[PERIODIC]) {
    static const char reads[] = "select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class "
                                "where relnamespace = 'rowbell'::regnamespace";
    sql_run(conn, "analyze rowbell.subscriptions, rowbell.subscription_state, rowbell.subscription_writes");
    for (int i = 0; i < PERIODIC; i++) {
        char sql[200];
        snprintf(sql, sizeof sql, "execute it %s", periodic[i][1]);
        prepare_case(conn, periodic[i][0]);
        sql_run(conn, "begin");
        int64_t before = sql_int(conn, reads);
        sql_run(conn, sql);
        ret_reads[i] = sql_int(conn, reads) - before;
        sql_run(conn, "rollback; deallocate it");
    }
}

static void add_idle_subscriptions(PGconn *conn, int count) {
    char sql[300];
    snprintf(sql, sizeof sql,
             "with added as (insert into rowbell.subscriptions (name, kind, types) select gen_random_uuid(), 'webhook',"
             " '{a.b}' from generate_series(1, %d) returning id)"
             "insert into rowbell.subscription_state (subscription_id) table added",
             count);
    sql_run(conn, sql);
}

// The backlog of subscription 2 is longer than the gauges count, so they also look for the jobs of the others.
START_TEST(periodic_work_does_not_grow_with_idle_subscriptions) {
    fixture_database();
    PGconn *conn = fixture_connect();
    use_our_settings(conn);
    add_idle_subscriptions(conn, 100);
    sql_run(conn, "insert into rowbell.jobs values (3, 1);"
                  "insert into rowbell.jobs_waiting select 2, generate_series(1, 10001), 'poisoned'");
    int64_t few[PERIODIC], many[PERIODIC];
    count_periodic_reads(conn, few);
    add_idle_subscriptions(conn, 2000);
    count_periodic_reads(conn, many);
    for (int i = 0; i < PERIODIC; i++) {
        ck_assert_msg(many[i] <= few[i] + 50, "%s reads %lld rows with 100 subscriptions, and %lld with 2,100",
                      periodic[i][0], (long long)few[i], (long long)many[i]);
    }
}
END_TEST

START_TEST(every_statement_has_a_case) {
    PGconn *conn = fixture_connect();
    load_cases(conn, 0);
    for (int i = 0; i < PROCESSES; i++) {
        for (const struct db_statement *const *statement = processes[i]; *statement; statement++) {
            char sql[200];
            snprintf(sql, sizeof sql, "select count(*) from cases where statement = '%s'", (*statement)->name);
            ck_assert_msg(sql_int(conn, sql) > 0, "add %s to tests/system/work/cases.sql", (*statement)->name);
        }
    }
}
END_TEST

START_TEST(every_statement_is_bounded_in_a_small_database) {
    check_cases(30000, true);
}
END_TEST

START_TEST(no_statement_grows_with_a_million_events) {
    check_cases(1000000, false);
}
END_TEST

// Returns the rows that a report reads, also of the catalog. Another test's DDL can empty the session's caches at any
// time, and filling them reads rows too, so this is the least of several runs.
static int64_t report_reads(PGconn *conn, const char *report, const char *execute) {
    static const char rows_read[] =
        "select sum(seq_tup_read + coalesce(idx_tup_fetch, 0)) from pg_stat_xact_all_tables "
        "where relname <> 'pg_statistic'";
    prepare_case(conn, report);
    sql_run(conn, "begin");
    int64_t least = INT64_MAX;
    for (int run = 0; run < 6; run++) {
        int64_t before = sql_int(conn, rows_read);
        sql_run(conn, execute);
        int64_t reads = sql_int(conn, rows_read) - before;
        least = reads < least ? reads : least;
    }
    sql_run(conn, "rollback; deallocate it");
    return least;
}

// Each endpoint has columns and a condition with a number of its own. A tenth are disabled.
static void add_endpoints(PGconn *conn, int first, int last) {
    char sql[800];
    snprintf(
        sql, sizeof sql,
        "insert into rowbell.subscriptions (name, kind, types, scope, customer, state, settings, condition) "
        "select 'ep_' || i, 'webhook', '{orders.*}', i, i, case when i %% 10 = 0 then 'disabled' else 'active' end,"
        "  '{\"include\": [\"total\"]}', ('$.new.total > ' || i)::jsonpath from generate_series(%d, %d) i;"
        "analyze rowbell.subscriptions, rowbell.routes",
        first, last);
    sql_run(conn, sql);
}

START_TEST(a_report_reads_a_few_rows_for_each_endpoint) {
    static const struct {
        const char *report, *execute;
        int rows_each;
    } reports[] = {
        {"select * from rowbell.doctor()", "execute it", 20}, // each check may scan the subscriptions once
        {"cli/sql/status.sql", "execute it", 1},
        {"cli/sql/status_failing.sql", "execute it(10)", 1},
        {"cli/sql/status_health.sql", "execute it", 5},
        {"cli/sql/status_worst.sql", "execute it(10)", 5},
        {"cli/subscription/sql/subscription_find.sql",
         "execute it(null, null, 'ep', null, null, null, 10, false, false)", 5},
    };
    constexpr int REPORTS = sizeof reports / sizeof *reports;
    constexpr int FEW = 20;
    constexpr int MANY = 200;
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table orders (id int primary key, tenant text, total int);"
                  "select rowbell.publish_table('orders', '{\"scope\": \"tenant\", \"include\": [\"total\"]}')");
    use_our_settings(conn);
    add_endpoints(conn, 1, FEW);
    int64_t few[REPORTS];
    for (int i = 0; i < REPORTS; i++) {
        few[i] = report_reads(conn, reports[i].report, reports[i].execute);
    }
    add_endpoints(conn, FEW + 1, MANY);
    for (int i = 0; i < REPORTS; i++) {
        int64_t each = (report_reads(conn, reports[i].report, reports[i].execute) - few[i]) / (MANY - FEW);
        ck_assert_msg(few[i] > 0 && each <= reports[i].rows_each, "%s reads %lld rows for each endpoint",
                      reports[i].report, (long long)each);
    }
}
END_TEST

// Each tenant has a schema with a table of the same name, and a webhook with a column of it.
static int64_t doctor_reads_with_tenants(PGconn *conn, int first, int last) {
    char sql[800];
    snprintf(sql, sizeof sql,
             "do $$ begin for i in %d .. %d loop"
             "  execute format('create schema t%%s create table notes (id int primary key, body text)', i);"
             "  perform rowbell.publish_table(format('t%%s.notes', i)::regclass,"
             "                                '{\"schema_scope\": true, \"include\": [\"body\"]}');"
             "  perform rowbell.add_webhook('w' || i, 'https://w.example/', '{notes.*}', 't' || i,"
             "                              '{\"include\": [\"body\"]}');"
             "end loop; end $$; analyze pg_class, pg_namespace, pg_trigger, rowbell.published",
             first, last);
    sql_run(conn, sql);
    return report_reads(conn, "select * from rowbell.doctor()", "execute it");
}

START_TEST(doctor_reads_no_more_for_a_later_tenant) {
    fixture_database();
    PGconn *conn = fixture_connect();
    int64_t of_2 = doctor_reads_with_tenants(conn, 1, 2), of_8 = doctor_reads_with_tenants(conn, 3, 8);
    int64_t earlier = (of_8 - of_2) / 6, later = (doctor_reads_with_tenants(conn, 9, 18) - of_8) / 10;
    ck_assert_msg(earlier > 0 && later <= earlier + earlier / 10,
                  "%lld rows for an earlier tenant, %lld for a later one", (long long)earlier, (long long)later);
}
END_TEST

void statements_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "statements", 600);
    tcase_add_test(tcase, every_statement_has_a_case);
    add_long_test(tcase, periodic_work_does_not_grow_with_idle_subscriptions);
    add_long_loop_test(tcase, a_log_that_has_grown_is_not_read_whole, 0, 2);
    add_long_test(tcase, every_statement_is_bounded_in_a_small_database);
    add_long_test(tcase, a_report_reads_a_few_rows_for_each_endpoint);
    add_long_test(tcase, doctor_reads_no_more_for_a_later_tenant);
    tcase_add_test(suite_long_case(suite, "full_size", 1200), no_statement_grows_with_a_million_events);
}
