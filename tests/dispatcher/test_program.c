// Flags, privileges and exit statuses of the dispatcher program.
#include "tests/dispatcher/world.h"
#include <stdio.h>
#include <string.h>

START_TEST(once_drains_and_exits) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    queue(conn, webhook(conn, "w", receiver, ""), 40);
    queue(conn, (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'stream'"), 600);
    sql_run(conn,
            "insert into rowbell.jobs_waiting select subscription_id, event_seq, 'waiting', now() + interval '1 h', 1 "
            "from rowbell.jobs where subscription_id = (select id from rowbell.subscriptions where name = 'w') "
            "limit 1; delete from rowbell.jobs j using rowbell.jobs_waiting w where j.event_seq = w.event_seq and "
            "j.subscription_id = w.subscription_id; update rowbell.jobs_waiting set run_at = now()");
    const char *out, *err;
    const char *const arguments[] = {"--once", "--allow-egress", "127.0.0.1", nullptr};
    ck_assert_int_eq(program_run("rowbell-dispatcher", arguments, &out, &err), 0);
    ck_assert_int_eq(sql_int(conn, "select (select count(*) from rowbell.jobs) + count(*) from rowbell.jobs_waiting"),
                     0);
    ck_assert_int_eq(receiver_count(receiver), 40);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log where event_seq > 0"), 600);
}
END_TEST

START_TEST(discard_takes_the_whole_path) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    queue(conn, webhook(conn, "w", receiver, ""), 5000);
    const char *out, *err;
    const char *const arguments[] = {"--once", "--sink", "discard", "--allow-discard", nullptr};
    ck_assert_int_eq(program_run("rowbell-dispatcher", arguments, &out, &err), 0);
    ck_assert_int_eq(attempts(conn, "delivered"), 5000);
    ck_assert_int_eq(receiver_count(receiver), 0);
    ck_assert_int_eq(program_run("rowbell-dispatcher", (const char *const[]){"--help", nullptr}, &out, &err), 0);
    ck_assert_msg(strstr(out, "--once") && !strstr(out, "discard"), "%s", out);
}
END_TEST

static bool is_ready(void *url) {
    const char *body;
    return http_get(url, &body) == 200;
}

START_TEST(least_privilege_is_enough) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 410, nullptr, 0);
    queue(conn, webhook(conn, "w", receiver, ""), 3);
    queue(conn, (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'stream'"), 3);
    sql_run(conn, "update rowbell.streams set timeline = '00000000'");
    const char *url = fixture_login("rowbell_dispatcher");
    struct daemon *daemon = start((const char *const[]){"--allow-egress", "127.0.0.1", "--database-url", url,
                                                        "--admin-listen", "127.0.0.1:0", nullptr});
    sql_wait(conn, WAIT_MS, "select count(*) = 3 from rowbell.stream_log where event_seq > 0");
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.subscriptions where state = 'disabled'");
    sql_wait(conn, WAIT_MS, "select count(*) = 3 from rowbell.attempts");
    char target[64];
    const char *body;
    int port = daemon_log_port(daemon, "admin");
    snprintf(target, sizeof target, "http://127.0.0.1:%d/readyz", port);
    wait_for(is_ready, target, WAIT_MS, "/readyz answers 200");
    snprintf(target, sizeof target, "http://127.0.0.1:%d/metrics", port);
    ck_assert_int_eq(http_get(target, &body), 200);
    ck_assert_ptr_nonnull(strstr(body, "rowbell_shards_owned{lane=\"webhook\"} 64"));
    ck_assert_ptr_nonnull(strstr(body, "rowbell_attempts_total{lane=\"webhook\",class=\"http_4xx\"} 3"));
    daemon_wait_log(daemon, "event=housekeeping ", WAIT_MS);
    stop(daemon);
    ck_assert_ptr_null(strstr(daemon->log, "housekeeping_failed"));
    ck_assert_ptr_null(strstr(daemon->log, "round_failed"));
}
END_TEST

START_TEST(bad_starts_say_why) {
    fresh();
    static const struct {
        const char *arguments[5];
        int status;
        const char *text;
    } cases[] = {
        {{"--lease", "24s"}, 2, "--lease"},
        {{"--sink", "discard"}, 2, "--allow-discard"},
        {{"--concurrency", "webhook=0"}, 2, "webhook=0"},
        {{"--lanes", "fax"}, 2, "fax"},
        {{"--allow-egress", "10.0.0.0/40"}, 2, "10.0.0.0/40"},
        {{"--redis-url", "http://127.0.0.1"}, 2, "--redis-url"},
        {{"--database-url", "postgres://postgres@127.0.0.1:1/x"}, 3, "127.0.0.1"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *out, *err;
        ck_assert_int_eq(program_run("rowbell-dispatcher", cases[i].arguments, &out, &err), cases[i].status);
        ck_assert_msg(strstr(err, cases[i].text), "%s is not in: %s", cases[i].text, err);
    }
    fixture_empty_database();
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-dispatcher", nullptr, &out, &err), 4);
    ck_assert_ptr_nonnull(strstr(err, "rowbell migrate"));
}
END_TEST

void program_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "program", 60);
    tcase_add_test(tcase, once_drains_and_exits);
    add_long_test(tcase, discard_takes_the_whole_path);
    tcase_add_test(tcase, least_privilege_is_enough);
    add_long_test(tcase, bad_starts_say_why);
}
