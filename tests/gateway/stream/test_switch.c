// The stream's switch: it is off until a gateway needs it, and no client misses a change because of that (G5).
#include "tests/gateway/stream/world.h"
#include "tests/support/tcp_proxy.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char state[] = "select stream from rowbell.status";
static const char stored[] = "select (select count(*) from rowbell.job_states) + (select count(*) from rowbell.routes)"
                             " + (select count(*) from rowbell.stream_log)";
static const char all_fanned_out[] = "select events_pending = 0 from rowbell.status";

// Runs a program, which must end with this status and say this.
static void expect_run(const char *program, const char *const *arguments, int status, const char *says) {
    const char *out, *err;
    ck_assert_msg(program_run(program, arguments, &out, &err) == status, "%s%s", out, err);
    ck_assert_msg(strstr(status == 0 ? out : err, says), "no '%s' in: %s%s", says, out, err);
}

static void turn_off(PGconn *conn) {
    sql_wait(conn, SOON_MS, "select count(*) = 0 from rowbell.stream_gateways()");
    expect_run("rowbell", WITH("stream", "off", "--database-url", fixture_login("rowbell_operator")), 0,
               "the stream is off");
}

static PGconn *database_without_stream(void) {
    PGconn *conn = world_database();
    turn_off(conn);
    return conn;
}

// Returns a transaction that has done a relay's work for a new post, and stays open.
static PGconn *open_pass(const char *key) {
    PGconn *pass = fixture_connect();
    sql_run(pass, "begin");
    post(pass, key);
    sql_run(pass, "select rowbell.make_jobs(current_database())");
    return pass;
}

static void expect_served(PGconn *conn, const struct gateway *gateway) {
    struct watcher watcher = {0};
    watcher_open(&watcher, gateway, "/events");
    watcher_wait_open(&watcher);
    post(conn, "served");
    watcher_wait_key(&watcher, "served");
    ck_assert_int_eq(watcher_resets(&watcher), 0);
    watcher_free(&watcher);
}

