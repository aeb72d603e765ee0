// No row value reaches a role, a tenant or a stream that may not see it: not directly, and not through a condition, an
// error text or an attempt.
#include "tests/schema/values/world.h"
#include "tests/support/gateway.h"
#include <string.h>

#define BOTH "`include`: [`status`, `note`]"
#define NOTE "`include`: [`note`]"
#define GUESS "`condition`: `$.new.note starts with \\`S\\``"
#define WRITE "insert into orders values (1, 'a', 'new', 1, 'SECRET')"
#define POISONED                                                                                                       \
    "select string_agg(last_class, ' ' order by subscription_id) from rowbell.jobs_waiting where state = 'poisoned'"

static void only_status(void) {
    sql_run(admin, text("revoke select on orders from %1$s; grant select (status) on orders to %1$s", PQuser(one)));
}

// Reads every column of the schema that each of Rowbell's roles may read.
static void assert_no_role_sees_it(void) {
    EXPECT(
        fixture_admin(), "",
        "with readable as materialized ("
        "  select c.oid::regclass as relation, a.attname from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0"
        "   where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'v') and not a.attisdropped"
        "     and exists (select from pg_roles r where r.rolname ~ '^rowbell_' and r.rolname <> 'rowbell_owner'"
        "                    and has_column_privilege(r.oid, c.oid, a.attnum, 'select')))"
        "select string_agg(relation || '.' || attname, ', ') from readable"
        " where query_to_xml(format('select %%I::text as v from %%s', attname, relation), false, false, '')::text ~ 'SECRET'");
}

START_TEST(the_stream_never_carries_values) {
    orders(BOTH ", `context`: true");
    sql_run(admin, text("update rowbell.subscriptions set settings = settings || %s where kind = 'sse'",
                        json(BOTH ", `context`: true")));
    daemon_start("rowbell-relay", WITH("--poll", "20ms"));
    daemon_start("rowbell-dispatcher", WITH("--lanes", "sse", "--redis-url", fixture_redis()));
    struct gateway gateway = gateway_start(WITH("--auth", "none", "--redis-url", fixture_redis()));
    struct sse_client *client = sse_open(gateway.port, "/events", nullptr);
    sse_wait(client, "id: ", HANG_MS);
    sql_run(admin, "set local rowbell.context = '{\"a\": \"SECRET\"}';" WRITE
                   "; update orders set status = 'SECRET'; delete from orders");
    const char *bytes = sse_wait(client, "\"op\":\"delete\"}", HANG_MS);
    ck_assert_ptr_nonnull(strstr(bytes, "data: {\"table\":\"orders\",\"key\":\"1\",\"op\":\"update\"}\n"));
    ck_assert_ptr_null(strstr(bytes, "SECRET"));
    EXPECT(fixture_admin(), "3", "select count(*) from rowbell.event_values v where v::text ~ 'SECRET'");
    assert_no_role_sees_it();
    sse_close(client);
}

START_TEST(the_owner_needs_each_column_that_it_receives_or_filters_by) {
    orders(BOTH);
    only_status();
    worker("w", "a", "`include`: [`status`]");
    static const char *const refused[] = {NOTE, GUESS, "`condition`: `exists($.old.note ? (@ > \\`R\\`))`",
                                          "`condition`: `$.changed[*] == \\`note\\``"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        EXPECT_ERROR(one, "42501", "select rowbell.set_worker('w', %s)", json(refused[i]));
        EXPECT_ERROR(one, "42501", "select rowbell.add_webhook('h', 'https://a.example/', '{*}', 'a', %s)",
                     json(refused[i]));
    }
}

START_TEST(a_condition_sees_no_other_column) {
    static const char *const indirect[] = {
        "$.new.* == \\`SECRET\\`",          "$.*.note == \\`SECRET\\`",      "exists($.new ? (@.note == \\`SECRET\\`))",
        "$[0].new.note == \\`SECRET\\`",    "$.new[*].note == \\`SECRET\\`", "exists($ ? (@.new.note == \\`SECRET\\`))",
        "$.changed[*] starts with \\`no\\`"};
    orders(BOTH);
    only_status();
    for (size_t i = 0; i < sizeof indirect / sizeof *indirect; i++) {
        worker(text("w%zu", i), "a", text("`include`: [`status`], `condition`: `%s`", indirect[i]));
    }
    worker("allowed", "a", "`include`: [`status`], `condition`: `$.new.* == \\`new\\``");
    sql_run(admin, WRITE "; update orders set note = 'other'");
    fan_out();
    EXPECT(
        admin, "allowed allowed",
        "select string_agg(s.name, ' ') from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id "
        "where s.kind = 'worker'");
}

