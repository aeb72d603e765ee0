// Limits on sizes, times, connections and file descriptors.
#include "common/base/clock.h"
#include "tests/common/http/server/world.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

START_TEST(a_large_answer_waits_for_its_reader) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/big?20000000") GET("/after"));
    while (handled == 0) {
        turn();
    }
    settle();
    ck_assert_int_eq(handled, 1); // what follows is not read while the socket is full
    client_wait(&client, "GET /after", 1);
    ck_assert_uint_gt(client.got.length, 20000000);
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(a_reader_may_be_slow_but_not_stand_still) {
    constexpr int LENGTH = 30000000;
    constexpr int PIECE = 100000;
    start_server((struct http_server_options){.write_timeout_ms = 1000});
    struct client still = client_open(http_server_port(server));
    struct client slow = client_open(http_server_port(server));
    static char piece[PIECE];
    uint64_t before_ms = clock_ms(), next_ms = before_ms;
    size_t got = 0;
    client_send(&still, GET("/big?30000000"));
    client_send(&slow, GET("/big?30000000"));
    while (recv(still.fd, piece, 1, MSG_PEEK) <= 0) { // it has begun
        turn();
    }
    // So slow that it outlives the other twice over; then it takes the rest.
    bool hurries = false;
    while (got < LENGTH) {
        turn();
        hurries = hurries || clock_ms() - before_ms > 3000;
        if (clock_ms() < next_ms && !hurries) {
            continue;
        }
        ssize_t count = read(slow.fd, piece, PIECE);
        ck_assert_msg(count > 0 || errno == EAGAIN, "cut after %zu bytes", got);
        got += count > 0 ? (size_t)count : 0;
        next_ms += 25;
    }
    client_wait(&still, nullptr, 1);
    ck_assert_uint_lt(still.got.length, LENGTH);
    client_close(&still);
    client_close(&slow);
    stop_server();
}
END_TEST

