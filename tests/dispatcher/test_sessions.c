// Processes open a session only for work that exists. `--check` and docs/setup/connections.md know the numbers.
#include "tests/dispatcher/world.h"
#include "tests/support/gateway.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *out, *err;

// Returns a text that lasts as long as the test.
[[gnu::format(printf, 1, 2)]]
static const char *text(const char *format, ...) {
    static char texts[200][400];
    static size_t used;
    ck_assert_uint_lt(used, sizeof texts / sizeof *texts);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(texts[used], sizeof *texts, format, arguments);
    va_end(arguments);
    return texts[used++];
}

static void expect_in(const char *whole, const char *part) {
    ck_assert_msg(strstr(whole, part), "`%s` is not in: %s", part, whole);
}

static void wait_sessions(PGconn *conn, const char *name_like, int count) {
    sql_wait(conn, 3 * HANG_MS,
             text("select count(*) = %d from pg_stat_activity where datname = current_database() "
                  "and application_name like '%s'",
                  count, name_like));
}

// ---- the numbers

struct numbers {
    int direct, other; // connections to DIRECT_DATABASE_URL and to DATABASE_URL
};

static const char *database_url;
static bool has_pooler;

// Sums up the rows of the manual's table that begin with these words.
static struct numbers manual(const char *const *rows) {
    struct numbers sum = {0};
    for (; *rows; rows++) {
        FILE *file = fopen(SOURCE_ROOT "/docs/setup/connections.md", "r");
        char line[500];
        int alone, direct, other, found = 0;
        while (fgets(line, sizeof line, file)) {
            if (strncmp(line, "| ", 2) == 0 && strncmp(line + 2, *rows, strlen(*rows)) == 0 &&
                sscanf(line, "|%*[^|]| %d | %d | %d |", &alone, &direct, &other) == 3) {
                sum.direct += has_pooler ? direct : 0;
                sum.other += has_pooler ? other : alone;
                found++;
            }
        }
        fclose(file);
        ck_assert_msg(found == 1, "%d rows begin with %s", found, *rows);
    }
    return sum;
}

// A process takes its first URL for a pooler if it has a second. The names tell their sessions apart.
static const char *url_of(const char *program, const char *way) {
    return text("%s?application_name=%s.%s", database_url, program, way);
}

#define ADDRESSES(program)                                                                                             \
    "--database-url", url_of(program, "other"), has_pooler ? "--direct-database-url" : nullptr,                        \
        url_of(program, "direct")

static void wait_numbers(PGconn *conn, const char *program, struct numbers numbers) {
    wait_sessions(conn, text("%s.direct", program), numbers.direct);
    wait_sessions(conn, text("%s.other", program), numbers.other);
}

static void expect_check(const char *binary, const char *flag, struct numbers numbers) {
    ck_assert_int_eq(program_run(binary, WITH("--check", flag, ADDRESSES("check")), &out, &err), 0);
    expect_in(out, has_pooler ? text("needs up to %d connections, %d of them direct\n", numbers.direct + numbers.other,
                                     numbers.direct)
                              : text("needs up to %d connections\n", numbers.other));
}

// Returns when it has served a replay and a receipt.
static void start_busy_gateway(PGconn *conn) {
    struct gateway gateway = gateway_start(WITH("--ring", "2", ADDRESSES("gateway")));
    int64_t oldest = sql_int(conn, "select min(position) from rowbell.stream_log");
    sse_wait(sse_open(gateway.port, "/events", text("Last-Event-ID: %" PRId64 "\r\n", oldest)), "\"key\":\"1\"",
             HANG_MS);
    const char *id = sql_text(conn, "select rowbell.event_id(occurred_at, seq) from rowbell.events where key = '1'");
    ck_assert_int_eq(http_get(text("http://127.0.0.1:%d/receipts/%s?wait=30s", gateway.port, id), &out), 200);
}

static void start_fleet(PGconn *conn, struct receiver *receiver) {
    daemon_wait_log(daemon_start("rowbell-relay", WITH(ADDRESSES("relay"))), "listen_working", HANG_MS);
    start(WITH("--allow-egress", "127.0.0.1", ADDRESSES("dispatcher")));
    receiver_wait(receiver, 5, HANG_MS);
    sql_wait(conn, HANG_MS, "select count(*) = 5 from rowbell.stream_log where event_seq > 0");
    start_busy_gateway(conn);
}

