// The life cycle of endpoints, and which workers hear of it (docs/delivery/endpoints.md).
#include "tests/schema/workers/world.h"

// Adds a webhook that has one event to deliver.
static void add_endpoint(PGconn *owner, const char *name, const char *type, const char *scope) {
    sql_run(owner, text("select rowbell.add_webhook('%s', 'https://127.0.0.1/', '{%s}', %s, all_scopes => %s is null)",
                        name, type, scope, scope));
    sql_run(admin, text("select rowbell.queue_direct(s, rowbell.direct_events(s, '%s', '{null}', array[jsonb '{}'])) "
                        "from rowbell.subscriptions s where name = '%s'",
                        type, name));
}

// Every webhook has failed from `first` ago to `last` ago.
static void fail_between(const char *first, const char *last) {
    sql_run(admin, text("update rowbell.subscription_state set failing_since = now() - interval '%s', "
                        "last_failure_at = now() - interval '%s', last_class = 'http_5xx', last_error = 'a secret'",
                        first, last));
}

static void succeed(void) {
    sql_run(admin, "update rowbell.subscription_state set failing_since = null, last_success_at = now()");
}

// Takes a worker's jobs, and returns the value of an expression for each.
static const char *heard(PGconn *owner, const char *worker, const char *expression) {
    return sql_text(owner, text("select coalesce(string_agg(said, ', ' order by said), '') from (select (%s)::text as "
                                "said, rowbell.worker_complete(array[token]) from rowbell.worker_fetch('%s', 100)) j",
                                expression, worker));
}

static const char *announced(void) {
    sql_run(admin, "select rowbell.announce_outages(), rowbell.disable_failing(5 * 86400000)");
    return heard(one, "all", "concat_ws(' ', split_part(type, '.', 3), data ->> 'subscription', data ->> 'class')");
}

static void set_up_watcher(void) {
    set_up("{}");
    sql_run(one, "select rowbell.declare_type('paid', webhook => true);"
                 "select rowbell.add_worker('all', '{rowbell.subscription.*}', all_scopes => true)");
}

START_TEST(life_cycle_announces_each_outage_once) {
    set_up_watcher();
    add_endpoint(one, "erp", "paid", "'acme'");
    add_endpoint(admin, "pager", "rowbell.backlog", "null");
    fail_between("5 min", "0");
    ck_assert_str_eq(announced(), "");
    succeed();
    ck_assert_str_eq(announced(), ""); // no recovery without a failing

    fail_between("6 days", "6 days"); // one failure, and then six quiet days
    ck_assert_str_eq(announced(), "failing erp http_5xx");
    EXPECT(admin, "0", "select count(*) from rowbell.events where subject = 'subscription/pager'");
    sql_run(admin, "select rowbell.remove_subscription('pager');"
                   "update rowbell.outages set announced_at = now() - interval '1 day'");
    ck_assert_str_eq(announced(), "");
    fail_between("6 days", "2 days");
    sql_run(admin, "update rowbell.subscription_state set last_success_at = now() - interval '7 days'");
    ck_assert_str_eq(announced(), "");
    fail_between("6 days", "0");
    ck_assert_str_eq(announced(), "disabled erp http_5xx");
    sql_run(one, "select rowbell.set_subscription_state('erp', 'active')");
    ck_assert_str_eq(announced(), "");
    succeed();
    ck_assert_str_eq(announced(), "recovered erp http_5xx");
    ck_assert_str_eq(announced(), "");

    sql_run(admin, "update rowbell.subscription_state set resumed_at = now() - interval '1 hour'");
    fail_between("20 min", "0");
    ck_assert_str_eq(announced(), "failing erp http_5xx");
    succeed();
    ck_assert_str_eq(announced(), "recovered erp http_5xx");
    fail_between("20 min", "0");
    ck_assert_str_eq(announced(), ""); // it flaps
    sql_run(admin, "update rowbell.outages set announced_at = now() - interval '61 min'");
    ck_assert_str_eq(announced(), "failing erp http_5xx");
}
END_TEST

START_TEST(life_cycle_is_told_only_to_the_owner) {
    set_up_watcher();
    PGconn *other = open_session(fixture_login("rowbell_app"));
    add_endpoint(one, "erp", "paid", "'acme'");
    add_endpoint(one, "crm", "paid", "'globex'");
    sql_run(one, "select rowbell.set_subscription_customer('erp', 'Acme Ltd');"
                 "select rowbell.add_worker('acme', '{rowbell.subscription.disabled}', 'acme');"
                 "select rowbell.add_worker('picky', '{rowbell.subscription.disabled}', all_scopes => true,"
                 "  options => '{\"condition\": \"$.customer == null || exists($.error)\"}');"
                 "select rowbell.add_webhook('nosy', 'https://127.0.0.1/', '{paid}', 'acme')");
    // An earlier release stored such an endpoint.
    sql_run(admin, "update rowbell.subscriptions set types = '{rowbell.subscription.*}' where name = 'nosy'");
    sql_run(other, "select rowbell.add_worker('their-acme', '{rowbell.subscription.*}', 'acme');"
                   "select rowbell.add_worker('their-all', '{rowbell.subscription.*}', all_scopes => true)");
    sql_run(admin, "select rowbell.add_worker('host', '{rowbell.subscription.disabled}')");
    fail_between("6 days", "0");
    sql_run(admin, "delete from rowbell.subscription_state h using rowbell.subscriptions s "
                   "where s.id = h.subscription_id and s.name = 'nosy'");
    EXPECT(admin, "2", "select rowbell.disable_failing(1000)");
    fan_out();
    sql_run(admin, "select rowbell.replay(name, '-infinity') from rowbell.subscriptions where kind <> 'sse'");

    static const char told[] = "concat_ws('/', scope, data ->> 'customer', data ->> 'scope', data ->> 'error')";
    ck_assert_str_eq(heard(one, "all", told), "acme/Acme Ltd/acme, globex/globex");
    ck_assert_str_eq(heard(one, "acme", told), "acme/Acme Ltd/acme");
    ck_assert_str_eq(heard(one, "picky", told), "globex/globex");
    ck_assert_str_eq(heard(admin, "host", told), "Acme Ltd/acme/a secret, globex/a secret");
    EXPECT(admin, "crm erp",
           "select string_agg(name, ' ' order by name) from rowbell.job_states j "
           "join rowbell.subscriptions s on s.id = j.subscription_id");
    EXPECT(one, "rowbell.subscription.disabled", "select string_agg(type, ' ') from rowbell.list_types('picky')");

    // Such a worker opens no way to the events of all tenants.
    EXPECT_ERROR(other, "42501", "select rowbell.set_worker('their-all', '{\"types\": [\"paid\"]}')");
    EXPECT_ERROR(other, "42501", "select rowbell.add_worker('x', '{rowbell.*}', all_scopes => true)");
    EXPECT_ERROR(
        other, "42501",
        "select rowbell.add_webhook('x', 'https://127.0.0.1/', '{rowbell.subscription.*}', all_scopes => true)");
    EXPECT_ERROR(other, "22023", "select rowbell.add_worker('x', '{rowbell.subscription.*}')");
    sql_run(other, "select rowbell.set_worker('their-all', '{\"types\": [\"rowbell.subscription.failing\"]}')");
    EXPECT(admin, "t", "select own_alerts from rowbell.subscriptions where name = 'their-all'");
}
END_TEST

void life_cycle_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "life_cycle", 600);
    add_long_test(tcase, life_cycle_announces_each_outage_once);
    add_long_test(tcase, life_cycle_is_told_only_to_the_owner);
}
