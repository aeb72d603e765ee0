// A connection that is lost, and one that nobody answers on.
#include "common/base/clock.h"
#include "tests/common/db/world.h"
#include "tests/support/cluster.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static const struct db_statement sleep_long = {"test_sleep", "select pg_sleep(600)"};

START_TEST(terminated_backend_is_replaced) {
    PGconn *pg = open_database();
    struct probe probe = {0};
    probe_up(&probe, database_url);
    char sql[100];
    snprintf(sql, sizeof sql, "select pg_terminate_backend(%d)", db_conn_backend_pid(probe.conn));
    sql_run(pg, sql); // idle
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    ck_assert_int_eq(probe.downs, 1);
    ck_assert_int_eq(probe.down.code, ERROR_CONNECT);
    ck_assert_str_eq(probe.down.sqlstate, "57P01");
    ck_assert(!probe.first);
    ask(&probe, &sleep_long, nullptr);
    ask(&probe, &add_one, "1");
    snprintf(sql, sizeof sql,
             "select pg_terminate_backend(pid) from pg_stat_activity where pid = %d and wait_event = 'PgSleep'",
             db_conn_backend_pid(probe.conn));
    sql_wait(pg, HANG_MS, sql); // at work
    turn_until(&probe.ups, 3, HANG_MS, "on_up");
    ck_assert_int_eq(probe.answers, 2);
    ck_assert_int_eq(probe.each[0].error.code, ERROR_CONNECT);
    ck_assert_int_eq(probe.each[1].error.code, ERROR_CONNECT);
    ck_assert_str_eq(ask_text(&probe, &add_one, "1"), "2");
    probe_close(&probe);
}
END_TEST

START_TEST(server_away_for_a_while) {
    char url[300];
    struct tcp_proxy *proxy = proxy_start(url, sizeof url);
    struct probe probe = {0};
    probe_up(&probe, url);
    tcp_proxy_refuse(proxy);
    turn_until(&probe.downs, 1, HANG_MS, "on_down");
    ask(&probe, &add_one, "1"); // while it is down
    ck_assert_int_eq(probe.answers, 0);
    turn_until(&probe.answers, 1, HANG_MS, "answer");
    ck_assert_int_eq(probe.last.error.code, ERROR_CONNECT);
    tcp_proxy_silence(proxy); // listens again, does not answer
    int accepted = tcp_proxy_accepted(proxy);
    uint64_t until = clock_ms() + HANG_MS;
    while (tcp_proxy_accepted(proxy) == accepted && clock_ms() < until) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    ck_assert_int_gt(tcp_proxy_accepted(proxy), accepted);
    tcp_proxy_pass(proxy);
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    ck_assert_int_eq(probe.downs, 1); // once an outage
    ck_assert_str_eq(ask_text(&probe, &add_one, "1"), "2");
    probe_close(&probe);
    tcp_proxy_stop(proxy);
}
END_TEST

START_TEST(black_holed_connection_is_dropped_at_the_deadline) {
    char url[300];
    struct tcp_proxy *proxy = proxy_start(url, sizeof url);
    struct probe probe = {0};
    probe_up(&probe, url);
    tcp_proxy_silence(proxy);
    uv_update_time(&loop);
    uint64_t start = uv_now(&loop);
    db_query(probe.conn, &add_one, 1, (const char *const[]){"1"}, 5000, on_answer, &probe);
    db_query(probe.conn, &add_one, 1, (const char *const[]){"2"}, 200, on_answer, &probe);
    turn_until(&probe.downs, 1, HANG_MS, "on_down");
    ck_assert_uint_ge(clock_ms() - start, 200);
    ck_assert_int_eq(probe.answers, 2);
    ck_assert_int_eq(probe.each[0].error.code, ERROR_CONNECT);
    ck_assert_int_eq(probe.each[1].error.code, ERROR_TIMEOUT);
    ck_assert_int_eq(probe.down.code, ERROR_TIMEOUT);
    tcp_proxy_refuse(proxy); // the retry that hangs in the silence would otherwise wait its 10 s
    tcp_proxy_pass(proxy);
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    probe_close(&probe);
    tcp_proxy_stop(proxy);
}
END_TEST

