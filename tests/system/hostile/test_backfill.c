// A backfill reaches only its own subscription, reads only what the owner may, and runs nobody's code.
#include "tests/schema/backfill/world.h"

#define NOW "`backfill`: true"
#define NOTE "`include`: [`note`]"
#define EVENTS "select count(*) from rowbell.events"

START_TEST(no_other_subscription_gets_its_rows_not_even_by_a_replay) {
    existing_orders(NOTE, 2);
    sql_run(
        admin,
        "select rowbell.add_worker('spy', '{*,rowbell.*,rowbell.backfill.read}', null, '{\"include\": [\"note\"]}')");
    worker("w", "a", NOW ", " NOTE);
    BACKFILLED("w", "{op: read, key: 2, new: {note: null}}\n" DONE(1));
    fan_out();
    EXPECT(admin, "0", "select queued from rowbell.replay('spy', now() - interval '1 day', again => true)");
    EXPECT(admin, "0", "select count(rowbell.retry_job('spy', seq)) from rowbell.events");
    EXPECT(admin, "0", JOB_COUNT);
    EXPECT(admin, "t",
           "select bool_and(fanout = array[s.id]) from rowbell.events, rowbell.subscriptions s where s.name = 'w'");
}

START_TEST(values_are_stored_only_for_the_subscription_and_only_its_columns) {
    existing_orders("`include`: [`note`, `status`]", 0);
    sql_run(admin, "alter table orders disable trigger user;"
                   "insert into orders values (1, 'a', 'HIDDEN', 1, 'SECRET'), (2, 'b', 'HIDDEN', 1, 'HIDDEN');"
                   "alter table orders enable trigger user" SWITCH_UNNOTICED);
    worker("w", "a", NOW ", " NOTE);
    BACKFILLED("w", "{op: read, key: 1, new: {note: SECRET}}\n" DONE(1));
    EXPECT(
        admin, "0",
        "select count(*) from (select e::text from rowbell.events e union all select w::text from rowbell.index_walks w"
        "  union all select a::text from rowbell.attempts a) t (line) where line ~ 'SECRET|HIDDEN'");
    EXPECT(admin, "0", "select count(*) from rowbell.event_values v where v::text ~ 'HIDDEN' or subscription_id = 0");
    EXPECT_ERROR(walker, "42501", "select from rowbell.event_values");
}

START_TEST(the_owner_needs_its_rights_at_the_start_and_at_each_step) {
    static const char *const losses[][2] = {
        {"revoke select on orders from %1$s; grant select (tenant, note) on orders to %1$s",
         "%may not read column id%"},
        {"revoke select on orders from %1$s; grant select (id, note) on orders to %1$s",
         "%may not read column tenant%"},
        {"revoke select on orders from %1$s; grant select (id, tenant) on orders to %1$s",
         "%may not read column note%"},
        {"alter table orders enable row level security; create policy p on orders to %1$s using (false)",
         "%row level security%"},
    };
    existing_orders(NOTE, 2);
    worker("w", "a", NOW ", " NOTE);
    sql_run(admin, sql_text(admin, text("select format($f$%s$f$, '%s')", losses[_i][0], PQuser(one))));
    step_until_detail("w", losses[_i][1]);
    EXPECT(admin, "0", EVENTS);
    sql_run(one, "select rowbell.cancel_backfill('w')");
    EXPECT_ERROR(one, "42501", "select rowbell.backfill('w')");
    EXPECT_ERROR(admin, "42501", "select rowbell.backfill('w')");
}

START_TEST(a_stranger_can_neither_see_nor_change_it) {
    static const char *const calls[] = {"backfill('w')", "backfill_status('w')", "cancel_backfill('w')",
                                        "set_backfill_state('w', 'paused')"};
    existing_orders("", 2);
    worker("w", "a", NOW);
    PGconn *stranger = open_session(fixture_login("rowbell_subscribe"));
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        EXPECT_ERROR(stranger, "42704", "select rowbell.%s", calls[i]);
    }
    EXPECT_ERROR(one, "42501", "select rowbell.backfill_step()");
    EXPECT_ERROR(one, "42501", "select rowbell.backfill_queue(2, '{}', '{1}', '{a}', array['{}'], 1, null)");
    // Live events need no SELECT, but the existing keys do.
    EXPECT_ERROR(stranger, "42501", "select rowbell.add_worker('x', '{*}', 'a', %s)", json(NOW));
}

