// Functions that work in steps, and shapes of data that fill.sql does not have. The tests that count rows run with
// real statistics and with statistics of empty tables.
#include "tests/system/work/world.h"
#include <stdio.h>
#include <string.h>

constexpr int STATISTICS_EMPTY = 1;
constexpr int OUR_SESSION = 2;
constexpr int CASES = 4;

static void prepare_planner(PGconn *conn, int flags) {
    sql_run(conn, "analyze");
    if (flags & STATISTICS_EMPTY) {
        make_tables_seem_empty(conn);
    }
    if (flags & OUR_SESSION) {
        use_our_settings(conn);
    }
}

// Counts the rows of sequential scans and the entries of index scans.
static void assert_reads(PGconn *conn, const char *sql, const char *expected, int64_t max_rows) {
    static const char rows_read[] = "select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class "
                                    "where relnamespace::regnamespace::text in ('rowbell', 'public')";
    sql_run(conn, "begin");
    int64_t before = sql_int(conn, rows_read);
    ck_assert_str_eq(sql_text(conn, sql), expected);
    int64_t rows = sql_int(conn, rows_read) - before;
    ck_assert_msg(rows > 0 && rows <= max_rows, "%lld rows read by %s", (long long)rows, sql);
    sql_run(conn, "rollback");
}

START_TEST(an_index_reads_by_key_despite_a_partial_index) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn,
            "create table posts (id int primary key, title text, deleted_at date) with (autovacuum_enabled = off);"
            "create index on posts (deleted_at) where deleted_at is null;"
            "insert into posts select i, i, now() from generate_series(1, 20000) i");
    prepare_planner(conn, _i | OUR_SESSION); // while the partial index is empty
    sql_run(conn,
            "update public.posts set deleted_at = null;"
            "select rowbell.publish('public.posts', soft_delete => 'deleted_at');"
            "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}');"
            "update public.posts set title = 'new', deleted_at = case when id % 2 = 0 then now() end where id <= 20");
    assert_reads(conn,
                 "select count(*) || ' ' || count(r.document) from rowbell.subscriptions s, "
                 "rowbell.index_read(s.id, array(select seq from rowbell.events)) r where s.kind = 'index'",
                 "20 10", 500);
    assert_reads(conn,
                 "select count(*) from rowbell.subscriptions s, "
                 "rowbell.index_write(s.id, array(select seq from rowbell.events)) where s.kind = 'index'",
                 "0", 500);
    assert_reads(conn,
                 "select count(*) || ' ' || count(r.document) from rowbell.subscriptions s, "
                 "rowbell.index_walk_rows(s.id, 'posts', '10', 20) r where s.kind = 'index'",
                 "20 15", 500);
}
END_TEST

START_TEST(the_backlog_is_sampled_and_a_large_one_hides_no_small_one) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "insert into rowbell.subscriptions (name, kind, types) "
                  "select n, 'webhook', '{a.b}' from unnest('{large,small,idle}'::text[]) n;"
                  "insert into rowbell.events (type_id, fanned_out_at) "
                  "select 1, case when i <= 5000 then now() end from generate_series(1, 10000) i;"
                  "insert into rowbell.jobs select 2, generate_series(1, 5000);"
                  "insert into rowbell.jobs_waiting "
                  "select 2, i, ('{cancelled,waiting,held,poisoned}'::text[])[1 + i / 5000], now() "
                  "from generate_series(0, 19999) i;"
                  "insert into rowbell.jobs values (3, 1);"
                  "insert into rowbell.jobs_waiting values (3, 20000, 'poisoned')");
    prepare_planner(conn, _i);
    assert_reads(conn,
                 "select string_agg(concat_ws(' ', name, ready, waiting, held, poisoned), ', ' order by id) "
                 "from rowbell.subscription_backlog(100) where kind = 'webhook'",
                 "large 100 100 100 100, small 1 0 0 1, idle 0 0 0 0", 600);
    assert_reads(conn, "select pending from rowbell.event_backlog(100)", "100", 200);

    sql_run(conn, "insert into rowbell.jobs_waiting select 3, generate_series(1, 200), 'cancelled';"
                  "insert into rowbell.expiries values (3, now(), 200, 200, 0, now())");
    assert_reads(conn, "select poisoned from rowbell.subscription_backlog(100) where name = 'small'", "1", 600);
}
END_TEST

