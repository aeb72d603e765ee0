// A stream that is behind says so: what counts as its lag, and what clients are sent.
#include "tests/gateway/stream/world.h"
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#define FOUND_BEHIND(remedy)                                                                                           \
    "select exists (select from rowbell.doctor() where problem = 'pages are behind' and remedy ^@ '" remedy "')"

static const char behind_ping[] = "event: ping\ndata: {\"behind_seconds\":";

static void age_events(PGconn *conn) {
    sql_run(conn, "update rowbell.events set occurred_at = now() - interval '1 hour'");
}

static bool lags(PGconn *conn) {
    return sql_int(conn, "select (rowbell.stream_lag(null) >= 3600)::int") == 1;
}

static int ping_count(struct sse_client *client) {
    int count = 0;
    for (const char *at = sse_bytes(client); (at = strstr(at, "event: ping")); at++) {
        count++;
    }
    return count;
}

START_TEST(clients_learn_that_the_stream_is_behind_and_has_caught_up) {
    PGconn *conn = world_database();
    post(conn, "late");
    age_events(conn);
    struct gateway gateway = gateway_start(WITH("--heartbeat", "1h"));
    char resuming[100];
    snprintf(resuming, sizeof resuming, "/events?ping=1&last_event_id=%" PRId64,
             sql_int(conn, "select max(position) from rowbell.stream_log"));
    struct sse_client *pinged = sse_open(gateway.port, "/events?ping=1", nullptr);
    struct sse_client *resumed = sse_open(gateway.port, resuming, nullptr);
    struct sse_client *plain = sse_open(gateway.port, "/events", nullptr);
    sse_wait(pinged, behind_ping, SOON_MS);
    sse_wait(resumed, behind_ping, SOON_MS);
    sse_wait(plain, behind_ping, SOON_MS);
    ck_assert(gateway_metric(&gateway, "rowbell_stream_lag_seconds") >= 3600);

    world_relay_and_dispatcher(nullptr);
    sse_wait(pinged, "event: ping\ndata: {}\n\n", SOON_MS);
    sse_wait(resumed, "event: ping\ndata: {}\n\n", SOON_MS);
    post(conn, "next");
    sse_wait(plain, "\"next\"", SOON_MS);
    ck_assert_int_eq(ping_count(plain), 1); // a plain EventSource refetches at each
}
END_TEST

START_TEST(falling_behind_is_a_ping_at_once_or_a_comment_in_each_heartbeat) {
    PGconn *conn = world_database();
    struct gateway quiet = gateway_start(WITH("--heartbeat", "1h"));
    struct gateway beating = gateway_start(WITH("--heartbeat", "200ms"));
    struct sse_client *pinged = sse_open(quiet.port, "/events?ping=1", nullptr);
    struct sse_client *plain = sse_open(beating.port, "/events", nullptr);
    sse_wait(pinged, "event: ping\ndata: {}\n", SOON_MS);
    sse_wait(plain, "event: ping\ndata: {}\n", SOON_MS);
    post(conn, "late");
    age_events(conn); // as if its transaction had been open for an hour, which does not count
    sse_wait(pinged, behind_ping, 2 * SOON_MS);
    sse_wait(plain, "\n: {\"behind_seconds\":", SOON_MS);
    ck_assert(gateway_metric(&quiet, "rowbell_stream_lag_seconds") < 3600);
    ck_assert_int_eq(ping_count(plain), 1);
}
END_TEST