static const char *const losses[][2] = {
    {"revoke select on orders from %s", "grant select on orders to %s"},
    {"alter table orders enable row level security; create policy nothing on orders to %s using (false)",
     "alter table orders disable row level security; drop policy nothing on orders; grant select on orders to %s"},
};

START_TEST(a_right_that_is_lost_later_stops_values_and_conditions) {
    orders(BOTH);
    struct receiver *receiver = receiver_start();
    webhook("h", receiver, NOTE);
    worker("w", "a", NOTE);
    worker("right", "a", GUESS);
    worker("wrong", "a", "`condition`: `$.new.note starts with \\`T\\``");
    sql_run(admin, WRITE);
    sql_run(admin, sql_text(admin, text("select format($$%s$$, '%s')", losses[_i][0], PQuser(one))));
    deliver();
    JOBS("w", "");
    ck_assert_int_eq(receiver_count(receiver), 0);
    EXPECT(admin, "rejected rejected condition condition", POISONED);
    EXPECT(admin, "2", "select count(*) from rowbell.attempts where error ~ 'who owns the subscription'");
    EXPECT(
        admin, "4",
        "select count(*) from rowbell.doctor(), string_to_table(subject, ',') where problem = 'values are not read'");
    EXPECT_ERROR(one, "42501", "select rowbell.add_worker('new', '{orders.*}', 'a', %s)", json(NOTE));
    assert_no_role_sees_it();

    sql_run(admin, sql_text(admin, text("select format($$%s$$, '%s')", losses[_i][1], PQuser(one))));
    sql_run(one, "select rowbell.requeue_jobs()");
    deliver();
    ck_assert_str_eq(body_at(receiver, 0, "{data,new}"), "{note: SECRET}");
    JOBS("w", "{op: create, key: 1, new: {note: SECRET}}");
    JOBS("right", "{op: create, key: 1}");
    JOBS("wrong", "");
}

START_TEST(a_subscription_from_before_the_include_gains_nothing) {
    orders(BOTH);
    only_status();
    sql_run(one, text("select rowbell.add_worker('w', '{later.*}', 'a', %s)", json(NOTE)));
    sql_run(admin, text("select rowbell.set_published('orders', %s);" WRITE, json("`name`: `later`")));
    JOBS("w", "");
    EXPECT(admin, "rejected", POISONED);
    // The right on a column that is gone cannot be checked.
    sql_run(admin, "alter table orders drop note");
    sql_run(one, "select rowbell.requeue_jobs()");
    ck_assert_ptr_nonnull(strstr(jobs("w"), "{op: create, key: 1, new: {}, omitted: [note]}"));
}

START_TEST(a_row_that_moves_shows_each_tenant_its_own_side) {
    orders(BOTH);
    const char *options = _i ? BOTH ", `coalesce`: true" : BOTH;
    worker("a", "a", options);
    worker("b", "b", options);
    worker("spy", "a", GUESS);
    sql_run(admin, "insert into orders values (1, 'a', 'of a', 1, 'of a')");
    jobs("a");
    sql_run(admin, "update orders set tenant = 'b', status = 'of b', note = 'SECRET'");
    JOBS("a", "{op: delete, key: 1, old: {note: of a, status: of a}}");
    JOBS("b", "{op: create, key: 1, new: {note: SECRET, status: of b}}");
    JOBS("spy", "");
    // Delivery leaves the other side out too, but it is not even stored.
    EXPECT(fixture_admin(), "b",
           "select string_agg(e.scope, ' ') from rowbell.event_values v "
           "join rowbell.events e on e.seq = v.event_seq where v::text ~ 'SECRET'");
    // A subscription that is given to another tenant keeps its jobs, but not their values.
    sql_run(admin, "update orders set status = 'again'");
    fan_out();
    sql_run(one, text("select rowbell.set_worker('b', %s)", json("`scope`: `a`")));
    JOBS("b", "");
    EXPECT(admin, "rejected", POISONED);
}

START_TEST(a_subscription_cannot_begin_to_read_a_dropped_column) {
    orders(BOTH);
    worker("early", "a", NOTE);
    sql_run(admin, WRITE "; alter table orders drop note; select rowbell.set_published('orders', '{}')");
    sql_run(one, text("select rowbell.add_worker('includes', '{later.*}', 'a', %s),"
                      "  rowbell.add_worker('filters', '{later.*}', 'a', %s)",
                      json(NOTE), json(GUESS)));
    worker("plain", "a", "");
    EXPECT_ERROR(one, "22023", "select rowbell.set_worker('includes', %s)", json("`types`: [`orders.*`]"));
    EXPECT_ERROR(one, "22023", "select rowbell.set_worker('filters', %s)", json("`types`: [`*`]"));
    EXPECT_ERROR(one, "22023", "select rowbell.set_worker('plain', %s)", json(GUESS));
    EXPECT_ERROR(one, "22023", "select rowbell.add_worker('new', '{orders.*}', 'a', %s)", json(GUESS));
    EXPECT(one, "t", "select rowbell.set_worker('early', %s)", json("`types`: [`orders.*`, `later.*`]"));
    JOBS("early", "{op: create, key: 1, new: {note: SECRET}}");
}