// Each event has three attempts, so steps end within an event. Events 1 to 3000 were requeued late.
START_TEST(pruning_attempts_skips_those_that_have_not_expired) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class) "
                  "select s, e, 1, case when e between 3001 and 5000 then '2020-01-01' else now() end, 'delivered' "
                  "from generate_series(1, 10000) e, generate_series(1, 3) s");
    prepare_planner(conn, _i | OUR_SESSION);
    assert_reads(conn, "select rowbell.prune_attempts_after(86400000, 5000, 100)", "(0,)", 500);
    assert_reads(conn,
                 "with recursive steps (pruned, seq) as (select 0::bigint, 0::bigint union all "
                 "select p.* from steps s, rowbell.prune_attempts_after(86400000, s.seq, 100) p where s.seq >= 0) "
                 "select sum(pruned) from steps",
                 "6000", 10000);
}
END_TEST

START_TEST(a_receipt_reads_only_its_own_jobs) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "select rowbell.add_webhook('w', 'https://w.example/', '{posts.*}', all_scopes => true);"
                  "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}');"
                  "insert into rowbell.subscriptions (name, kind, types, \"coalesce\") "
                  "select 'other' || i, 'index', '{other.*}', true from generate_series(1, 500) i");
    sql_run(conn, "insert into posts select generate_series(1, 10);"
                  "create temp table receipt as select rowbell.receipt() as token");
    // Each event has a waiting job of the webhook (id 2), and is covered by the job of a later event for the index (id
    // 3).
    sql_run(
        conn,
        "insert into posts select generate_series(11, 10000);"
        "update rowbell.events set fanned_out_at = now(), fanout = '{2,3}' where key::int > 10;"
        "update rowbell.events set fanned_out_at = now(), fanout = '{2}', fanout_via = array[seq + 10] where key::int <= 10;"
        "insert into rowbell.jobs select 3, seq from rowbell.events where key::int > 10;"
        "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at) "
        "select 2, seq, 'waiting', now() from rowbell.events");
    prepare_planner(conn, _i);
    for (int call = 0; call < 7; call++) { // the sixth call may switch to a generic plan
        assert_reads(conn, "select concat_ws(' ', events, webhook, index) from receipt, rowbell.receipt_status(token)",
                     "10 10 10", 200);
    }
}
END_TEST

// Subscription 2 is paused, with 10,000 due retries and as many ready jobs. 3 has 10,000 poisoned jobs. 4 is ordered:
// 5,000 subjects have a poisoned job and a blocked one, but the last subject has lost its poisoned job.
START_TEST(a_step_through_a_backlog_reads_only_its_own_rows) {
    fixture_database();
    PGconn *conn = fixture_connect();
    // A neighbour's transaction can keep old row versions in the counts, so one is always open.
    sql_run(fixture_connect(), "begin; select pg_current_xact_id()");
    sql_run(
        conn,
        "insert into rowbell.subscriptions (name, kind, types, state) values ('w2', 'webhook', '{*}', 'paused');"
        "select rowbell.add_webhook('w' || i, 'https://w.example/', '{*}', "
        "all_scopes => true) from generate_series(3, 4) i;"
        "insert into rowbell.jobs select 2, generate_series(10001, 20000);"
        "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at) "
        "select s, i, (array['waiting', 'poisoned'])[s - 1], now() from generate_series(2, 3) s, generate_series(1, 10000) i;"
        "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, blocked, subject) "
        "select 4, i, (array['poisoned', 'held'])[1 + i % 2], i % 2 = 1, 's ' || i / 2 "
        "from generate_series(10000, 19999) i where i <> 19998");
    prepare_planner(conn, _i);
    assert_reads(conn, "select rowbell.set_subscription_state('w2', 'paused')", "t", 3000);
    assert_reads(conn, "select rowbell.unblock_subjects('4 s 7000', 100)", "(0,\"4 s 7100\")", 500);
    assert_reads(conn, "select rowbell.unblock_subjects('4 s 9950', 100)", "(1,)", 500);
    assert_reads(conn, "select rowbell.requeue_jobs('w3', array(select generate_series(8001, 9000)::bigint))", "1000",
                 3000);
    assert_reads(conn, "select rowbell.requeue_jobs(ids => '{9000, 9000}')", "1", 50);
    assert_reads(conn, "select rowbell.requeue_jobs('w3', most => 1500)", "1500", 5000);
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_jobs(dry_run => true)"), 14999);
}
END_TEST