// Stops a backend. However this test ends, a process outside of its group lets the backend go on: a stopped one holds
// up every DROP DATABASE of the server. Closing *ret_guard does it too.
static void backend_stop(pid_t backend, int *ret_guard) {
    int ends[2];
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    pid_t guard = fork();
    if (guard == 0) {
        setpgid(0, 0);
        close(ends[1]);
        char byte;
        while (read(ends[0], &byte, 1) < 0 && errno == EINTR)
            ;
        kill(backend, SIGCONT);
        _exit(0);
    }
    ck_assert_int_gt(guard, 0);
    setpgid(guard, guard);
    close(ends[0]);
    *ret_guard = ends[1];
    ck_assert_int_eq(kill(backend, SIGSTOP), 0);
}

START_TEST(stopped_backend_is_left_at_the_deadline) {
    open_database();
    struct probe probe = {0};
    probe_up(&probe, database_url);
    pid_t backend = db_conn_backend_pid(probe.conn);
    if (kill(backend, 0) != 0) {
        fixture_skip("the server is another user's");
    }
    int guard;
    backend_stop(backend, &guard);
    db_query(probe.conn, &add_one, 1, (const char *const[]){"1"}, 300, on_answer, &probe);
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    close(guard);
    ck_assert_int_eq(probe.answers, 1);
    ck_assert_int_eq(probe.last.error.code, ERROR_TIMEOUT);
    ck_assert_int_ne(db_conn_backend_pid(probe.conn), backend);
    probe_close(&probe);
}
END_TEST

// The URL, for a session that TCP does not give up. A view until the next call.
static const char *without_tcp_limits(const char *url) {
    static char longer[400];
    snprintf(longer, sizeof longer, "%s%ckeepalives=0", url, strchr(url, '?') ? '&' : '?');
    return longer;
}

START_TEST(large_batch_to_a_dead_peer_does_not_block) {
    char url[300];
    struct tcp_proxy *proxy = proxy_start(url, sizeof url);
    struct probe probe = {0};
    probe_up(&probe, without_tcp_limits(url));
    tcp_proxy_silence(proxy);
    size_t length = 32 << 20;
    char *large = malloc(length + 1);
    memset(large, 'x', length);
    large[length] = '\0';
    db_query(probe.conn, &length_of, 1, (const char *const[]){large}, 300, on_answer, &probe);
    free(large);
    // Here it has returned although nobody takes a byte of it: one that blocked would meet the limit of the test, no
    // clock of ours. Its end comes from the loop, which turns.
    ck_assert_int_eq(probe.answers, 0);
    turn_until(&probe.answers, 1, HANG_MS, "answer");
    ck_assert_int_eq(probe.last.error.code, ERROR_TIMEOUT);
    probe_close(&probe);
    tcp_proxy_stop(proxy);
}
END_TEST

// Our socket at this local port drops every packet from now on, like a machine without power.
static void socket_deafen(long port) {
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    struct sock_fprog program = {.len = 1, .filter = &drop};
    for (int fd = 0; fd < FD_SETSIZE; fd++) {
        struct sockaddr_in address = {0};
        socklen_t length = sizeof address;
        if (getsockname(fd, (struct sockaddr *)&address, &length) == 0 && address.sin_family == AF_INET &&
            ntohs(address.sin_port) == port) {
            ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program), 0);
            return;
        }
    }
    ck_abort_msg("no socket has the port %ld", port);
}

// G9. One session is idle. To the other, the server sends a notification that is never acknowledged.
START_TEST(the_server_frees_the_locks_of_a_vanished_machine) {
    static const struct db_statement lock = {"test_lock", "select inet_client_port(), pg_advisory_lock_shared(1)"};
    static const char *const channels[] = {"rowbell_events", nullptr};
    PGconn *pg = open_database();
    struct probe idle = {0}, listening = {0};
    probe_up(&idle, without_tcp_limits(database_url));
    struct db_conn_options options = options_for(&listening, without_tcp_limits(database_url));
    options.channels = channels;
    listening.conn = db_conn_new(&loop, &options);
    turn_until(&listening.ups, 1, HANG_MS, "on_up");
    socket_deafen(strtol(ask_text(&idle, &lock, nullptr), nullptr, 10));
    socket_deafen(strtol(ask_text(&listening, &lock, nullptr), nullptr, 10));
    sql_run(pg, "notify rowbell_events");
    sql_run(pg, "set lock_timeout = '90s'; select pg_advisory_lock(1)");
    probe_close(&idle);
    probe_close(&listening);
}
END_TEST

