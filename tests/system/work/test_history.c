// Routine work does not grow with the rows that are kept, pruned or another tenant's.
#include "tests/support/support.h"
#include "tests/system/work/world.h"
#include <stdio.h>
#include <string.h>

// Autovacuum is off, because it comes only every few hours on a large table.
static PGconn *with_orders(void) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "alter table rowbell.events set (autovacuum_enabled = off);"
                  "alter table rowbell.attempts_stored set (autovacuum_enabled = off);"
                  "create table orders (id int primary key, tenant text);"
                  "select rowbell.publish('orders', scope => 'tenant')");
    return conn;
}

// Adds fanned-out events about the orders 1 to count, of 300 tenants.
static void add_events(PGconn *conn, int count, const char *age) {
    char sql[600];
    snprintf(sql, sizeof sql,
             "insert into rowbell.events (occurred_at, fanned_out_at, fanout, type_id, scope, key, op, subject) "
             "select now() - interval '%s', now() - interval '%s', '{}', t.id, i %% 300, i, 'create', 'orders/' || i "
             "from rowbell.event_types t, generate_series(1, %d) i where t.type = 'orders.create'",
             age, age, count);
    sql_run(conn, sql);
}

// Counts the blocks of Rowbell's tables and indexes. The first run makes the plans.
static void assert_blocks(PGconn *conn, const char *sql, const char *expected, int64_t most) {
    static const char fetched[] = "select sum(pg_stat_get_xact_blocks_fetched(oid)) from pg_class "
                                  "where relnamespace = 'rowbell'::regnamespace";
    sql_run(conn, "begin");
    sql_run(conn, sql);
    int64_t before = sql_int(conn, fetched);
    ck_assert_str_eq(sql_text(conn, sql), expected);
    int64_t blocks = sql_int(conn, fetched) - before;
    ck_assert_msg(blocks > 0 && blocks <= most, "%lld blocks read by %s", (long long)blocks, sql);
    sql_run(conn, "rollback");
}

START_TEST(a_receipt_reads_no_pruned_events) {
    PGconn *conn = with_orders();
    sql_run(conn, "select setval('rowbell.events_seq_seq', 300000000)");
    add_events(conn, 30000, "8 d");
    add_events(conn, 1000, "1 h");
    sql_run(conn, "insert into orders values (0); create temp table receipt as select rowbell.receipt() as token");
    sql_run(conn, "delete from rowbell.events where occurred_at < now() - interval '7 d'");
    assert_blocks(conn, "select events from receipt, rowbell.receipt_status(token)", "1", 100);
}
END_TEST

START_TEST(a_replay_looks_up_nothing_for_the_events_of_other_tenants) {
    PGconn *conn = with_orders();
    add_events(conn, 9000, "1 h");
    sql_run(conn, "update rowbell.events set scope = case key when '1' then '*' else E'7\\x1fteam' end "
                  "where key in ('1', '2');"
                  "select rowbell.add_worker('w', '{orders.*}', '7')");
    assert_blocks(conn,
                  "select queued || ' ' || looked_at "
                  "from rowbell.replay('w', now() - interval '1 d', most => 10000, dry_run => true)",
                  "32 9000", 900);
}
END_TEST

// The numbers of events and of attempts that the CLI lists for a subject.
static const char *listed(const char *subject) {
    int counts[2] = {0};
    for (int i = 0; i < 2; i++) {
        const char *out, *err, *noun = i == 0 ? "event" : "attempt";
        ck_assert_msg(program_run("rowbell", WITH(noun, "list", "--subject", subject, "--json"), &out, &err) == 0, "%s",
                      err);
        for (; (out = strstr(out, "\"seq\":")); out++) {
            counts[i]++;
        }
    }
    char text[30];
    snprintf(text, sizeof text, "%d %d", counts[0], counts[1]);
    return support_keep_text(text);
}

START_TEST(a_subject_is_found_by_its_index_and_without_it) {
    PGconn *conn = with_orders();
    add_events(conn, 10000, "1 h");
    // Order 7 also has a pending and a poisoned event. Two subjects are too long for an index entry, and begin alike.
    sql_run(conn, "insert into orders values (7); delete from orders;"
                  "update rowbell.events set retry_at = now(), poisoned_at = now() where op = 'delete';"
                  "insert into rowbell.events_set_aside select seq, subject from rowbell.events where op = 'delete';"
                  "create table long as select string_agg(md5(i::text), '') as text from generate_series(1, 500) i;"
                  "update rowbell.events set subject = text || key from long where key in ('1', '2');"
                  "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class) "
                  "select 1, seq, 1, fanned_out_at, 'http_5xx' from rowbell.events "
                  "where key in ('7', '8') and fanned_out_at is not null");
    ck_assert_str_eq(listed("orders/7"), "3 1");
    ck_assert_str_eq(listed("orders/999*"), "11 0");
    ck_assert_str_eq(listed("orders/0"), "0 0");
    sql_wait(conn, HANG_MS, "select pg_stat_get_numscans('rowbell.events_subject'::regclass) >= 4");
    for (int seems_empty = 0; seems_empty <= 1; seems_empty++) {
        sql_run(conn, "analyze rowbell.events");
        if (seems_empty) {
            make_tables_seem_empty(conn);
        }
        assert_blocks(conn, "select cardinality(rowbell.subject_seqs('orders/7'))", "3", 30);
        assert_blocks(conn, "select cardinality(rowbell.subject_seqs(text || 1)) from long", "1", 60);
    }
    ck_assert_str_eq(sql_text(conn, "select rowbell.subject_seqs('orders/7', most => 2) is null"), "t");
    sql_run(conn, "drop index rowbell.events_subject");
    ck_assert_str_eq(sql_text(conn, "select rowbell.subject_seqs('orders/7') is null"), "t");
    ck_assert_str_eq(listed("orders/7"), "3 1");
}
END_TEST

