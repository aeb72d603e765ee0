// Commands that change many subscriptions, which filters select.
#include "tests/cli/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static const char states[] = "select string_agg(state, ' ' order by name) from rowbell.subscriptions where id > 1";

// Two endpoints of acme, one of globex, and a worker.
static void set_up_customers(void) {
    set_up();
    sql_run(conn, "select rowbell.publish('posts'); select rowbell.add_worker('w', '{posts.*}')");
    add_endpoint("a", "http://127.0.0.1:1/");
    add_endpoint("b", "http://127.0.0.1:1/");
    add_endpoint("g", "http://127.0.0.1:1/");
    sql_run(conn, "update rowbell.subscriptions set customer = case name when 'g' then 'globex' else 'acme' end"
                  " where kind = 'webhook'");
}

static void expect_names(const char *condition, const char *names) {
    char query[300];
    snprintf(query, sizeof query, "select string_agg(name, ' ' order by name) from rowbell.subscriptions where %s",
             condition);
    ck_assert_str_eq(sql_text(conn, query), names);
}

START_TEST(bulk_changes_only_the_selected) {
    set_up_customers();
    expect_status(RUN("subscription", "set", "--customer", "acme", "--rate", "5", "--dry-run"), 0);
    ck_assert_str_eq(out, "2 subscriptions would be changed\n");
    expect_names("settings ? 'rate'", "");
    expect_status(RUN("subscription", "set", "--customer", "acme", "--rate", "5", "--type", "posts.create"), 0);
    expect_names("settings -> 'rate' = '5' and types = '{posts.create}'", "a b");
    expect_status(RUN("subscription", "set", "--all", "--unset", "rate", "--json"), 0);
    expect_json("j = '{\"changed\": 4, \"skipped\": 1, \"failed\": [], \"dry_run\": false}'");
    expect_names("settings ? 'rate'", "");

    expect_status(RUN("subscription", "pause", "--all-customers"), 0);
    ck_assert_str_eq(out, "3 subscriptions paused\n");
    expect_status(RUN("subscription", "resume", "--search", "GLOBEX", "--rate", "7"), 0);
    ck_assert_str_eq(sql_text(conn, states), "paused paused active active");
    expect_names("settings -> 'resume_rate' = '7'", "g");
}
END_TEST

START_TEST(bulk_refuses_unclear_and_unshared_changes) {
    static const struct {
        const char *words[8], *error;
    } lines[] = {
        {{"subscription", "pause"}, "needs NAME, or a filter"},
        {{"subscription", "pause", "--dry-run"}, "select the subscriptions"},
        {{"subscription", "pause", "--customer", ""}, "--customer is empty"},
        {{"subscription", "pause", "a", "--dry-run"}, "give it as --subscription a"},
        {{"subscription", "resume", "--test"}, "select the subscriptions"},
        {{"subscription", "resume", "--all", "--ca-only"}, "add --test"},
        {{"subscription", "set", "--all"}, "nothing to set"},
        {{"subscription", "set", "--all", "--url", "https://a.example/"}, "--url cannot be changed for many"},
        {{"subscription", "set", "--all", "--scope", "acme"}, "other tenants' events"},
        {{"subscription", "set", "--all", "--unset", "scope"}, "other tenants' events"},
        {{"subscription", "set", "--all", "--header", "a: b"}, "use --add-header"},
        {{"subscription", "set", "--all", "--deadline", "5s", "--fence"}, "no kind of subscription has both --fence"},
        {{"job", "cancel", "a", "7", "--customer", "acme"}, "--customer is for many"},
    };
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        expect_status(run(lines[i].words), 2);
        expect_text(err, lines[i].error);
    }
}
END_TEST

