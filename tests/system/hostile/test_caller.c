// Who calls a function is proved by a ticket (schema/access/caller.sql). Ann owns a webhook, and another login tries to
// pause it in her name.
#include "tests/support/fixture.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static PGconn *admin, *ann, *ben;

// Returns SQL made like printf. It is valid until the next call.
[[gnu::format(printf, 1, 2)]]
static const char *sql_of(const char *format, ...);
static const char *sql_of(const char *format, ...) {
    static char sql[2000];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(sql, sizeof sql, format, arguments);
    va_end(arguments);
    return sql;
}

static PGconn *login(const char *role) {
    PGconn *conn = PQconnectdb(fixture_login(role));
    ck_assert_msg(PQstatus(conn) == CONNECTION_OK, "%s", PQerrorMessage(conn));
    return conn;
}

static void set_up(void) {
    fixture_database();
    admin = fixture_connect();
    ann = login("rowbell_app");
    ben = login("pg_read_all_data");
    sql_run(ann, "select rowbell.declare_type('thing.happened');"
                 "select rowbell.add_webhook('anns', 'https://a.example/', '{thing.*}', 'acme')");
}

static void tear_down(void) {
    ck_assert_str_eq(sql_text(admin, "select state from rowbell.subscriptions where name = 'anns'"), "active");
    PQfinish(ann);
    PQfinish(ben);
}

// The statement is refused, and the open transaction goes on.
static void expect_refusal(PGconn *conn, const char *sql) {
    sql_run(conn, "savepoint attempt");
    const char *state = sql_error(conn, sql);
    ck_assert_msg(strcmp(state, "42501") == 0, "'%s' instead of 42501: %s", state, sql);
    sql_run(conn, "rollback to attempt");
}

// `ticket` is an SQL expression.
static void expect_invalid(PGconn *conn, const char *ticket) {
    char sql[2100];
    snprintf(sql, sizeof sql, "select rowbell.set_subscription_state_as('anns', 'paused', %s)", ticket);
    expect_refusal(conn, sql);
}

// Defines pg_temp.prove(), which opens a cursor for a query, and keeps its plan for the session.
static void define_prove(PGconn *conn, const char *query) {
    sql_run(conn, sql_of("create function pg_temp.prove() returns void language plpgsql as "
                         "$$ declare proof refcursor; begin open proof for %s; end $$",
                         query));
}

START_TEST(a_reader_of_all_tables_cannot_act_as_another_role) {
    set_up();
    sql_run(ben, "begin");
    expect_invalid(ben, "null");
    expect_invalid(ben, "''");
    expect_invalid(ben, sql_of("repeat('0', 64) || '%s'", PQuser(ann)));
    expect_invalid(ben, sql_of("left(rowbell.caller_ticket(), 64) || '%s'", PQuser(ann)));
    expect_invalid(ben, sql_of("rowbell.ticket_of('%s')", PQuser(ann)));
    expect_refusal(ben, "select rowbell.ticket_check(null, extract(epoch from now()), '')");

    const char *query = sql_text(ben, sql_of("select rowbell.ticket_query(repeat('0', 64) || '%s')", PQuser(ann)));
    define_prove(ben, query);
    expect_refusal(ben, "select pg_temp.prove()");
    // A cursor whose text only contains the query proves nothing.
    sql_run(ben, sql_of("declare proof cursor for select 1 -- %s", query));
    expect_invalid(ben, sql_of("repeat('0', 64) || '%s'", PQuser(ann)));
    sql_run(ben, "commit");
    tear_down();
}
END_TEST

START_TEST(each_function_with_a_ticket_refuses_a_forged_one) {
    set_up();
    sql_run(admin,
            "create function pg_temp.answer(call text) returns text language plpgsql as $$ begin "
            "  execute call; return 'no error'; exception when others then return sqlerrm; end $$;"
            "create temp table answers as select f.proname, pg_temp.answer(format('select rowbell.%I(%s)', "
            "  f.proname, (select string_agg(case when a.name = 'ticket' then $$repeat('0', 64) || user$$ "
            "                  else 'null::' || a.type::regtype end, ', ' order by a.ordinality) "
            "    from unnest(f.proargtypes::oid[], f.proargnames[:f.pronargs]) with ordinality a (type, name)))) "
            "  from pg_proc f "
            " where f.pronamespace = 'rowbell'::regnamespace and f.prosecdef and 'ticket' = any (f.proargnames)");
    ck_assert_str_eq(sql_text(admin, "select count(*) > 50 from answers"), "t");
    // With NULL arguments, these two return before they read anything.
    const char *others = sql_text(admin, "select string_agg(proname || ': ' || answer, '; ' order by proname) "
                                         "from answers where answer <> 'rowbell: the ticket is not valid'");
    ck_assert_str_eq(others, "former_rows: no error; track_unseen: no error");
    tear_down();
}
END_TEST