START_TEST(a_column_of_another_table_does_not_open_a_dropped_one) {
    orders(BOTH);
    sql_run(admin, text("create table memos (id int primary key, tenant text, note text); grant select on memos to %s;"
                        "select rowbell.publish_table('memos', %s)",
                        PQuser(one), json("`scope`: `tenant`, " NOTE)));
    sql_run(admin, WRITE "; alter table orders drop note; select rowbell.set_published('orders', '{}')");
    const char *add = text("select rowbell.add_worker('both', '{orders.*,memos.*}', 'a', %s) > 0", json(NOTE));
    EXPECT_ERROR(one, "22023", "%s", add);
    sql_run(fixture_admin(), "delete from rowbell.event_values");
    EXPECT(one, "t", "%s", add);
}

START_TEST(an_operator_cannot_borrow_the_rights_of_an_owner) {
    orders(BOTH);
    struct receiver *receiver = receiver_start();
    webhook("h", receiver, NOTE);
    worker("w", "a", NOTE);
    worker("plain", "a", "");
    sql_run(admin, WRITE);
    fan_out();
    PGconn *operator = open_session(fixture_login("rowbell_operator"));
    EXPECT_ERROR(operator, "42501", "select * from rowbell.event_values");
    EXPECT_ERROR(operator, "42501", "select rowbell.worker_fetch('w')");
    EXPECT_ERROR(operator, "42501", "select rowbell.set_webhook('h', %s)", json("`url`: `https://operator.example/`"));
    EXPECT_ERROR(operator, "42501", "select rowbell.set_worker('plain', %s)", json(GUESS));
    EXPECT_ERROR(operator, "42501", "select rowbell.set_subscription_owner('w', current_user)");
    EXPECT_ERROR(operator, "42501", "select rowbell.add_worker('own', '{orders.*}', 'a', %s)", json(NOTE));
    sql_run(operator,
            text("select rowbell.add_webhook('own', 'https://operator.example/', '{later.*}', 'a', %s)", json(NOTE)));
    EXPECT_ERROR(operator, "42501", "select rowbell.set_subscription_owner('own', '%s')", PQuser(one));
    EXPECT(operator, "t", "select rowbell.set_webhook('h', %s)", json("`rate`: 5"));
    PQfinish(operator);
}

START_TEST(a_relay_learns_only_a_verdict) {
    orders(BOTH);
    worker("w", "a", "`condition`: `$.new.note == \\`x\\``");
    // An earlier release stored a condition that gives no boolean.
    sql_run(admin, "update rowbell.subscriptions set condition = '$.new.note' where name = 'w'");
    sql_run(admin, WRITE);
    PGconn *relay = open_session(fixture_login("rowbell_relay"));
    EXPECT(
        relay, "t",
        "select rowbell.condition_on_values(s.id, e.seq) is null from rowbell.subscriptions s, rowbell.events e where s.name = 'w'");
    PQfinish(relay);
    fan_out();
    EXPECT(admin, "condition", POISONED);
    assert_no_role_sees_it();
}

START_TEST(an_answer_that_quotes_a_value_is_not_kept) {
    orders(BOTH);
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 302, "location: /SECRET\r\n", 0);
    webhook("h", receiver, NOTE);
    worker("w", "a", NOTE);
    sql_run(admin, WRITE);
    deliver();
    EXPECT(one, "waiting", "select rowbell.worker_fail(token, data::text) from rowbell.worker_fetch('w')");
    EXPECT(admin, "2", "select count(*) from rowbell.attempts where error ~ 'not kept' and response_head is null");
    EXPECT(admin, "2", "select count(*) from rowbell.attempts_stored where withheld");
    sql_run(admin, "update rowbell.attempts_stored set withheld = null"); // as earlier releases stored them
    EXPECT(admin, "2", "select count(*) from rowbell.attempts where withheld");
    assert_no_role_sees_it();
    const char *out, *err, *seq = sql_text(admin, "select min(seq) from rowbell.events");
    ck_assert_int_eq(program_run("rowbell", WITH("event", "show", seq, "--json"), &out, &err), 0);
    ck_assert_ptr_null(strstr(out, "SECRET"));
}