START_TEST(limits_are_answered_with_their_status) {
    start_server((struct http_server_options){0});
    struct buffer wire = {0};
    buffer_text(&wire, "GET / HTTP/1.1\r\nHost: a\r\nX: ");
    for (int i = 0; i < 60000; i++) {
        buffer_char(&wire, 'x');
    }
    expect_refusal(wire.bytes, wire.length, "HTTP/1.1 431 Request Header Fields Too Large\r\n");
    buffer_clear(&wire);
    buffer_text(&wire, "GET /");
    for (int i = 0; i < 60000; i++) {
        buffer_char(&wire, 'x');
    }
    expect_refusal(wire.bytes, wire.length, "HTTP/1.1 414 URI Too Long\r\n");
    buffer_clear(&wire);
    // The whole body is sent before the answer is read: a reset must not destroy the answer.
    buffer_text(&wire, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n");
    for (int i = 0; i < 100000; i++) {
        buffer_char(&wire, 'x');
    }
    expect_refusal(wire.bytes, wire.length, "HTTP/1.1 413 Content Too Large\r\n");
    buffer_free(&wire);
    static const char *const refused[][2] = {
        {"BREW / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 501 Not Implemented\r\n"},
        {"GET / HTTP/2.0\r\n\r\n", "HTTP/1.1 505 HTTP Version Not Supported\r\n"},
        {"GET /\r\n", "HTTP/1.1 400 Bad Request\r\n"},
    };
    for (size_t i = 0; i < 3; i++) {
        expect_refusal(refused[i][0], strlen(refused[i][0]), refused[i][1]);
    }
    ck_assert_int_eq(handled, 0);
    stop_server();
}
END_TEST

START_TEST(slow_and_idle_clients_are_closed) {
    start_server((struct http_server_options){.request_timeout_ms = 1000, .idle_timeout_ms = 1500});
    struct client silent = client_open(http_server_port(server));
    struct client slow = client_open(http_server_port(server));
    struct client idle = client_open(http_server_port(server));
    client_send(&idle, GET("/idle"));
    client_wait(&idle, "GET /idle", 1);
    static const char head[] = "GET / HTTP/1.1\r\nHost: a\r\nX: yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy";
    uint64_t started_ms = clock_ms();
    size_t sent = 0;
    while (!slow.ended && clock_ms() - started_ms < HANG_MS) { // a byte now and then does not extend the time
        if (clock_ms() - started_ms > sent * 100 && sent < sizeof head - 1) {
            send(slow.fd, head + sent++, 1, MSG_NOSIGNAL);
        }
        turn();
        client_read(&slow);
    }
    ck_assert(slow.ended);
    ck_assert_uint_ge(clock_ms() - started_ms, 900);
    ck_assert_uint_lt(sent, sizeof head - 1);
    ck_assert_ptr_nonnull(strstr(buffer_cstr(&slow.got), "HTTP/1.1 408 Request Timeout\r\n"));
    client_wait(&silent, nullptr, 1);
    ck_assert_uint_eq(silent.got.length, 0);
    client_wait(&idle, nullptr, 1);
    client_close(&silent);
    client_close(&slow);
    client_close(&idle);
    stop_server();
}
END_TEST

// Skips time, and waits for the check of deadlines that closes a half-sent request.
static void pass_deadlines(uint64_t ms) {
    struct client slow = client_open(http_server_port(server));
    client_send(&slow, "GET / HT");
    settle();
    skip_ms(ms);
    client_wait(&slow, "HTTP/1.1 408 ", 1);
    client_close(&slow);
    settle();
}

START_TEST(idle_connections_outlast_a_load_balancers_unless_the_server_is_crowded) {
    start_server((struct http_server_options){.max_connections = 4, .request_timeout_ms = 1000});
    struct client idle = client_open(http_server_port(server));
    client_send(&idle, GET("/first"));
    client_wait(&idle, "GET /first", 1);
    pass_deadlines(4000 * 1000);
    client_send(&idle, GET("/second"));
    client_wait(&idle, "GET /second", 1);
    client_close(&idle);
    stop_server();

    closed = false;
    start_server((struct http_server_options){.max_connections = 1, .request_timeout_ms = 1000});
    idle = client_open(http_server_port(server));
    client_send(&idle, GET("/first"));
    client_wait(&idle, "GET /first", 1);
    skip_ms(60 * 1000);
    client_wait(&idle, nullptr, 1);
    client_close(&idle);
    stop_server();
}
END_TEST

START_TEST(a_request_that_is_being_handled_has_no_deadline) {
    start_server((struct http_server_options){.request_timeout_ms = 500, .idle_timeout_ms = 500});
    struct client client = client_open(http_server_port(server));
    struct client silent = client_open(http_server_port(server));
    client_send(&client, GET("/later"));
    client_wait(&silent, nullptr, 1); // so the deadline of this one has passed too
    struct client another = client_open(http_server_port(server));
    client_wait(&another, nullptr, 1); // once more
    ck_assert_ptr_nonnull(waiting);
    http_exchange_respond(waiting, 200, nullptr, nullptr, "late", 4);
    client_wait(&client, "late", 1);
    client_close(&client);
    client_close(&silent);
    client_close(&another);
    stop_server();
}
END_TEST

static int open_descriptors(void) {
    int count = 0;
    for (int fd = 0; fd < 1000; fd++) {
        count += fcntl(fd, F_GETFD) >= 0;
    }
    return count;
}

START_TEST(who_says_nothing_is_connected_and_costs_nothing_yet) {
    start_server((struct http_server_options){.request_timeout_ms = 200});
    struct client silent;
    uint64_t started_ms;
    for (;;) {
        started_ms = clock_ms();
        uint64_t connect_ns = clock_ns();
        silent = client_open(http_server_port(server)); // connect() has succeeded: a probe sees an open port
        int before = open_descriptors();
        settle();
        if (clock_ns() - connect_ns < 1000000000) { // the kernel defers the accept for this long
            ck_assert_int_eq(open_descriptors(), before);
            break;
        }
        client_close(&silent);
    }
    client_wait(&silent, nullptr, 1); // it was accepted a moment later, and timed from then
    ck_assert_uint_ge(clock_ms() - started_ms, 200);
    ck_assert_uint_eq(silent.got.length, 0);
    struct client late = client_open(http_server_port(server));
    settle();
    client_send(&late, GET("/late"));
    client_wait(&late, "GET /late", 1);
    client_close(&silent);
    client_close(&late);
    stop_server();
}
END_TEST

START_TEST(beyond_the_cap_a_waiting_connection_is_closed) {
    start_server((struct http_server_options){.max_connections = 2});
    struct client first = client_open(http_server_port(server));
    client_send(&first, GET("/1"));
    client_wait(&first, "GET /1", 1);
    struct client second = client_open(http_server_port(server));
    client_send(&second, "GET /2 HTTP/1.1\r\nHost");
    struct client third = client_open(http_server_port(server));
    client_send(&third, GET("/3"));
    client_wait(&third, "GET /3", 1);
    client_wait(&first, nullptr, 1); // the oldest was closed, without a word
    client_send(&second, ": a\r\n\r\n");
    client_wait(&second, "GET /2", 1); // the next one was not
    client_close(&first);
    client_close(&second);
    client_close(&third);
    stop_server();
}
END_TEST

START_TEST(connections_beyond_the_cap_are_told_so_when_all_are_answered) {
    start_server((struct http_server_options){.max_connections = 1});
    struct client first = client_open(http_server_port(server));
    client_send(&first, GET("/later"));
    while (!waiting) {
        turn();
    }
    expect_refusal(GET("/3"), strlen(GET("/3")), "HTTP/1.1 503 Service Unavailable\r\n");
    http_exchange_respond(waiting, 200, "text/plain", nullptr, "late", 4);
    waiting = nullptr;
    client_wait(&first, "late", 1);
    client_close(&first);
    stop_server();
}
END_TEST

// In a process of its own, where descriptors can be made scarce.
static int serve_without_descriptors(void) {
    start_server((struct http_server_options){.request_timeout_ms = 60000});
    struct client served = client_open(http_server_port(server));
    client_send(&served, GET("/1"));
    client_wait(&served, "GET /1", 1);
    constexpr int WAITING = 20;
    struct client clients[WAITING];
    for (int i = 0; i < WAITING; i++) {
        clients[i] = client_open(http_server_port(server)); // in the backlog: not accepted yet
        client_send(&clients[i], "GET");                    // or the kernel would hold them back for a second
    }
    int lowest = dup(0);
    close(lowest);
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = (rlim_t)lowest;
    setrlimit(RLIMIT_NOFILE, &limit);
    // The loop is not kept busy by the listener, which has clients that it cannot accept.
    constexpr int AWAY = 5;
    int turns = 0, turned_away = 0;
    for (uint64_t began_ns = clock_ns(); turned_away < AWAY || clock_ns() - began_ns < 1000000000; turns++) {
        uv_run(&loop, UV_RUN_ONCE);
        turned_away = 0;
        for (int i = 0; i < WAITING; i++) {
            client_read(&clients[i]);
            turned_away += clients[i].ended;
        }
    }
    client_send(&served, GET("/2")); // open connections are still served
    client_wait(&served, "GET /2", 1);
    limit.rlim_cur = before;
    setrlimit(RLIMIT_NOFILE, &limit);
    struct client late = client_open(http_server_port(server));
    client_send(&late, GET("/3"));
    client_wait(&late, "GET /3", 1);
    fprintf(stderr, "%d turns, %d turned away\n", turns, turned_away);
    for (int i = 0; i < WAITING; i++) {
        client_close(&clients[i]);
    }
    client_close(&served);
    client_close(&late);
    stop_server();
    return turns < 20 * turned_away && turned_away < WAITING ? 0 : 3;
}

START_TEST(out_of_descriptors_the_server_rests_and_recovers) {
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        _exit(serve_without_descriptors());
    }
    int status = 0;
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "status %x", (unsigned)status);
}
END_TEST