START_TEST(lag_counts_only_what_is_on_its_way_to_the_stream) {
    PGconn *conn = world_database();
    sql_run(conn, "select rowbell.declare_type('mail.sent'); select rowbell.record('mail.sent', '{}')");
    age_events(conn);
    ck_assert_msg(!lags(conn), "a domain event");

    post(conn, "a");
    age_events(conn);
    ck_assert(lags(conn));
    ck_assert_str_eq(sql_text(conn, "select rowbell.stream_lag(5)"), "5");
    sql_run(conn, "update rowbell.events set retry_at = now() + interval '1 minute'");
    ck_assert_msg(!lags(conn), "an event that is set aside");

    sql_run(conn, "update rowbell.events set retry_at = null; select rowbell.make_jobs(current_database())");
    ck_assert_msg(lags(conn), "a job of the stream");
    sql_run(conn, "select rowbell.set_subscription_state('stream', 'paused')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
    ck_assert_msg(lags(conn), "a paused stream");
    sql_run(conn, "select rowbell.set_stream(false)");
    post(conn, "b");
    age_events(conn);
    ck_assert_msg(!lags(conn), "a stream that is off");
}
END_TEST

START_TEST(lag_counts_builders_with_joined_tables) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table posts (id text primary key, tenant text);"
                  "create table notes (id int primary key, post_id text references posts, body text);"
                  "create index on notes (post_id);"
                  "select rowbell.publish('posts', scope => 'tenant');"
                  "select rowbell.set_published('posts', '{\"include\": [\"id\"], \"net\": true}');"
                  "select rowbell.publish('notes'), rowbell.declare_type('post.saved');"
                  "select rowbell.set_published('notes', '{\"include\": [\"post_id\"]}');"
                  "select rowbell.set_type_source('post.saved', '{\"from\": \"posts\", \"columns\": [\"id\"]}')");
    post(conn, "a");
    daemon_start("rowbell-relay", nullptr);
    struct daemon *dispatcher = daemon_start("rowbell-dispatcher", WITH("--lanes", "sse"));
    sql_wait(conn, SOON_MS, "select exists (select from rowbell.stream_log where key = 'a')");
    daemon_signal(dispatcher, SIGKILL); // its housekeeper would remove the rows that are made up below
    daemon_wait_exit(dispatcher, SOON_MS);
    age_events(conn);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 1);
    ck_assert_msg(!lags(conn), "a builder that streams nothing");

    sql_run(conn, "select rowbell.set_type_source('post.saved',"
                  " '{\"from\": \"posts\", \"columns\": [\"id\"], \"join\": [\"notes.body\"]}')");
    ck_assert(lags(conn));
    sql_run(conn, "update rowbell.subscriptions set state = 'paused' where kind = 'builder';"
                  "select rowbell.hold_jobs(subscription_id) from rowbell.object_types");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
    ck_assert_msg(lags(conn), "a paused builder");
    gateway_start(nullptr);
    sql_wait(conn, SOON_MS, FOUND_BEHIND("rowbell subscription resume "));

    sql_run(conn, "update rowbell.jobs_waiting set state = 'waiting', run_at = now() + interval '1 hour';"
                  "update rowbell.subscriptions set state = 'active' where kind = 'builder'");
    ck_assert_msg(lags(conn), "a job that waits");
    sql_wait(conn, SOON_MS, FOUND_BEHIND("rowbell job list "));
    sql_run(conn, "insert into rowbell.trackers (subscription_id, tick_seq)"
                  " select subscription_id, event_seq from rowbell.jobs_waiting");
    ck_assert_msg(!lags(conn), "a tick");
    sql_run(conn, "update rowbell.jobs_waiting set attempts = 1");
    ck_assert_msg(lags(conn), "a tick that has failed");

    sql_run(conn, "insert into rowbell.jobs_waiting (subscription_id, event_seq, state)"
                  " select subscription_id, generate_series(-200, -1), 'cancelled' from rowbell.object_types");
    ck_assert_msg(lags(conn), "a retry behind many jobs that have ended");
    sql_run(conn, "update rowbell.jobs_waiting set state = 'cancelled'");
    ck_assert_msg(!lags(conn), "only jobs that have ended");
}
END_TEST

void lag_tests(Suite *suite) {
    TCase *lag = suite_case(suite, "lag", 180);
    tcase_add_test(lag, clients_learn_that_the_stream_is_behind_and_has_caught_up);
    add_long_test(lag, falling_behind_is_a_ping_at_once_or_a_comment_in_each_heartbeat);
    add_long_test(lag, lag_counts_only_what_is_on_its_way_to_the_stream);
    add_long_test(lag, lag_counts_builders_with_joined_tables);
}