START_TEST(the_check_and_the_manual_have_the_number_of_sessions) {
    database_url = fixture_database();
    has_pooler = _i;
    PGconn *conn = fixture_connect();
    prepare(conn);
    struct receiver *receiver = receiver_start();
    webhook(conn, "w", receiver, "");
    sql_run(conn, "insert into posts select generate_series(1, 5)");
    start_fleet(conn, receiver);
    static const char *const flag = "--log-level=warn";
    struct numbers relay = manual(WITH("relay")), gateway = manual(WITH("gateway")),
                   dispatcher = manual(WITH("dispatcher", "+ housekeeping", "+ webhooks"));
    wait_numbers(conn, "relay", relay);
    wait_numbers(conn, "gateway", gateway);
    wait_numbers(conn, "dispatcher", dispatcher);
    wait_numbers(conn, "%", manual(WITH("**one")));
    expect_check("rowbell-relay", flag, relay);
    expect_check("rowbell-gateway", "--auth=none", gateway);
    expect_check("rowbell-dispatcher", flag, dispatcher);
    expect_check("rowbell-dispatcher", "--lanes=index", manual(WITH("dispatcher", "+ housekeeping")));
    expect_check("rowbell-portal", "--allow-privileged-login", manual(WITH("portal")));

    start_fleet(conn, receiver);
    wait_shards(conn, "32 32", HANG_MS);
    wait_numbers(conn, "%", manual(WITH("**two")));

    sql_run(conn, "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}');"
                  "select rowbell.add_broker('b', 'redis://127.0.0.1:1', '{thing.happened}')");
    const char *const *all = WITH("dispatcher", "+ housekeeping", "+ webhooks", "+ brokers", "+ indexes");
    expect_check("rowbell-dispatcher", flag, manual(all));
}
END_TEST

// ---- work that comes and goes

static bool is_ready(void *daemon) {
    char url[100];
    snprintf(url, sizeof url, "http://127.0.0.1:%d/readyz", daemon_log_port(daemon, "admin"));
    return http_get(url, &out) == 200;
}

START_TEST(a_lane_has_sessions_only_while_its_kind_has_subscriptions) {
    PGconn *conn = fresh();
    struct daemon *daemon = start(WITH("--lanes", "index"));
    const char *metrics = text("http://127.0.0.1:%d/metrics", daemon_log_port(daemon, "admin"));
    daemon_start("rowbell-relay", nullptr);
    sql_wait(conn, HANG_MS, "select count(*) from rowbell.processes where program = 'rowbell-dispatcher'");
    for (int round = 1; round <= 2; round++) {
        wait_sessions(conn, "rowbell-dispatcher%", manual(WITH("dispatcher", "+ housekeeping")).other);
        wait_for(is_ready, daemon, HANG_MS, "/readyz answers 200");
        ck_assert_int_eq(http_get(metrics, &out), 200);
        ck_assert_msg(!strstr(out, "rowbell_shards_owned{"), "%s", out);
        sql_run(conn, "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}')");
        sql_run(conn, text("insert into posts values (%d)", round));
        sql_wait(conn, HANG_MS, text("select count(*) from rowbell.search where key = '%d'", round));
        wait_sessions(conn, "rowbell-dispatcher%", manual(WITH("dispatcher", "+ housekeeping", "+ indexes")).other);
        sql_run(conn, "select rowbell.remove_subscription('i')");
    }
    stop(daemon);
    expect_in(daemon->log, "event=lane_resting");
}
END_TEST

