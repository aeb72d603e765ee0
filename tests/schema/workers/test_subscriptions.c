// Options of worker subscriptions, coalescing, and who gets which types.
#include "tests/schema/workers/world.h"
#include <string.h>

static const char *rowbell(int status, const char *const *arguments) {
    const char *out, *err;
    ck_assert_msg(program_run("rowbell", arguments, &out, &err) == status, "%.1000s%.1000s", out, err);
    return status == 0 ? out : err;
}

START_TEST(invalid_arguments_are_refused) {
    static const char *const calls[][2] = {
        {"add_worker('w', '{mail}', 't')", "42710"},
        {"add_worker('a b', '{mail}', 't')", "22023"},
        {"add_worker(null, '{mail}', 't')", "22023"},
        {"add_worker('x', null, 't')", "22023"},
        {"add_worker('x', '{mail}')", "22023"},
        {"add_worker('x', '{mail}', all_scopes => true)", "42501"},
        {"add_worker('x', '{mail}', 't', '[]')", "22023"},
        {"add_worker('x', '{mail}', 't', '{\"scope\": \"u\"}')", "22023"},
        {"add_webhook('x', 'https://a.example/', '{*}', 't', '{\"coalesce\": true}')", "22023"},
        {"set_worker('w', '{\"rate\": 0}')", "22023"},
        {"set_worker('w', '{\"ordered\": 1}')", "22023"},
        {"set_worker('w', '{\"retry\": [-1]}')", "22023"},
        {"set_worker('w', '{\"max_in_flight\": 1000000000}')", "22023"},
        {"set_worker('w', '{\"scope\": null}')", "22023"},
        {"rotate_secret('w')", "42704"},
        {"worker_fetch('x')", "42704"},
        {"worker_fetch('w', null)", "22023"},
        {"worker_fetch('w', 1001)", "22023"},
        {"worker_fetch('w', 1, '0')", "22023"},
        {"worker_extend('{}', '2 days')", "22023"},
        {"worker_fail(null, '', '8 days')", "22023"},
        {"worker_complete(null)", "22004"},
        {"worker_complete('{null}')", "55000"},
        {"worker_complete(array[gen_random_uuid()], null)", "55000"},
    };
    set_up("{}");
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        const char *sqlstate = sql_error(one, text("select rowbell.%s", calls[i][0]));
        ck_assert_msg(strcmp(sqlstate, calls[i][1]) == 0, "%s: %s", calls[i][0], sqlstate);
    }
}
END_TEST

START_TEST(the_cli_adds_and_changes_a_worker) {
    set_up("{}");
    rowbell(0, WITH("subscription", "add", "worker", "x", "--type", "mail", "--ordered", "--coalesce", "--retry",
                    "1s,2s", "--max-in-flight", "5", "--condition", "$.n > 1"));
    EXPECT(admin, "t t {\"retry\": [1000, 2000], \"max_in_flight\": 5}",
           "select concat_ws(' ', ordered, \"coalesce\", settings) from rowbell.subscriptions where name = 'x'");
    rowbell(0, WITH("subscription", "set", "x", "--unset", "coalesce,retry", "--max-in-flight", "1"));
    EXPECT(admin, "t f {\"max_in_flight\": 1}",
           "select concat_ws(' ', ordered, \"coalesce\", settings) from rowbell.subscriptions where name = 'x'");
    ck_assert(
        strstr(rowbell(2, WITH("subscription", "set", "x", "--batch-size", "1")), "no option 'batch_size' for worker"));
    ck_assert(strstr(rowbell(2, WITH("worker", "x")), "the command is missing"));
    add_events(3, "n");
    EXPECT(admin, "2", "select string_agg(subject, ' ') from rowbell.worker_fetch('x', 9)");
    rowbell(0, WITH("subscription", "remove", "x"));
}
END_TEST

START_TEST(coalescing_keeps_other_scopes_other_types_and_events_without_a_subject) {
    set_up("{}");
    sql_run(admin, "select rowbell.declare_type('other');"
                   "select rowbell.set_worker('w', '{\"coalesce\": true, \"types\": [\"*\"], \"all_scopes\": true}');"
                   "select rowbell.record(type, subject, jsonb_build_object('n', n), scope) from (values "
                   "(1, 'mail', 's', 't'), (2, 'mail', 's', 'u'), (3, 'other', 's', 't'), (4, 'mail', 's', 't'), "
                   "(5, 'mail', null, 't'), (6, 'mail', null, 't')) as e (n, type, subject, scope)");
    fan_out();
    ck_assert_str_eq(fetch(one, 9), "2 3 4 5 6");
}
END_TEST

START_TEST(only_indexes_coalesce_by_default) {
    set_up("{}");
    sql_run(
        admin,
        "create table posts (id int primary key, title text); select rowbell.publish('posts');"
        "select rowbell.add_worker('x', '{posts.*}'), rowbell.add_worker('y', '{posts.*}', null, '{\"coalesce\": true}')");
    rowbell(0, WITH("subscription", "add", "index", "i", "--target", "postgres", "--type", "posts.*"));
    rowbell(0, WITH("subscription", "add", "index", "j", "--target", "postgres", "--type", "posts.*", "--no-coalesce"));
    sql_run(admin, "insert into posts values (7, 'a'); update posts set title = 'b'");
    fan_out();
    EXPECT(
        admin, "i j j stream stream x x y",
        "select string_agg(s.name, ' ' order by s.name) from rowbell.events e join rowbell.subscriptions s on s.id = any (e.fanout) where e.key = '7'");
    EXPECT(admin, "{\"op\": \"update\", \"key\": \"7\", \"table\": \"posts\"}",
           "select data from rowbell.worker_fetch('y')");
}
END_TEST

START_TEST(an_installation_can_forbid_webhooks_by_default) {
    set_up("{}");
    sql_run(admin, "create table posts (id int primary key, tenant text)");
    ck_assert(strstr(rowbell(0, WITH("publish", "posts", "--scope", "tenant")), "any role that may subscribe"));
    EXPECT_ERROR(one, "42501", "select rowbell.set_webhook_default(false)");
    sql_run(admin, "select rowbell.set_webhook_default(false); select rowbell.publish('posts')");
    EXPECT(admin, "t", "select webhook from rowbell.published");
    rowbell(0, WITH("table", "set", "posts", "--unset", "webhook"));
    EXPECT(admin, "f", "select webhook from rowbell.published");
    ck_assert(strstr(rowbell(0, WITH("publish", "posts")), "never to webhooks"));
    EXPECT_ERROR(one, "42501", "select rowbell.add_worker('x', '{posts.*}', 't')");
    rowbell(2, WITH("publish", "posts", "--webhook", "--no-webhook"));
    rowbell(0, WITH("publish", "posts", "--webhook"));
    EXPECT(admin, "t",
           "select rowbell.publish_command(p) like '%%\"webhook\": true%%' from rowbell.published_tables() p");
    sql_run(fixture_admin(), text("alter table posts owner to %s; select rowbell.publish('posts')", PQuser(one)));
    sql_run(one, "select rowbell.add_worker('x', '{posts.*}', 't')");
}
END_TEST

void subscription_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "subscriptions", 600);
    add_long_test(tcase, invalid_arguments_are_refused);
    tcase_add_test(tcase, the_cli_adds_and_changes_a_worker);
    add_long_test(tcase, coalescing_keeps_other_scopes_other_types_and_events_without_a_subject);
    add_long_test(tcase, only_indexes_coalesce_by_default);
    add_long_test(tcase, an_installation_can_forbid_webhooks_by_default);
}