START_TEST(switch_is_off_in_a_new_installation_until_a_gateway_starts) {
    world_reset();
    fixture_empty_database();
    expect_run("rowbell", WITH("migrate"), 0, "");
    PGconn *conn = fixture_connect();
    world_publish_posts(conn);
    world_relay_and_dispatcher(nullptr);
    post(conn, "unseen");
    sql_wait(conn, SOON_MS, all_fanned_out);
    sql_wait(conn, SOON_MS, "select count(*) = 2 from rowbell.processes");
    ck_assert_str_eq(sql_text(conn, state), "off");
    ck_assert_int_eq(sql_int(conn, stored), 0);
    ck_assert_int_gt(sql_int(conn, "select stream_position from rowbell.status"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.doctor() where subject ~ 'stream'"), 0);
    expect_run("rowbell", WITH("event", "show", sql_text(conn, "select max(seq) from rowbell.events")), 0,
               "the stream is off");

    struct gateway gateway = gateway_start(WITH("--database-url", fixture_login("rowbell_gateway")));
    ck_assert_str_eq(sql_text(conn, state), "on");
    expect_served(conn, &gateway);
    ck_assert_ptr_null(strstr(gateway.daemon->log, "permission denied"));
    expect_run("rowbell", WITH("stream", "off"), 1, "a gateway uses the stream");
}
END_TEST

START_TEST(switch_admits_clients_only_after_earlier_passes) { // G5, G8
    PGconn *conn = database_without_stream(), *earlier = open_pass("earlier"), *writer = fixture_connect();
    sql_run(writer, "begin; insert into posts values ('slow')");
    world_relay_and_dispatcher(nullptr);
    struct daemon *gateway = daemon_start("rowbell-gateway", WITH("--listen", "127.0.0.1:0", "--auth", "none"));
    daemon_wait_log(gateway, "an open transaction is making jobs", SOON_MS);
    sql_wait(conn, SOON_MS, "select earlier_passes is not null from rowbell.streams");
    post(conn, "meanwhile");
    sql_wait(conn, SOON_MS, all_fanned_out);
    ck_assert_str_eq(sql_text(conn, state), "starting");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log"), 0);
    ck_assert_ptr_null(strstr(gateway->log, "stream_ready"));

    // Neither a later pass nor an open write delays the start, and the stream gets both.
    PGconn *later = open_pass("later");
    sql_run(earlier, "commit");
    daemon_wait_log(gateway, "stream_ready", SOON_MS);
    sql_run(later, "commit");
    sql_run(writer, "commit");
    sql_wait(conn, SOON_MS,
             "select string_agg(key, ' ' order by key) = 'later meanwhile slow' from rowbell.stream_log");
}
END_TEST

START_TEST(switch_resets_a_position_from_before_it_was_off) { // G5. _i: the gateway was stopped, or only cut off
    PGconn *conn = world_database();
    const char *url;
    struct tcp_proxy *proxy = world_proxy(conn, &url);
    world_relay_and_dispatcher(fixture_redis());
    const char *const *flags = WITH("--database-url", url, "--redis-url", fixture_redis());
    struct gateway gateway = gateway_start(flags);
    struct watcher watcher = {0};
    watcher_open(&watcher, &gateway, "/events");
    watcher_wait_open(&watcher);
    post(conn, "before");
    watcher_wait_key(&watcher, "before");
    if (_i == 0) {
        watcher_leave(&watcher);
        gateway_kill(&gateway);
    }
    tcp_proxy_refuse(proxy);
    turn_off(conn);
    post(conn, "unseen");
    sql_wait(conn, SOON_MS, all_fanned_out);
    char reached[100];
    snprintf(reached, sizeof reached, "select rowbell.stream_reached(%" PRId64 ")", watcher.last_id);
    ck_assert_str_eq(sql_text(conn, reached), "t");

    tcp_proxy_pass(proxy);
    if (_i == 0) {
        gateway = gateway_start(flags);
        watcher_open(&watcher, &gateway, "/events");
    }
    watcher_wait_reset(&watcher, "history_expired");
    post(conn, "after");
    watcher_wait_key(&watcher, "after");
    ck_assert_str_eq(watcher_story(&watcher), "before !history_expired after");
    watcher_free(&watcher);
    tcp_proxy_stop(proxy);
}
END_TEST

// This gateway has no heartbeat, no name of ours and no request for NOTIFY.
START_TEST(switch_notices_a_gateway_with_a_read_only_login) {
    PGconn *conn = database_without_stream();
    const char *login = fixture_login("rowbell_gateway");
    char url[400];
    snprintf(url, sizeof url, "%s%capplication_name=pages&options=-cdefault_transaction_read_only%%3Don", login,
             strchr(login, '?') ? '&' : '?');
    world_relay_and_dispatcher(fixture_redis());
    struct gateway gateway = gateway_start(WITH("--database-url", url, "--redis-url", fixture_redis()));
    expect_served(conn, &gateway);
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_stream(false)"), "55006");
}
END_TEST

START_TEST(switch_off_leaves_no_job_and_no_writer_waits) { // G8
    PGconn *conn = world_database(), *writer = fixture_connect();
    sql_run(open_pass("held"), "commit");
    sql_run(conn, "select rowbell.set_subscription_state('stream', 'paused')");
    PGconn *pass = open_pass("late");
    ck_assert_str_eq(sql_error(conn, "set local lock_timeout = '10ms'; select rowbell.set_stream(false)"), "55P03");
    sql_run(pass, "commit");

    sql_run(writer, "begin; insert into posts values ('open')");
    sql_run(conn, "begin; select rowbell.set_stream(false)");
    sql_run(writer, "commit");
    sql_run(fixture_connect(), "set statement_timeout = '1min'; update posts set tenant = 'a'; truncate posts;"
                               "select rowbell.receipt()");
    sql_run(conn, "commit");
    sql_run(conn, "create table notes (id int primary key); select rowbell.publish('notes')");
    expect_run("rowbell-relay", WITH("--once"), 0, "");
    expect_run("rowbell-dispatcher", WITH("--once"), 0, "");
    ck_assert_int_eq(sql_int(conn, stored), 0);
}
END_TEST

START_TEST(switch_on_by_sql_is_completed_by_a_dispatcher) {
    PGconn *conn = database_without_stream();
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_stream(null)"), "22023");
    ck_assert_str_eq(sql_error(conn, "set transaction isolation level serializable; select rowbell.set_stream(true)"),
                     "25000");
    ck_assert_str_eq(sql_text(conn, "select rowbell.set_stream(true); select rowbell.set_stream(true)"), "starting");
    post(conn, "first");
    expect_run("rowbell-relay", WITH("--once"), 0, "");
    expect_run("rowbell-dispatcher", WITH("--once", "--database-url", fixture_login("rowbell_dispatcher")), 0, "");
    expect_run("rowbell", WITH("stream", "on", "--json"), 0, "\"on\"");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log where key = 'first' and prev > 0"), 1);
}
END_TEST

START_TEST(switch_misses_no_table_that_is_published_meanwhile) { // G5
    PGconn *conn = database_without_stream(), *deploy = fixture_connect(), *stale = fixture_connect();
    sql_run(conn, "create table notes (id int primary key); create table tags (id int primary key)");
    sql_run(deploy, "begin; select rowbell.publish('notes')");
    ck_assert_str_eq(sql_text(conn, "select rowbell.stream_start()"), "off");
    sql_run(deploy, "commit");

    sql_run(stale, "begin isolation level repeatable read; select 1");
    expect_run("rowbell", WITH("stream", "on"), 0, "the stream is on");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.routes"), 6);
    ck_assert_str_eq(sql_error(stale, "select rowbell.publish('tags')"), "40001");
}
END_TEST

void switch_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "switch", 120);
    tcase_add_test(tcase, switch_is_off_in_a_new_installation_until_a_gateway_starts);
    add_long_test(tcase, switch_admits_clients_only_after_earlier_passes);
    add_long_loop_test(tcase, switch_resets_a_position_from_before_it_was_off, 0, 2);
    add_long_test(tcase, switch_notices_a_gateway_with_a_read_only_login);
    add_long_test(tcase, switch_off_leaves_no_job_and_no_writer_waits);
    add_long_test(tcase, switch_on_by_sql_is_completed_by_a_dispatcher);
    add_long_test(tcase, switch_misses_no_table_that_is_published_meanwhile);
}