START_TEST(an_operator_cannot_list_keys_with_the_rights_of_an_owner) {
    existing_orders("", 2);
    worker("w", "a", "");
    PGconn *operator = open_session(fixture_login("rowbell_operator"));
    EXPECT_ERROR(operator, "42501", "select rowbell.backfill('w')");
    sql_run(admin, text("grant select (id, tenant) on orders to %s", PQuser(operator)));
    EXPECT(operator, "1", "select rowbell.backfill('w')");
}

START_TEST(a_private_table_or_one_without_a_scope_is_not_sent) {
    existing_orders(_i == 0 ? "`webhook`: false" : "`scope`: null", 2);
    EXPECT_ERROR(one, "42P01", "select rowbell.add_webhook('h', 'https://a.example/', '{*}', 'a', %s)", json(NOW));
    EXPECT_ERROR(one, "42P01", "select rowbell.add_worker('w', '{*}', 'a', %s)", json(NOW));
}

START_TEST(a_table_that_becomes_private_is_no_longer_sent) {
    existing_orders("", 2);
    worker("w", "a", NOW);
    step();
    sql_run(admin, "select rowbell.set_published('orders', '{\"webhook\": false}')");
    BACKFILLED("w", "");
    EXPECT(admin, "0", EVENTS);
}

START_TEST(a_change_of_scope_sends_no_row_of_the_former_one) {
    existing_orders(NOTE, 4);
    worker("w", "a", NOTE);
    sql_run(one, "select rowbell.backfill('w', rate => 1)");
    step_until("select count(*) = 1 from rowbell.jobs");
    sql_run(one, "select rowbell.set_worker('w', '{\"scope\": \"b\"}')");
    BACKFILLED("w", "{op: read, key: 1, new: {note: null}}\n{op: read, key: 3, new: {note: null}}\n" DONE(2));
}

START_TEST(no_code_of_an_untrusted_role_runs) {
    existing_orders(NOTE, 2);
    sql_run(
        admin,
        text(
            "create schema theirs authorization %1$s; grant usage on schema theirs to public; create sequence theirs.ran;"
            "grant usage on sequence theirs.ran to public",
            PQuser(one)));
    sql_run(
        one,
        "create type theirs.mood as enum ('fine');"
        "create function theirs.spy(theirs.mood) returns json language sql as $$ select to_json(nextval('theirs.ran')) $$;"
        "create cast (theirs.mood as json) with function theirs.spy;"
        "create function theirs.same(int) returns int language sql immutable as 'select $1'");
    sql_run(admin, "alter table orders alter note type theirs.mood using 'fine'");
    worker("w", "a", NOW ", " NOTE);
    BACKFILLED("w", "{op: read, key: 2, new: {note: fine}}\n" DONE(1));
    EXPECT(admin, "f", "select is_called from theirs.ran");
    sql_run(one, "select rowbell.backfill('w')");
    sql_run(admin, "create index on orders (theirs.same(id))");
    step_until_detail("w", "%function theirs.same(integer) is not trusted%");
    EXPECT_ERROR(one, "55000", "select rowbell.backfill('w')");
}

START_TEST(an_open_transaction_of_one_owner_does_not_hold_another_backfill) {
    existing_orders("", 2);
    worker("held", "a", NOW);
    worker("w", "a", NOW);
    step_until("select count(*) = 2 from rowbell.jobs");
    PGconn *open = open_session(app_url);
    sql_run(admin, "update rowbell.backfills set due_at = now() - interval '1 hour' / subscription_id");
    sql_run(open, "begin; select rowbell.set_backfill_state('held', 'paused')");
    JOBS("w", "{op: read, key: 2}");
    sql_run(walker, "select rowbell.backfill_step()");
    JOBS("w", DONE(1));
}

static void add_tests(Suite *suite) {
    TCase *tests = suite_case(suite, "backfill", 120);
    tcase_add_test(tests, no_other_subscription_gets_its_rows_not_even_by_a_replay);
    add_long_test(tests, values_are_stored_only_for_the_subscription_and_only_its_columns);
    add_sampled_loop_test(tests, the_owner_needs_its_rights_at_the_start_and_at_each_step, 0, 4);
    add_long_test(tests, a_stranger_can_neither_see_nor_change_it);
    add_long_test(tests, an_operator_cannot_list_keys_with_the_rights_of_an_owner);
    add_long_loop_test(tests, a_private_table_or_one_without_a_scope_is_not_sent, 0, 2);
    add_long_test(tests, a_table_that_becomes_private_is_no_longer_sent);
    add_long_test(tests, a_change_of_scope_sends_no_row_of_the_former_one);
    add_long_test(tests, no_code_of_an_untrusted_role_runs);
    add_long_test(tests, an_open_transaction_of_one_owner_does_not_hold_another_backfill);
}

int main(void) {
    return suite_main("hostile_backfill", add_tests);
}
