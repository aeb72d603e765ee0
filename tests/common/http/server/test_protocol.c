// HTTP/1.x: headers, keep-alive, pipelining and 100-continue.
#include "tests/common/http/server/world.h"
#include <string.h>
#include <sys/socket.h>
#include <time.h>

START_TEST(answers_have_the_headers_of_their_protocol) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    time_t before = time(nullptr);
    client_send(&client, GET("/a%20b?q"));
    client_wait(&client, "GET /a b?q 127.0.0.1 ", 1);
    const char *got = client.got.bytes;
    ck_assert(strncmp(got, "HTTP/1.1 200 OK\r\nDate: ", 23) == 0);
    struct tm tm = {0};
    const char *rest = strptime(strstr(got, "Date: ") + 6, "%a, %d %b %Y %H:%M:%S GMT\r\n", &tm);
    ck_assert_ptr_nonnull(rest);
    struct timespec after; // time() can be a tick behind the server's clock
    clock_gettime(CLOCK_REALTIME, &after);
    ck_assert(before - 1 <= timegm(&tm) && timegm(&tm) <= after.tv_sec); // made once a second
    ck_assert_ptr_nonnull(strstr(got, "\r\nContent-Type: text/plain\r\nContent-Length: 21\r\nX-Extra: 1\r\n"));
    ck_assert_ptr_nonnull(strstr(got, "\r\nConnection: keep-alive\r\n\r\n"));
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(a_connection_serves_many_requests) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    for (int i = 1; i <= 5; i++) {
        client_send(&client, "POST /n HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
        client_wait(&client, "POST /n? 127.0.0.1 hello", i);
    }
    ck_assert(!client.ended);
    client_send(&client, "GET /last HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    client_wait(&client, nullptr, 1);
    ck_assert_ptr_nonnull(strstr(client.got.bytes, "Connection: close\r\n\r\nGET /last"));
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(http_1_0_closes_unless_asked) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, "GET /1 HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    client_wait(&client, "Connection: keep-alive\r\n\r\nGET /1", 1);
    client_send(&client, "GET /2 HTTP/1.0\r\n\r\n");
    client_wait(&client, nullptr, 1);
    ck_assert_ptr_nonnull(strstr(client.got.bytes, "Connection: close\r\n\r\nGET /2"));
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(head_has_the_length_and_no_body) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, "HEAD /big?1234 HTTP/1.1\r\nHost: a\r\n\r\n" GET("/next"));
    client_wait(&client, "GET /next", 1);
    const char *end = strstr(client.got.bytes, "\r\n\r\n");
    ck_assert_ptr_nonnull(strstr(client.got.bytes, "Content-Length: 1234\r\n"));
    ck_assert(strncmp(end + 4, "HTTP/1.1 200", 12) == 0);
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(pipelined_requests_are_answered_in_order) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/1") GET("/later") GET("/3") GET("/later") GET("/5"));
    client_wait(&client, "GET /1", 1);
    while (!waiting) {
        turn();
    }
    ck_assert_int_eq(handled, 2); // the third waits for the second
    struct http_exchange *exchange = waiting;
    waiting = nullptr;
    http_exchange_respond(exchange, 200, nullptr, nullptr, "first", 5);
    client_wait(&client, "GET /3", 1);
    ck_assert_ptr_nonnull(waiting);
    http_exchange_respond(waiting, 204, nullptr, nullptr, nullptr, 0);
    client_wait(&client, "GET /5", 1);
    const char *no_content = strstr(client.got.bytes, "HTTP/1.1 204 No Content\r\n");
    ck_assert_ptr_nonnull(no_content);
    ck_assert(strstr(client.got.bytes, "first") < strstr(client.got.bytes, "GET /3"));
    ck_assert(strstr(client.got.bytes, "GET /3") < no_content);
    ck_assert_ptr_null(strstr(no_content, "Content-Length: 0"));
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(a_half_closed_client_gets_its_answers) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, GET("/1") GET("/2"));
    shutdown(client.fd, SHUT_WR);
    client_wait(&client, nullptr, 1);
    ck_assert_ptr_nonnull(strstr(client.got.bytes, "GET /2"));
    client_close(&client);
    stop_server();
}
END_TEST

START_TEST(continue_is_sent_to_who_waits_for_it) {
    start_server((struct http_server_options){0});
    struct client client = client_open(http_server_port(server));
    client_send(&client, "POST /c HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    client_wait(&client, "HTTP/1.1 100 Continue\r\n\r\n", 1);
    client_send(&client, "ok");
    client_wait(&client, "POST /c? 127.0.0.1 ok", 1);
    client_close(&client);
    stop_server();
}
END_TEST

void protocol_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "protocol", 60);
    tcase_add_test(tcase, answers_have_the_headers_of_their_protocol);
    tcase_add_test(tcase, a_connection_serves_many_requests);
    tcase_add_test(tcase, http_1_0_closes_unless_asked);
    tcase_add_test(tcase, head_has_the_length_and_no_body);
    tcase_add_test(tcase, pipelined_requests_are_answered_in_order);
    tcase_add_test(tcase, a_half_closed_client_gets_its_answers);
    tcase_add_test(tcase, continue_is_sent_to_who_waits_for_it);
}