START_TEST(bulk_goes_on_after_a_failure) {
    set_up_customers();
    struct receiver *receiver = receiver_start();
    expect_status(RUN("subscription", "set", "b", "--url", receiver_url(receiver)), 0);
    expect_status(RUN("subscription", "pause", "--subscription", "a,absent,b,w"), 1);
    expect_text(out, "absent: pause failed: there is no such subscription");
    expect_status(RUN("subscription", "resume", "--health", "paused", "--test", "--allow-egress", "127.0.0.1",
                      "--allow-customer-egress", "127.0.0.1"),
                  1);
    expect_text(out, "a of customer acme: test failed: connect: ");
    ck_assert_str_eq(sql_text(conn, states), "paused active active active");
    ck_assert_int_eq(receiver_count(receiver), 1);
    expect_status(RUN("subscription", "set", "--subscription", "g,w", "--deadline", "5s", "--json"), 1);
    expect_json("j @> '{\"changed\": 1, \"skipped\": 0, \"failed\": [{\"name\": \"w\", \"action\": \"set\"}]}'");
}
END_TEST

START_TEST(bulk_seals_a_secret_for_each_subscription) {
    set_up_customers();
    char path[] = "/tmp/rowbell-secret-XXXXXX";
    int file = mkstemp(path);
    ck_assert_int_ge(file, 0);
    ck_assert_int_gt(dprintf(file, "s3cret\n"), 0);
    close(file);
    setenv("ROWBELL_SECRET_KEY", KEY_A, 1);
    expect_status(RUN("subscription", "set", "--customer", "acme", "--oauth-token-url", "http://127.0.0.1:1/token",
                      "--oauth-client-id", "us", "--oauth-client-secret-file", path),
                  0);
    unlink(path);
    expect_names("settings ->> 'oauth_client_secret' like 'sealed:%'", "a b");
    setenv("ROWBELL_SECRET_KEY", KEY_B "," KEY_A, 1);
    expect_status(RUN("secrets", "rekey"), 0); // it fails for a secret that was sealed for another subscription
}
END_TEST

START_TEST(bulk_repairs_jobs_and_starts_backfills) {
    set_up_customers();
    sql_run(conn, "with e as (insert into rowbell.events (type_id, fanned_out_at) values (1, now()) returning seq) "
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state) "
                  "select id, seq, 'poisoned' from rowbell.subscriptions, e where id > 1");
    expect_status(RUN("job", "cancel", "--customer", "nobody"), 0);
    ck_assert_str_eq(out, "0 jobs cancelled\n");
    expect_status(RUN("job", "cancel", "--customer", "nobody", "--state", "nonsense"), 2);
    expect_status(RUN("job", "requeue", "--customer", "acme", "--since", "1d"), 0);
    ck_assert_str_eq(out, "2 jobs requeued\n");
    expect_names("id in (select subscription_id from rowbell.jobs_waiting where state = 'poisoned')", "g w");
    expect_status(RUN("backfill", "start", "--all", "--json"), 0);
    expect_json("j @> '{\"changed\": 4, \"skipped\": 1}'");
    expect_names("id in (select subscription_id from rowbell.backfills)", "a b g w");
}
END_TEST

START_TEST(bulk_changes_a_thousand_endpoints) {
    set_up_customers();
    sql_run(conn, "select rowbell.add_webhook('ep_' || n, 'https://a.example/', '{*}', 't' || n)"
                  " from generate_series(1, 1000) n");
    expect_status(RUN("subscription", "set", "--search", "ep_", "--expire-after", "5d", "--add-header", "x-a: b"), 0);
    ck_assert_str_eq(out, "1000 subscriptions changed\n");
    expect_status(RUN("subscription", "pause", "--search", "ep_"), 0);
    expect_names("not (state = 'paused' and settings ?& '{expire_after_ms,headers}')", "a b g stream w");
}
END_TEST

void bulk_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "bulk", 300);
    tcase_add_test(tcase, bulk_changes_only_the_selected);
    tcase_add_test(tcase, bulk_refuses_unclear_and_unshared_changes);
    add_long_test(tcase, bulk_goes_on_after_a_failure);
    add_long_test(tcase, bulk_seals_a_secret_for_each_subscription);
    add_long_test(tcase, bulk_repairs_jobs_and_starts_backfills);
    add_long_test(tcase, bulk_changes_a_thousand_endpoints);
}