START_TEST(a_resume_with_a_rate_finishes_the_pause) {
    PGconn *conn = fixture_connect();
    sql_run(
        conn,
        "select rowbell.add_webhook('w', 'https://w.example/', '{*}', all_scopes => true);"
        "select rowbell.set_webhook('w', '{\"resume_rate\": 1}');"
        "insert into rowbell.jobs select 2, generate_series(1, 2500);"
        "select rowbell.set_subscription_state('w', 'active'); select rowbell.set_subscription_state('w', 'paused')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 1500);
    sql_run(conn, "select rowbell.set_subscription_state('w', 'active')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where state = 'held'"), 2500);
}
END_TEST

START_TEST(stale_entries_of_the_set_aside_list_are_pruned_in_steps) {
    PGconn *conn = fixture_connect();
    sql_run(conn, "insert into rowbell.events (type_id, fanned_out_at) values (1, null), (1, now());"
                  "insert into rowbell.events_set_aside select generate_series(1, 3)");
    ck_assert_str_eq(sql_text(conn, "select rowbell.prune_set_aside(0, 2)"), "(1,2)");
    ck_assert_str_eq(sql_text(conn, "select rowbell.prune_set_aside(2, 2)"), "(1,)");
    ck_assert_int_eq(sql_int(conn, "select sum(event_seq) from rowbell.events_set_aside"), 1);
}
END_TEST

START_TEST(a_backlog_raises_one_alert_an_hour) {
    PGconn *conn = fixture_connect();
    sql_run(conn, "insert into rowbell.events (type_id, occurred_at) values (1, now() - interval '1 h')");
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 1);
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 0);
    sql_run(conn, "update rowbell.backlog_alerts set alerted_at = now() - interval '61 min'");
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 1);
}
END_TEST

START_TEST(a_large_table_is_not_indexed_under_a_lock) {
    PGconn *conn = fixture_connect();
    struct buffer migration = {0};
    read_sql(&migration, "migrations", "0021_bounded_work.sql");
    *strstr(migration.bytes, "alter table") = '\0'; // only the index
    sql_run(conn, "drop index rowbell.jobs_waiting_blocked; alter table rowbell.jobs_waiting set (fillfactor = 10);"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) "
                  "select 1, generate_series(1, 8200), 'held', repeat('x', 500)");
    ck_assert_str_eq(sql_error(conn, migration.bytes), "55000");
    sql_run(conn, "create index jobs_waiting_blocked on rowbell.jobs_waiting (subscription_id, subject) where blocked");
    sql_run(conn, migration.bytes);
    buffer_free(&migration);
}
END_TEST

START_TEST(a_job_reads_only_its_own_values) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(
        conn,
        "create table posts (id int primary key, n int); select rowbell.publish_table('posts', '{\"include\": [\"n\"]}');"
        "select rowbell.add_worker('w', '{posts.*}', null, '{\"include\": [\"n\"], \"condition\": \"$.new.n == 7\"}');"
        "insert into posts select i, i from generate_series(1, 20000) i;"
        "update rowbell.events set fanned_out_at = now(), fanout = '{}';"
        "insert into rowbell.jobs (subscription_id, event_seq) select s.id, e.seq from rowbell.subscriptions s, rowbell.events e"
        " where s.name = 'w' and e.key = '7'");
    prepare_planner(conn, _i);
    assert_reads(conn, "select rowbell.condition_on_values(subscription_id, event_seq) from rowbell.jobs", "true", 50);
    assert_reads(conn, "select data -> 'new' from rowbell.worker_fetch('w')", "{\"n\": 7}", 100);
    assert_reads(conn, "select pruned from rowbell.prune_events(0, 0, 100)", "100", 1000);
}
END_TEST