START_TEST(tcp_gives_up_a_vanished_server_long_before_the_deadline) {
    static const struct db_statement own_port = {"test_port", "select inet_client_port()"};
    open_database();
    struct probe probe = {0};
    probe_up(&probe, database_url);
    socket_deafen(strtol(ask_text(&probe, &own_port, nullptr), nullptr, 10));
    db_query(probe.conn, &add_one, DB_VALUES("1"), 600000, on_answer, &probe);
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    ck_assert_int_eq(probe.down.code, ERROR_CONNECT);
    probe_close(&probe);
}
END_TEST

// The first of two hosts falls silent behind a proxy. Neither session would ever give up a connect to it.
START_TEST(an_idle_session_notices_silence_and_takes_a_busy_one_along) {
    char url[400];
    struct tcp_proxy *proxy = proxy_start(url, sizeof url);
    PGconn *pg = fixture_connect();
    snprintf(url, sizeof url, "postgres://%s:%s@127.0.0.1:%d,%s:%s/%s?sslmode=disable&connect_timeout=0", PQuser(pg),
             PQpass(pg), tcp_proxy_port(proxy), PQhost(pg), PQport(pg), PQdb(pg));
    struct probe idle = {0}, busy = {0};
    probe_up(&idle, url);
    probe_up(&busy, url);
    tcp_proxy_silence(proxy);
    db_query(busy.conn, &add_one, DB_VALUES("1"), 600000, on_answer, &busy);
    turn_until(&busy.ups, 2, 2 * HANG_MS, "the busy session's on_up");
    turn_until(&idle.ups, 2, HANG_MS, "the idle session's on_up");
    ck_assert_int_eq(busy.last.error.code, ERROR_CONNECT); // no timeout: its statement was not slow
    probe_close(&idle);
    probe_close(&busy);
    tcp_proxy_stop(proxy);
}
END_TEST

START_TEST(a_long_statement_survives_the_loss_of_another_session) {
    static const struct db_statement slow = {"test_slow", "select 'slept' from pg_sleep(15)"};
    open_database();
    struct probe lost = {0}, busy = {0};
    probe_up(&lost, database_url);
    probe_up(&busy, database_url);
    db_query(busy.conn, &slow, 0, nullptr, 600000, on_answer, &busy);
    db_conn_reset(lost.conn, "a test");
    turn_until(&busy.answers, 1, 2 * HANG_MS, "answer");
    ck_assert_str_eq(busy.last.text, "slept");
    probe_close(&lost);
    probe_close(&busy);
}
END_TEST

// A second server stands for the promoted standby.
START_TEST(a_session_that_reaches_another_primary_ends_the_wait_of_the_others) {
    char url[300];
    struct tcp_proxy *proxy = proxy_start(url, sizeof url);
    struct cluster *promoted = cluster_new();
    cluster_start_primary(promoted);
    struct probe busy = {0}, moved = {0};
    probe_up(&busy, url);
    tcp_proxy_silence(proxy);
    db_query(busy.conn, &add_one, DB_VALUES("1"), 600000, on_answer, &busy);
    struct db_conn_options options = options_for(&moved, clusters_url(&promoted, 1, "read-write"));
    options.schema_check = DB_CHECK_NOTHING;
    moved.conn = db_conn_new(&loop, &options);
    turn_until(&busy.downs, 1, HANG_MS, "on_down");
    probe_close(&moved);
    probe_close(&busy);
    tcp_proxy_stop(proxy);
}
END_TEST

void losses_tests(Suite *suite) {
    TCase *losses = loop_case(suite, "losses", 30);
    tcase_add_test(losses, terminated_backend_is_replaced);
    add_long_test(losses, server_away_for_a_while);
    tcase_add_test(losses, black_holed_connection_is_dropped_at_the_deadline);
    tcase_add_test(losses, stopped_backend_is_left_at_the_deadline);
    tcase_add_test(losses, large_batch_to_a_dead_peer_does_not_block);
    TCase *vanished = with_loop(suite_long_case(suite, "vanished", 120));
    tcase_add_test(vanished, the_server_frees_the_locks_of_a_vanished_machine);
    tcase_add_test(vanished, tcp_gives_up_a_vanished_server_long_before_the_deadline);
    tcase_add_test(vanished, an_idle_session_notices_silence_and_takes_a_busy_one_along);
    tcase_add_test(vanished, a_long_statement_survives_the_loss_of_another_session);
    tcase_add_test(vanished, a_session_that_reaches_another_primary_ends_the_wait_of_the_others);
}
