// Listening, handing over a connection, pausing and closing.
#include "tests/common/http/server/world.h"
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void on_taken_closed(uv_handle_t *handle) {
    free(handle);
    taken = nullptr;
}

START_TEST(a_taken_connection_is_the_takers_and_no_longer_counts) {
    start_server((struct http_server_options){.max_connections = 1});
    struct client stream = client_open(http_server_port(server));
    client_send(&stream, GET("/stream") "dropped");
    while (!taken) {
        turn();
    }
    uv_buf_t frame = uv_buf_init("data: 1\n\n", 9);
    ck_assert_int_eq(uv_try_write((uv_stream_t *)taken, &frame, 1), 9);
    client_wait(&stream, "data: 1\n\n", 1);
    ck_assert_str_eq(stream.got.bytes, "data: 1\n\n");
    struct client other = client_open(http_server_port(server));
    client_send(&other, GET("/other"));
    client_wait(&other, "GET /other", 1);
    http_server_close(server, on_closed, nullptr); // the taken one lives on
    while (!closed) {
        turn();
    }
    ck_assert_int_eq(uv_try_write((uv_stream_t *)taken, &frame, 1), 9);
    client_wait(&stream, "data: 1\n\n", 2);
    uv_close((uv_handle_t *)taken, on_taken_closed);
    while (taken) {
        turn();
    }
    client_wait(&stream, nullptr, 1);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    client_close(&stream);
    client_close(&other);
}
END_TEST

START_TEST(a_taken_port_is_an_error_that_names_it) {
    struct error error = {0};
    char listen[64];
    char expected[256];
    start_server((struct http_server_options){0});
    snprintf(listen, sizeof listen, "127.0.0.1:%d", http_server_port(server));
    ck_assert_str_eq(http_server_address(server), listen);
    struct http_server_options options = {.listen = listen, .handle = handle};
    ck_assert_ptr_null(http_server_new(&loop, &options, &error));
    snprintf(expected, sizeof expected,
             "listen on %s: address already in use (give another port; port 0 takes a free one)", listen);
    ck_assert_str_eq(error.text, expected);
    ck_assert_int_eq(error.code, ERROR_IO);
    options.listen = "127.0.0.1";
    ck_assert_ptr_null(http_server_new(&loop, &options, &error));
    ck_assert_int_eq(error.code, ERROR_USAGE);
    stop_server();
}
END_TEST

START_TEST(a_connection_may_be_taken_later) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/later") GET("/never"));
    while (!waiting) {
        turn();
    }
    taken = http_exchange_take(waiting);
    ck_assert_ptr_null(taken->data);
    uv_close((uv_handle_t *)taken, on_taken_closed);
    client_wait(&client, nullptr, 1);
    ck_assert_int_eq(handled, 1);
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(ipv6_is_served) {
    start_server((struct http_server_options){.listen = "[::1]:0"});
    ck_assert(strncmp(http_server_address(server), "[::1]:", 6) == 0);
    stop_server();
}
END_TEST

static enum { KERNEL_USUAL, KERNEL_BINDV6ONLY, KERNEL_WITHOUT_IPV6 } kernel;

// The linker sends calls of socket here.
int real_socket(int family, int type, int protocol) __asm__("__real_socket");
int kernel_socket(int family, int type, int protocol) __asm__("__wrap_socket");
int kernel_socket(int family, int type, int protocol) {
    if (family == AF_INET6 && kernel == KERNEL_WITHOUT_IPV6) {
        errno = EAFNOSUPPORT;
        return -1;
    }
    int fd = real_socket(family, type, protocol);
    if (family == AF_INET6 && kernel == KERNEL_BINDV6ONLY) {
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){1}, sizeof(int));
    }
    return fd;
}

START_TEST(the_unspecified_ipv6_address_takes_ipv4_on_any_kernel) {
    kernel = _i == 0 ? KERNEL_BINDV6ONLY : KERNEL_WITHOUT_IPV6;
    start_server((struct http_server_options){.listen = "[::]:0"});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/"));
    client_wait(&client, "GET /? 127.0.0.1 ", 1); // not ::ffff:127.0.0.1
    client_close(&client);
    stop_server();
    kernel = KERNEL_USUAL;
}
END_TEST

START_TEST(a_paused_server_finishes_what_it_has) {
    start_server((struct http_server_options){0});
    int port = http_server_port(server);
    struct client idle = client_open(port), handling = client_open(port), halfway = client_open(port);
    client_send(&idle, GET("/idle"));
    client_wait(&idle, "GET /idle", 1);
    client_send(&halfway, "GET /half HTTP/1.1\r\n");
    client_send(&handling, GET("/later"));
    while (!waiting) {
        turn();
    }
    settle();
    http_server_pause(server);
    http_server_pause(server); // twice is once
    client_wait(&idle, nullptr, 1);
    client_send(&halfway, "Host: a\r\n\r\n");
    client_wait(&halfway, nullptr, 1);
    ck_assert_ptr_nonnull(strstr(halfway.got.bytes, "Connection: close\r\n\r\nGET /half"));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof address), -1);
    close(fd);
    http_server_close(server, on_closed, nullptr);
    settle();
    ck_assert(!closed); // an answer is owed
    http_exchange_respond(waiting, 200, nullptr, nullptr, "owed", 4);
    client_wait(&handling, nullptr, 1);
    ck_assert_ptr_nonnull(strstr(handling.got.bytes, "owed"));
    client_close(&handling);
    while (!closed) {
        turn();
    }
    client_close(&idle);
    client_close(&halfway);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

START_TEST(a_pause_during_an_answer_closes_behind_it) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/big?20000000"));
    settle(); // the socket is full: the answer is being written, and promised to keep the connection
    http_server_pause(server);
    client_wait(&client, nullptr, 1);
    ck_assert_uint_gt(client.got.length, 20000000);
    client_close(&client);
    stop_server();
}
END_TEST

static void pause_and_answer(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    handled++;
    http_server_pause(server);
    http_exchange_respond(exchange, 200, nullptr, nullptr, "last", 4);
}

START_TEST(a_handler_may_pause_the_server_that_accepts) {
    struct error error = {0};
    uv_loop_init(&loop);
    server = http_server_new(&loop, &(struct http_server_options){.listen = "127.0.0.1:0", .handle = pause_and_answer},
                             &error);
    struct client clients[3];
    for (int i = 0; i < 3; i++) {
        clients[i] = client_open(http_server_port(server));
        client_send(&clients[i], GET("/"));
    }
    client_wait(&clients[0], nullptr, 1);
    ck_assert_ptr_nonnull(strstr(clients[0].got.bytes, "Connection: close\r\n\r\nlast"));
    ck_assert_int_eq(handled, 1); // the others were not accepted any more
    for (int i = 0; i < 3; i++) {
        client_close(&clients[i]);
    }
    stop_server();
}
END_TEST

void lifecycle_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "lifecycle", 60);
    tcase_add_test(tcase, a_taken_connection_is_the_takers_and_no_longer_counts);
    tcase_add_test(tcase, a_taken_port_is_an_error_that_names_it);
    tcase_add_test(tcase, a_connection_may_be_taken_later);
    tcase_add_test(tcase, ipv6_is_served);
    tcase_add_loop_test(tcase, the_unspecified_ipv6_address_takes_ipv4_on_any_kernel, 0, 2);
    tcase_add_test(tcase, a_paused_server_finishes_what_it_has);
    tcase_add_test(tcase, a_pause_during_an_answer_closes_behind_it);
    tcase_add_test(tcase, a_handler_may_pause_the_server_that_accepts);
}