START_TEST(the_callers_search_path_does_not_decide) {
    set_up();
    sql_run(admin, sql_of("create schema bens authorization %s", PQuser(ben)));
    sql_run(ben, "create function bens.pg_has_role(oid, text) returns boolean language sql return true;"
                 "create function bens.same(name, name) returns boolean language sql return true;"
                 "create operator bens.= (function = bens.same, leftarg = name, rightarg = name);"
                 "set search_path = bens, pg_catalog; begin");
    define_prove(ben, sql_text(ben, sql_of("select rowbell.ticket_query(repeat('0', 64) || '%s')", PQuser(ann))));
    expect_refusal(ben, "select pg_temp.prove()");
    sql_run(ben, "commit");
    tear_down();
}
END_TEST

START_TEST(a_ticket_is_valid_once_in_its_own_transaction) {
    set_up();
    sql_run(ann, "begin");
    const char *used = sql_text(ann, "select quote_literal(rowbell.caller_ticket())");
    const char *unused = sql_text(ann, "select quote_literal(rowbell.caller_ticket())");
    sql_run(ben, "begin");
    expect_invalid(ben, used);
    sql_run(ann, sql_of("select rowbell.set_subscription_state_as('anns', 'active', %s)", used));
    expect_invalid(ann, used);
    sql_run(ann, "commit; begin");
    expect_invalid(ann, unused);
    tear_down();
}
END_TEST

// Ann's SECURITY DEFINER function has left a ticket unused in Ben's transaction.
START_TEST(an_open_cursor_does_not_give_its_ticket_away) {
    set_up();
    sql_run(admin, sql_of("create function public.careless() returns boolean language sql security definer "
                          "return rowbell.caller_ticket() is null; alter function public.careless owner to %s",
                          PQuser(ann)));
    sql_run(ben, "begin; select public.careless()");
    const char *shown = sql_text(ben, "select substring(statement, '[0-9a-f]{64}') from pg_cursors where name <> ''");
    ck_assert_uint_eq(strlen(shown), 64);
    expect_invalid(ben, sql_of("'%s%s'", shown, PQuser(ann)));
    expect_invalid(ben, sql_of("left(rowbell.caller_ticket(), 64) || '%s'", PQuser(ann)));
    tear_down();
}
END_TEST

START_TEST(a_plan_does_not_outlast_a_membership) {
    set_up();
    sql_run(admin, sql_of("grant %s to %s", PQuser(ann), PQuser(ben)));
    sql_run(ben, sql_of("begin; set local role %s", PQuser(ann)));
    expect_refusal(ben, "select rowbell.ticket_check(current_user, extract(epoch from now()) + 1, '')");
    const char *query = sql_text(ben, "select rowbell.ticket_query(repeat('0', 64) || current_user)");
    sql_run(ben, "reset role");
    define_prove(ben, query);
    sql_run(ben, sql_of("set local role %s; select pg_temp.prove()", PQuser(ann)));
    sql_run(ben, "select rowbell.set_subscription_state_as('anns', 'active', repeat('0', 64) || current_user); commit");

    sql_run(admin, sql_of("revoke %s from %s", PQuser(ann), PQuser(ben)));
    sql_run(ben, "begin");
    // PostgreSQL may have dropped the plan, and then refuses the cursor.
    sql_run(ben, "do $$ begin perform pg_temp.prove(); exception when insufficient_privilege then null; end $$");
    expect_invalid(ben, sql_of("repeat('0', 64) || '%s'", PQuser(ann)));
    tear_down();
}
END_TEST

// An open cursor would hold back vacuum, and make PostgreSQL refuse COPY FREEZE.
START_TEST(calls_leave_no_cursor_open) {
    set_up();
    sql_run(admin, "create table posts (id int primary key, tenant text)");
    sql_run(
        admin,
        "begin; select rowbell.follow_ddl(); select rowbell.publish('posts', scope => 'tenant');"
        "alter table posts add column title text;"
        "select rowbell.record_at(now(), 'thing.happened', 'a/' || n) from generate_series(1, 3) n;"
        "select rowbell.set_webhook('anns', '{\"rate\": 5}'), rowbell.search_documents('word', all_scopes => true)");
    static const char document[] = "{\"types\": {\"a.b\": {}}, \"subscriptions\": {\"w\": {\"kind\": \"worker\", "
                                   "\"types\": [\"a.b\"], \"scope\": \"acme\"}}}";
    sql_run(admin, sql_of("select rowbell.plan('%s'); select rowbell.apply('%s')", document, document));
    sql_run(admin, "select rowbell.worker_fetch('w'), rowbell.unpublish('posts')");
    ck_assert_int_eq(sql_int(admin, "select count(*) from pg_cursors where name <> ''"), 0);
    sql_run(admin, "rollback");
    tear_down();
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "caller", 60);
    tcase_add_test(tcase, a_reader_of_all_tables_cannot_act_as_another_role);
    add_long_test(tcase, each_function_with_a_ticket_refuses_a_forged_one);
    add_long_test(tcase, the_callers_search_path_does_not_decide);
    add_long_test(tcase, a_ticket_is_valid_once_in_its_own_transaction);
    add_long_test(tcase, an_open_cursor_does_not_give_its_ticket_away);
    add_long_test(tcase, a_plan_does_not_outlast_a_membership);
    add_long_test(tcase, calls_leave_no_cursor_open);
}

int main(void) {
    return suite_main("caller", add_tests);
}