// Each range of pages has attempts of two months, as when pruning has freed it. The search is for a time in between.
START_TEST(a_search_by_time_skips_reused_pages) {
    PGconn *conn = with_orders();
    sql_run(conn, "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, peer) "
                  "select 1, i, 1, now() - i % 2 * interval '30 d' - i * interval '1 s', 'http_5xx', repeat('x', 900) "
                  "from generate_series(1, 8000) i");
    sql_run(conn, "vacuum analyze rowbell.attempts_stored");
    sql_run(conn, "set enable_seqscan = off");
    assert_blocks(conn,
                  "select count(*) from rowbell.attempts "
                  "where started_at between now() - interval '20 d' and now() - interval '19 d'",
                  "0", 400); // of 1,000 pages; the last range may have no summary
}
END_TEST

START_TEST(doctor_builds_the_indexes_that_an_upgrade_leaves_out) {
    static const char definitions[] = "select string_agg(indexdef, ';' order by indexname) from pg_indexes "
                                      "where schemaname = 'rowbell' and tablename in ('events', 'attempts_stored')";
    static const char remedy[] = "select min(remedy) from rowbell.doctor() where problem ^@ 'table index'";
    PGconn *conn = with_orders();
    const char *installed = sql_text(conn, definitions);
    sql_run(conn, "drop index rowbell.events_subject, rowbell.attempts_time;"
                  "create index attempts_started on rowbell.attempts_stored using brin (started_at)");
    ck_assert_str_eq(sql_text(conn, remedy), ""); // small tables need none
    sql_run(conn, "alter table rowbell.events set (fillfactor = 10);"
                  "alter table rowbell.attempts_stored set (fillfactor = 10);"
                  "insert into rowbell.events (type_id, fanned_out_at, key) "
                  "select 1, now(), repeat('x', 500) from generate_series(1, 8200);"
                  "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class) "
                  "select 1, seq, 1, now(), key from rowbell.events");
    // What a build and a REINDEX leave when they are interrupted.
    sql_run(conn, sql_text(conn, remedy));
    sql_run(conn, "create index attempts_time_ccnew on rowbell.attempts_stored using brin (started_at)");
    sql_run(fixture_admin(), "update pg_index set indisvalid = false "
                             "where indexrelid::regclass::text ^@ 'rowbell.attempts_time'");
    for (int step = 0; step < 4; step++) {
        ck_assert_ptr_nonnull(strstr(sql_text(conn, remedy), " index concurrently "));
        sql_run(conn, sql_text(conn, remedy));
    }
    ck_assert_str_eq(sql_text(conn, remedy), "");
    ck_assert_str_eq(sql_text(conn, definitions), installed);
}
END_TEST

// Each result is the number of pruned events, and the milliseconds until the next step.
START_TEST(kept_events_are_passed_once_and_revisited_slowly) {
    static const char expired[] = "select rowbell.prune_expired_events(86400000, 100)",
                      kept[] = "select rowbell.prune_kept_events(86400000, 100)";
    PGconn *conn = with_orders();
    add_events(conn, 350, "8 d");
    sql_run(conn, "insert into rowbell.jobs_waiting select 1, seq, 'held' from rowbell.events where key::int <= 300");
    ck_assert_str_eq(sql_text(conn, kept), "(0,)");
    for (int step = 0; step < 3; step++) {
        ck_assert_str_eq(sql_text(conn, expired), "(0,0)");
    }
    ck_assert_str_eq(sql_text(conn, expired), "(50,)");
    ck_assert_str_eq(sql_text(conn, expired), "(0,)");
    ck_assert_str_eq(sql_text(conn, kept), "(0,100)");

    // The next housekeeper continues the round.
    conn = fixture_connect();
    sql_run(conn, "delete from rowbell.jobs_waiting");
    ck_assert_str_eq(sql_text(conn, kept), "(100,0)");
    ck_assert_str_eq(sql_text(conn, "select min(key::int) from rowbell.events"), "1");
    ck_assert_str_eq(sql_text(conn, kept), "(100,)");
    ck_assert_str_eq(sql_text(conn, kept), "(100,0)");
    ck_assert_str_eq(sql_text(conn, kept), "(0,)");
}
END_TEST

void history_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "history", 120);
    add_long_test(tcase, a_receipt_reads_no_pruned_events);
    add_long_test(tcase, a_replay_looks_up_nothing_for_the_events_of_other_tenants);
    add_long_test(tcase, a_subject_is_found_by_its_index_and_without_it);
    add_long_test(tcase, a_search_by_time_skips_reused_pages);
    add_long_test(tcase, doctor_builds_the_indexes_that_an_upgrade_leaves_out);
    add_long_test(tcase, kept_events_are_passed_once_and_revisited_slowly);
}
