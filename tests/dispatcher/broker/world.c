#include "tests/dispatcher/broker/world.h"
#include "tests/support/prepared.h"
#include "tests/support/support.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

PGconn *conn;
const char *out, *err;

int run(const char *const *arguments) {
    return program_run("rowbell", arguments, &out, &err);
}

void expect_status(int status, int expected) {
    ck_assert_msg(status == expected, "status %d, not %d: %.1500s%.1500s", status, expected, out, err);
}

void expect_text(const char *text, const char *part) {
    ck_assert_msg(strstr(text, part), "no `%s` in: %.3000s", part, text);
}

void expect_sql(const char *sql, const char *expected) {
    const char *text = sql_text(conn, sql);
    ck_assert_msg(strcmp(text, expected) == 0, "%s\ngives    %.1500s\nexpected %s", sql, text, expected);
}

const char *in_folder(const char *name) {
    char path[200];
    snprintf(path, sizeof path, "%s/%s", server.folder, name);
    return support_keep_text(path);
}

const char *file_with(const char *name, const char *text) {
    FILE *file = fopen(in_folder(name), "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
    return in_folder(name);
}

struct daemon *start_dispatcher(void) {
    struct daemon *dispatcher =
        daemon_start("rowbell-dispatcher", WITH(LOOPBACK, "--database-url", fixture_login("rowbell_dispatcher")));
    daemon_wait_log(dispatcher, "dispatcher_started", HANG_MS);
    return dispatcher;
}

void start_relay(void) {
    daemon_start("rowbell-relay", WITH("--database-url", fixture_login("rowbell_relay")));
}

struct daemon *start_fleet(void) {
    start_relay();
    return start_dispatcher();
}

void wait_delivered(void) {
    sql_wait(conn, 2 * HANG_MS,
             "select not exists (select from rowbell.events where fanned_out_at is null) "
             "and not exists (select from rowbell.backfills) "
             "and not exists (select from rowbell.job_states where state <> 'poisoned')");
    server_read(conn);
}

void wait_error(const char *part) {
    char sql[400];
    snprintf(sql, sizeof sql, "select count(*) from rowbell.subscription_state where strpos(last_error, $$%s$$) > 0",
             part);
    sql_wait(conn, HANG_MS, sql);
}

void expect_complete_and_ordered(void) {
    expect_sql(
        "select count(*) filter (where g.id is null) || ' lost, ' || count(*) filter (where e.seq is null) || ' foreign' "
        "  from (select * from rowbell.events where (select id from rowbell.subscriptions where name = 'bus') = any (fanout)) e "
        "  full join (select headers ->> 'id' as id from got) g on g.id = rowbell.event_id(e.occurred_at, e.seq)::text",
        "0 lost, 0 foreign");
    expect_sql(
        "select count(*) from (select version < lag(version) over (partition by key order by n) as late "
        "  from (select key, (headers ->> 'version')::bigint as version, min(n) as n from got group by 1, 2) f) o where late",
        "0");
}

static void set_up(void) {
    unsetenv("ROWBELL_SECRET_KEY");
    prepared_database("create table posts (id text primary key, title text); "
                      "select rowbell.publish('posts', webhook => true); "
                      "select rowbell.declare_type('order.paid', webhook => true)");
    conn = fixture_connect();
    server_prepare();
}

TCase *broker_case(Suite *suite, const char *name, bool is_long) {
    TCase *tcase = (is_long ? suite_long_case : suite_case)(suite, name, 120);
    tcase_add_checked_fixture(tcase, set_up, server_stop);
    return tcase;
}

static void add_tests(Suite *suite) {
    messages_tests(suite);
    copies_tests(suite);
    scopes_tests(suite);
    keys_tests(suite);
    faults_tests(suite);
    destinations_tests(suite);
    waves_tests(suite);
    drivers_tests(suite);
    redis_tests(suite);
    access_tests(suite);
    settings_tests(suite);
    sqs_rules_tests(suite);
}

int main(void) {
    if (getenv("ROWBELL_TEST_ONLY_SQS")) {
        return suite_main("sqs", sqs_tests);
    }
    return getenv("ROWBELL_TEST_ONLY_RABBITMQ") ? suite_main("rabbitmq", rabbitmq_tests)
                                                : suite_main("broker", add_tests);
}