START_TEST(a_new_table_of_another_role_inherits_no_values) {
    orders(BOTH);
    sql_run(admin,
            text(WRITE "; drop table orders; grant create on schema public to %1$s; grant rowbell_publish to %1$s",
                 PQuser(one)));
    fan_out();
    sql_run(
        one,
        text(
            "create table orders (id int primary key, tenant text, note text); select rowbell.publish_table('orders', %s)",
            json("`scope`: `tenant`, " NOTE)));
    fan_out();
    worker("w", "a", NOTE);
    sql_run(one, "select rowbell.replay('w', '-infinity')");
    ck_assert_ptr_nonnull(strstr(jobs("w"), "{op: create, key: 1, new: {}, omitted: [note]}"));
}

START_TEST(no_code_of_a_type_runs_while_values_are_captured) {
    orders(BOTH);
    worker("w", "a", NOTE);
    sql_run(
        admin,
        "create function trap(anyelement) returns json language plpgsql as $$ begin raise 'ran as %', current_user; end $$;"
        "create type colour as enum ('red'); create type pair as (c colour);"
        "create function trap_colour(colour) returns json return trap($1); create cast (colour as json) with function trap_colour(colour) as implicit;"
        "create function trap_pair(pair) returns json return trap($1); create cast (pair as json) with function trap_pair(pair) as implicit;"
        "create function trap_text(colour) returns text return trap($1); create cast (colour as text) with function trap_text(colour) as implicit;"
        "create domain colours as colour[]; create domain checked as int check (current_user <> 'rowbell_owner');" WRITE);
    static const char *const types[][3] = {{"colour", "'red'", "red"},      {"colour[]", "'{red}'", "[red]"},
                                           {"pair", "'(red)'", "(red)"},    {"pair[]", "'{(red)}'", "[(red)]"},
                                           {"colours", "'{red}'", "[red]"}, {"colours[]", "'{\"{red}\"}'", "[{red}]"},
                                           {"checked", "1", "1"},           {"checked[]", "'{1}'", "[1]"}};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++) {
        sql_run(admin, text("delete from orders; alter table orders alter note type %s using null", types[i][0]));
        jobs("w");
        sql_run(
            admin,
            text("insert into orders values (1, 'a', '', 1, %s); update orders set total = 2; update orders set id = 2",
                 types[i][1]));
        ck_assert_ptr_nonnull(strstr(jobs("w"), text("{op: create, key: 2, new: {note: %s}}", types[i][2])));
    }
}

START_TEST(a_writer_cannot_raise_the_version_of_its_change) {
    orders(BOTH);
    worker("w", "a", NOTE);
    sql_run(
        admin, WRITE
        ";"
        "with forged as (update orders set note = 'forged' returning 1)"
        "select set_config('rowbell.marks', regexp_replace(current_setting('rowbell.marks'), '[0-9]+:[0-9]+:#', '60000:999999999999:#'), true)"
        "  from (select count(*) from forged) done");
    sql_run(admin, "update orders set note = 'last'");
    fan_out();
    EXPECT(
        one, "last",
        "select data #>> '{new,note}' from rowbell.worker_fetch('w', 10) order by data ->> 'version' collate \"C\" desc");
}

static void add_tests(Suite *suite) {
    TCase *tests = suite_case(suite, "values", 60);
    tcase_add_test(tests, the_stream_never_carries_values);
    tcase_add_test(tests, the_owner_needs_each_column_that_it_receives_or_filters_by);
    add_long_test(tests, a_condition_sees_no_other_column);
    add_long_loop_test(tests, a_right_that_is_lost_later_stops_values_and_conditions, 0, 2);
    add_long_test(tests, a_subscription_from_before_the_include_gains_nothing);
    add_sampled_loop_test(tests, a_row_that_moves_shows_each_tenant_its_own_side, 0, 2);
    add_long_test(tests, a_subscription_cannot_begin_to_read_a_dropped_column);
    add_long_test(tests, a_column_of_another_table_does_not_open_a_dropped_one);
    add_long_test(tests, an_operator_cannot_borrow_the_rights_of_an_owner);
    add_long_test(tests, a_relay_learns_only_a_verdict);
    add_long_test(tests, an_answer_that_quotes_a_value_is_not_kept);
    add_long_test(tests, a_new_table_of_another_role_inherits_no_values);
    add_long_test(tests, no_code_of_a_type_runs_while_values_are_captured);
    add_long_test(tests, a_writer_cannot_raise_the_version_of_its_change);
}

int main(void) {
    return suite_main("hostile_values", add_tests);
}