START_TEST(clients_that_vanish_leave_nothing) {
    start_server((struct http_server_options){0});
    struct linger reset = {.l_onoff = 1, .l_linger = 0};
    for (int i = 0; i < 300; i++) {
        struct client client = client_open(http_server_port(server));
        client_send(&client, i % 3 == 0 ? "GET /cut" : i % 3 == 1 ? GET("/big?3000000") : GET("/1") GET("/2"));
        if (i % 2 == 0) {
            setsockopt(client.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
        }
        if (i % 5 != 0) {
            turn();
        }
        client_close(&client);
    }
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/still"));
    client_wait(&client, "GET /still", 1);
    client_close(&client);
    stop_server();
}
END_TEST

void limits_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "limits", 60);
    tcase_add_test(tcase, a_large_answer_waits_for_its_reader);
    tcase_add_test(tcase, a_reader_may_be_slow_but_not_stand_still);
    tcase_add_test(tcase, limits_are_answered_with_their_status);
    tcase_add_test(tcase, slow_and_idle_clients_are_closed);
    tcase_add_test(tcase, idle_connections_outlast_a_load_balancers_unless_the_server_is_crowded);
    tcase_add_test(tcase, a_request_that_is_being_handled_has_no_deadline);
    tcase_add_test(tcase, who_says_nothing_is_connected_and_costs_nothing_yet);
    tcase_add_test(tcase, beyond_the_cap_a_waiting_connection_is_closed);
    tcase_add_test(tcase, connections_beyond_the_cap_are_told_so_when_all_are_answered);
    tcase_add_test(tcase, out_of_descriptors_the_server_rests_and_recovers);
    tcase_add_test(tcase, clients_that_vanish_leave_nothing);
}