// Lanes promote retries, and neither workers nor the stream have one that does.
START_TEST(jobs_return_without_a_subscription_of_any_sink) {
    PGconn *conn = fresh();
    queue(conn, (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'stream'"), 1);
    sql_run(conn, "select rowbell.job_fail(j, 'rejected', null) from rowbell.jobs j;"
                  "select rowbell.set_subscription_state('stream', 'paused'); select rowbell.requeue_jobs('stream');"
                  "select rowbell.set_subscription_state('stream', 'active')");
    ck_assert_int_eq(program_run("rowbell-dispatcher", WITH("--once"), &out, &err), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log where event_seq > 0"), 1);

    queue(conn, (int)sql_int(conn, "select rowbell.add_worker('mail', '{posts.*}')"), 1);
    sql_run(conn, "select rowbell.job_fail(j, 'failed', now()) from rowbell.jobs j");
    ck_assert_int_eq(program_run("rowbell-dispatcher", WITH("--once"), &out, &err), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 1);
}
END_TEST

// ---- limits

static const char *alter_limit(const char *url) {
    const char *login = url + strlen("postgres://");
    return text("alter role %.*s connection limit", (int)strcspn(login, ":"), login);
}

static bool says_too_many(void *daemon) {
    return !is_ready(daemon) && strstr(out, "database: too many connections");
}

static int check_as(PGconn *conn, const char *url, int sessions) {
    wait_sessions(conn, "rowbell-%", sessions); // that of an earlier check has ended
    return program_run("rowbell-dispatcher", WITH("--check", "--database-url", url), &out, &err);
}

START_TEST(too_few_connections_fail_the_check_and_are_waited_for) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    const char *url = fixture_login("rowbell_dispatcher"), *alter = alter_limit(url);
    sql_run(conn, text("%s 1", alter));
    ck_assert_int_eq(check_as(conn, url, 0), 3);
    expect_in(err, text("`%s 2`", alter));
    sql_run(conn, text("%s 2", alter));
    ck_assert_int_eq(check_as(conn, url, 0), 0);

    wait_sessions(conn, "rowbell-%", 0);
    struct daemon *daemon = start(WITH("--allow-egress", "127.0.0.1", "--database-url", url));
    daemon_wait_log(daemon, "event=housekeeping ", HANG_MS);
    queue(conn, webhook(conn, "w", receiver, ""), 1);
    receiver_wait(receiver, 1, HANG_MS); // the housekeeper has made room
    daemon_wait_log(
        daemon, "too_many_connections process=rowbell-dispatcher application=rowbell-dispatcher-housekeeper", HANG_MS);
    wait_for(says_too_many, daemon, HANG_MS, "/readyz gives the reason");

    sql_run(conn, text("%s 4", alter));
    wait_for(is_ready, daemon, HANG_MS, "/readyz answers 200");
    ck_assert_int_eq(check_as(conn, url, 3), 0); // as in a rolling deploy
    expect_in(out, "it can replace a running process");

    // The test's own sessions and the check fit. The dispatcher's three do not.
    stop(daemon);
    sql_run(conn, text("alter database %s connection limit 4", PQdb(conn)));
    ck_assert_int_eq(check_as(conn, url, 0), 3);
    expect_in(err, text("`alter database %s connection limit 5`", PQdb(conn)));
}
END_TEST

// The relay connects to listen first, and so usually gets the only slot for that.
START_TEST(a_relay_with_one_connection_polls) {
    PGconn *conn = fresh();
    const char *url = fixture_login("rowbell_relay");
    sql_run(conn, text("%s 1; insert into posts values (1)", alter_limit(url)));
    struct daemon *relay = daemon_start("rowbell-relay", WITH("--database-url", url));
    sql_wait(conn, HANG_MS, "select count(*) = count(fanned_out_at) from rowbell.events");
    daemon_wait_log(relay, "too_many_connections process=rowbell-relay application=rowbell-relay-listen", HANG_MS);
    daemon_wait_log(relay, "relay_started", HANG_MS);
    ck_assert_int_eq(http_get(text("http://127.0.0.1:%d/metrics", daemon_log_port(relay, "admin")), &out), 200);
    expect_in(out, "\nrowbell_working 0\n");
}
END_TEST

void sessions_tests(Suite *suite) {
    TCase *tcase = suite_long_case(suite, "sessions", 300);
    tcase_add_loop_test(tcase, the_check_and_the_manual_have_the_number_of_sessions, 0, 2);
    tcase_add_test(tcase, a_lane_has_sessions_only_while_its_kind_has_subscriptions);
    tcase_add_test(tcase, jobs_return_without_a_subscription_of_any_sink);
    tcase_add_test(tcase, a_relay_with_one_connection_polls);
    tcase_add_test(tcase, too_few_connections_fail_the_check_and_are_waited_for);
}
