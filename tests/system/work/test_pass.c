// The relay's pass, where each tenant has a condition on row values.
#include "relay/sql.h"
#include "tests/system/work/world.h"

#define PASS "execute pass('{\"highest\": 9223372036854775807, \"floors\": {\"1\": 0}}', false, '{}', '{}')"
#define ROWS_READ                                                                                                      \
    "select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class where relnamespace = 'rowbell'::regnamespace"
#define CALLS(function) "select coalesce(pg_stat_get_xact_function_calls('rowbell." function "'::regproc), 0)"

// Copies the first subscription, which takes a fraction of the time of add_webhook.
static void add_tenants(PGconn *conn, int first, int last) {
    struct buffer sql = {0};
    buffer_format(&sql,
                  "insert into rowbell.subscriptions (name, kind, types, scope, condition, settings, owner) "
                  "select 'hook' || i, kind, types, i, ('$.new.total > -' || i)::jsonpath, settings, owner "
                  "from rowbell.subscriptions, generate_series(%d, %d) i where name = 'hook0'",
                  first, last);
    sql_run(conn, buffer_cstr(&sql));
    buffer_free(&sql);
}

static PGconn *set_up(void) {
    fixture_database();
    PGconn *conn = fixture_admin();
    sql_run(conn, "create table orders (id int primary key, tenant text, total int);"
                  "select rowbell.publish_table('orders', '{\"scope\": \"tenant\", \"include\": [\"total\"]}');"
                  "select rowbell.add_webhook('hook0', 'https://a.example/', '{orders.*}', '0',"
                  "                           '{\"include\": [\"total\"], \"condition\": \"$.new.total > 0\"}');"
                  "alter table rowbell.subscriptions disable trigger condition_of_subscription;"
                  "create function plan_of(statement text, out plan jsonb) language plpgsql as $$ begin"
                  "  execute 'explain (analyze, timing off, format json) ' || statement into plan; end $$");
    add_tenants(conn, 1, 199);
    use_our_settings(conn);
    sql_run(conn, "set search_path = public; set track_functions = pl; set plan_cache_mode = force_generic_plan");
    prepare_statement(conn, "pass", sql_pass.sql);
    return conn;
}

// Returns by how much a statement raises a counter.
static int64_t counted(PGconn *conn, const char *counter, const char *statement) {
    sql_run(conn, "begin");
    int64_t before = sql_int(conn, counter);
    sql_run(conn, statement);
    int64_t count = sql_int(conn, counter) - before;
    sql_run(conn, "commit");
    return count;
}

// One event for each of 200 tenants. The vacuum removes the index entries of earlier passes.
static void write_orders(PGconn *conn) {
    sql_run(conn, "insert into orders select (select count(*) from orders) + i, i, 1 from generate_series(0, 199) i");
    sql_run(conn, "vacuum (index_cleanup on) rowbell.events");
}

START_TEST(a_pass_costs_what_its_events_cost) {
    PGconn *conn = set_up();
    write_orders(conn);
    ck_assert_int_eq(counted(conn, CALLS("columns_denied"), PASS), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs j join rowbell.subscriptions s "
                                   "on s.id = j.subscription_id where s.kind = 'webhook'"),
                     200);

    // No step of the plan reads the batch again for each event.
    write_orders(conn);
    ck_assert_int_le(sql_int(conn, "select max((n ->> 'Actual Loops')::numeric * ((n ->> 'Actual Rows')::numeric + "
                                   "coalesce((n ->> 'Rows Removed by Filter')::numeric, 0)))::int "
                                   "from jsonb_path_query(plan_of($$" PASS "$$), 'strict $.**') n"),
                     1000);

    write_orders(conn);
    int64_t with_few = counted(conn, ROWS_READ, PASS);
    add_tenants(conn, 200, 1999);
    write_orders(conn);
    ck_assert_int_le(counted(conn, ROWS_READ, PASS), with_few + 1000); // another test's snapshot may hold vacuum back

    // A TRUNCATE reaches all 2,000. They are judged in steps, and a pass takes only some of such events.
    sql_run(conn, "truncate orders; truncate orders; truncate orders; truncate orders");
    ck_assert_int_le(
        counted(conn, CALLS("values_read"), "select rowbell.condition_examine(max(seq), 0, '{}') from rowbell.events"),
        20);
    ck_assert_int_le(counted(conn, CALLS("values_layout"), PASS), 30);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where fanned_out_at is null"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 0);

    // Without its note, the last event is that of a bulk delete, for which these conditions have no result. The pass
    // leaves most alerts to the housekeeper.
    sql_run(conn, "delete from rowbell.rewrites");
    sql_run(conn,
            "update rowbell.subscriptions set condition = '$.old.total > 0' where scope like '1_' or scope like '2_' "
            "or scope like '3_'");
    ck_assert_int_eq(counted(conn, CALLS("alert_record"), PASS), 20);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 30);
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_pending()"), 10);

    // All skip a TRUNCATE because of one template, which is parsed once.
    sql_run(conn, "set session_replication_role = replica;"
                  "update rowbell.subscriptions set condition = null,"
                  "  settings = settings || jsonb_build_object('body', to_json('{{data.key}}'::text)::text);"
                  "reset session_replication_role; truncate orders");
    ck_assert_int_eq(counted(conn, CALLS("template_parts"), PASS), 1);
    ck_assert_int_eq(sql_int(conn, "select cardinality(fanout) from rowbell.events order by seq desc limit 1"), 0);
}
END_TEST

void pass_tests(Suite *suite) {
    add_long_test(suite_case(suite, "pass", 300), a_pass_costs_what_its_events_cost);
}