// An endpoint has 25,000 attempts, ten a second until now. Only the first has the type a.rare.
START_TEST(a_search_of_attempts_and_the_chart_read_a_bounded_part) {
    static const struct {
        const char *operation, *parameters, *found; // the number of entries, and whether there is a cursor
        int64_t max_rows;
    } requests[] = {
        {"list_attempts", "'type', 'a.rare'", "0 t", 20500},
        {"list_attempts", "'subject', 'none'", "0 t", 20500},
        {"list_attempts", "'type', 'a.*', 'limit', '5'", "5 t", 10500},
        {"list_attempts", "'type', 'a.rare', 'until', started + interval '100 s'", "1 f", 2500},
        {"list_attempts", "'since', started + interval '100 s', 'until', started + interval '101 s'", "10 f", 200},
        {"list_attempts", "'batch', 'batch_' || md5('7')", "10 f", 200},
        {"get_history", "'period', 'week'", "28 f", 2100},
    };
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(
        conn,
        "select rowbell.declare_type(t, webhook => true) from unnest('{a.rare,a.usual}'::text[]) t;"
        "select rowbell.add_webhook('w', 'https://w.example/', '{a.*}', 'acme');"
        "select rowbell.set_subscription_customer('w', 'acme');"
        "create table given as select token, now() - interval '2500 s' as started "
        "from rowbell.portal_link('https://p.example', 'acme', '{a.*}');"
        "insert into rowbell.events (type_id, scope, subject, fanned_out_at) "
        "select t.id, 'acme', i, now() from rowbell.event_types t, "
        "generate_series(1, case t.type when 'a.rare' then 1 else 24999 end) i where t.type ^@ 'a.' order by t.type;"
        "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class) "
        "select 2, seq, 1, started + seq * interval '0.1 s', 'delivered' from rowbell.events, given;"
        "select rowbell.batches_note(array_agg(2), array_agg('batch_' || md5(i::text)), "
        "array_agg(array(select generate_series(10 * i + 1, 10 * i + 10))::text)) from generate_series(0, 2499) i");
    for (int flags = 0; flags <= STATISTICS_EMPTY; flags++) {
        prepare_planner(conn, flags);
        for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
            char sql[500];
            snprintf(sql, sizeof sql,
                     "select concat_ws(' ', json_array_length(answer::json -> 'data'), "
                     "answer::json ->> 'next_cursor' is not null) from given, "
                     "rowbell.portal_request(token, '%s', jsonb_build_object('endpoint', 'w', %s), null, null)",
                     requests[i].operation, requests[i].parameters);
            assert_reads(conn, sql, requests[i].found, requests[i].max_rows);
        }
    }
}
END_TEST

// A batch counts its owner's subscriptions once, and a line reads nothing that grows with them.
START_TEST(a_batch_of_an_import_reads_no_other_endpoints) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "select rowbell.declare_type('a.b', webhook => true);"
                  "insert into rowbell.subscriptions (name, kind, types, scope, customer, owner) "
                  "select 'w' || i, 'webhook', '{a.b}', i, i, 'rowbell_app' from generate_series(1, 1000) i");
    for (int flags = 0; flags <= STATISTICS_EMPTY; flags++) {
        prepare_planner(conn, flags | OUR_SESSION);
        assert_reads(conn,
                     "select count(name) from rowbell.import_endpoints_as(("
                     "  select jsonb_agg(jsonb_build_object('customer', i::text, 'scope', i::text, 'description', 'd', "
                     "    'options', '{\"url\": \"https://a.example/\", \"types\": [\"a.b\"]}'::jsonb))"
                     "    from generate_series(1, 10) i), 'rowbell_app', false, 0)",
                     "10", 1000 + 10 * 200);
    }
}
END_TEST

void functions_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "functions", 120);
    add_long_test(tcase, a_large_table_is_not_indexed_under_a_lock);
    add_long_test(tcase, a_search_of_attempts_and_the_chart_read_a_bounded_part);
    add_long_test(tcase, a_batch_of_an_import_reads_no_other_endpoints);
    add_long_test(tcase, a_resume_with_a_rate_finishes_the_pause);
    tcase_add_test(tcase, stale_entries_of_the_set_aside_list_are_pruned_in_steps);
    tcase_add_test(tcase, a_backlog_raises_one_alert_an_hour);
    add_long_loop_test(tcase, pruning_attempts_skips_those_that_have_not_expired, 0, STATISTICS_EMPTY + 1);
    add_long_loop_test(tcase, an_index_reads_by_key_despite_a_partial_index, 0, STATISTICS_EMPTY + 1);
    add_long_loop_test(tcase, the_backlog_is_sampled_and_a_large_one_hides_no_small_one, 0, STATISTICS_EMPTY + 1);
    add_long_loop_test(tcase, a_step_through_a_backlog_reads_only_its_own_rows, 0, STATISTICS_EMPTY + 1);
    add_long_loop_test(tcase, a_job_reads_only_its_own_values, 0, CASES);
    add_long_loop_test(tcase, a_receipt_reads_only_its_own_jobs, 0, CASES);
}
