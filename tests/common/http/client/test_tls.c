// Who is trusted, and what a TLS peer may do in the middle of an exchange.
#include "common/base/buffer.h"
#include "common/http/tls_sessions.h"
#include "tests/common/http/client/world.h"
#include "tests/support/loop.h"
#include "tests/support/support.h"
#include "tests/support/tls_server.h"
#include <poll.h>
#include <stdlib.h>
#include <string.h>

static struct result post_tls(const struct tls_server *tls) {
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/hook", tls->port);
    struct http_call call = usual;
    call.url = url;
    call.allow_http = false;
    return post(call);
}

START_TEST(tls_is_verified) {
    struct tls_server tls;
    tls_server_start(&tls, "IP:127.0.0.1");
    start_allowing_loopback();
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_TLS);
    ck_assert_pstr_eq(result.outcome.code, "certificate_untrusted");
    ck_assert(strstr(result.outcome.error, "self-signed") || strstr(result.outcome.error, "self signed"));
    ck_assert_double_ge(result.outcome.connect_ms, 0);
    ck_assert_double_eq(result.outcome.tls_ms, -1);
    stop();
    tls_server_stop(&tls);
}
END_TEST

START_TEST(tls_with_a_trusted_certificate_works) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start(&tls, "IP:127.0.0.1");
    start(loopback, 1, tls.ca_file);
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_OK);
    ck_assert_double_gt(result.outcome.tls_ms, 0);
    ck_assert_str_eq(result.response_head, "ok");
    result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_OK);
    ck_assert_double_eq(result.outcome.tls_ms, 0);
    ck_assert_uint_eq(http_client_connections_opened(client), 1);
    stop();
    tls_server_stop(&tls);
}
END_TEST

static void tls_write(SSL *ssl, const char *text) {
    SSL_write(ssl, text, (int)strlen(text));
}

static void answer_and_update_keys(SSL *ssl) {
    tls_write(ssl, OK_EMPTY);
    SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED);
    SSL_do_handshake(ssl);
}

static void answer_and_say_goodbye(SSL *ssl) {
    tls_write(ssl, OK_EMPTY);
    SSL_shutdown(ssl); // TCP stays
}

static void answer_twice(SSL *ssl) {
    tls_write(ssl, OK_EMPTY);
    tls_write(ssl, "HTTP/1.1 500 Not Yours\r\nContent-Length: 0\r\n\r\n");
}

static void answer_in_records(SSL *ssl) {
    static char body[60001];
    memset(body, 'x', sizeof body - 1);
    tls_write(ssl, "HTTP/1.1 200 OK\r\nContent-Length: 60000\r\n");
    tls_write(ssl, "\r\n");
    tls_write(ssl, body);
}

static void answer_half(SSL *ssl) {
    tls_write(ssl, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel");
    shutdown(SSL_get_fd(ssl), SHUT_RDWR);
}

static void answer_half_a_chunk(SSL *ssl) {
    tls_write(ssl, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n");
    shutdown(SSL_get_fd(ssl), SHUT_RDWR);
}

static void answer_and_vanish(SSL *ssl) {
    tls_write(ssl, OK_EMPTY);
    shutdown(SSL_get_fd(ssl), SHUT_RDWR);
}

static void answer_to_the_end(SSL *ssl) {
    tls_write(ssl, "HTTP/1.1 200 OK\r\n\r\nhello");
    SSL_shutdown(ssl);
}

static void answer_truncated(SSL *ssl) {
    tls_write(ssl, "HTTP/1.1 200 OK\r\n\r\nhello");
    shutdown(SSL_get_fd(ssl), SHUT_RDWR); // an attacker's, for all we know
}

static const struct {
    tls_server_answer *answer;
    int version;
    enum http_failure failure;
    uint64_t connections; // that two requests need
} tls_answers[] = {
    {answer_and_update_keys, 0, HTTP_OK, 1},
    {answer_and_say_goodbye, 0, HTTP_OK, 2},
    {answer_twice, 0, HTTP_OK, 2},
    {answer_in_records, 0, HTTP_OK, 1},
    {answer_half, 0, HTTP_OK, 2}, // the body is not asked for
    {answer_half_a_chunk, 0, HTTP_OK, 2},
    {answer_and_vanish, 0, HTTP_OK, 2},
    {answer_and_vanish, TLS1_2_VERSION, HTTP_OK, 2},
    {answer_to_the_end, 0, HTTP_OK, 2},
    {answer_truncated, 0, HTTP_OK, 2}, // the status is what counts
    {answer_truncated, TLS1_2_VERSION, HTTP_OK, 2},
    {answer_and_say_goodbye, TLS1_2_VERSION, HTTP_OK, 2},
    {answer_twice, TLS1_2_VERSION, HTTP_OK, 2},
};

START_TEST(tls_answers_in_pieces) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start_answering(&tls, tls_answers[_i].answer, tls_answers[_i].version);
    start(loopback, 1, tls.ca_file);
    for (int i = 0; i < 2; i++) {
        struct result result = post_tls(&tls);
        CHECK_FAILURE(result, tls_answers[_i].failure);
        ck_assert_int_eq(result.outcome.status, 200);
        for (uint64_t end = support_end_ms(0); tls_answers[_i].connections == 2 && tls.ended == i;) {
            ck_assert_msg(!support_gives_up(end), "the client keeps a connection that it cannot use");
            loop_turn_for(&loop, 1);
        }
    }
    ck_assert_uint_eq(http_client_connections_opened(client), tls_answers[_i].connections);
    stop();
    tls_server_stop(&tls);
}
END_TEST

// More than the buffers on the way take: written when there is room, with the same bytes (SSL_write's rule).
START_TEST(tls_takes_a_large_request) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start(&tls, "IP:127.0.0.1");
    start(loopback, 1, tls.ca_file);
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/hook", tls.port);
    struct http_call call = usual;
    call.url = url;
    call.body_length = 16 << 20;
    char *body = malloc(call.body_length);
    memset(body, 'x', call.body_length);
    body[call.body_length - 1] = '}';
    call.body = body;
    for (int i = 0; i < 2; i++) {
        struct result result = post(call);
        CHECK_FAILURE(result, HTTP_OK);
        ck_assert_str_eq(result.response_head, "ok");
    }
    ck_assert_uint_eq(http_client_connections_opened(client), 1);
    free(body);
    stop();
    tls_server_stop(&tls);
}
END_TEST

static atomic_bool has_asked;

static void answer_and_renegotiate(SSL *ssl) {
    tls_write(ssl, OK_EMPTY);
    SSL_renegotiate(ssl);
    SSL_do_handshake(ssl); // asks
    struct pollfd peer = {.fd = SSL_get_fd(ssl), .events = POLLIN};
    poll(&peer, 1, -1); // the client agreed; it hears no more
    has_asked = true;
    peer.events = POLLRDHUP;
    poll(&peer, 1, -1);
}

static void count_turn(uv_prepare_t *turns) {
    (*(int *)turns->data)++;
}

// A renegotiation that the peer asks for and does not go on with: a write waits for reading, while the socket may be
// written to.
START_TEST(a_renegotiation_does_not_spin) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start_answering(&tls, answer_and_renegotiate, TLS1_2_VERSION);
    start(loopback, 1, tls.ca_file);
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_OK);
    while (!has_asked) {
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/hook", tls.port);
    struct http_call call = usual;
    call.url = url;
    call.deadline_ms = 500;
    uv_prepare_t prepare;
    int turns = 0;
    uv_prepare_init(&loop, &prepare);
    prepare.data = &turns;
    uv_prepare_start(&prepare, count_turn);
    uv_unref((uv_handle_t *)&prepare);
    result = post(call);
    CHECK_FAILURE(result, HTTP_TIMEOUT);
    ck_assert_msg(turns < 50, "%d turns of the loop", turns); // thousands if it spun
    uv_close((uv_handle_t *)&prepare, nullptr);
    stop();
    tls_server_stop(&tls);
}
END_TEST

START_TEST(tls_for_another_name_is_refused) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start(&tls, "DNS:example.test");
    start(loopback, 1, tls.ca_file);
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_TLS);
    ck_assert_pstr_eq(result.outcome.code, "certificate_wrong_name");
    stop();
    tls_server_stop(&tls);
}
END_TEST

START_TEST(tls_with_an_expired_certificate_is_refused) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start_expired(&tls);
    start(loopback, 1, tls.ca_file);
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_TLS);
    ck_assert_pstr_eq(result.outcome.code, "certificate_expired");
    stop();
    tls_server_stop(&tls);
}
END_TEST

// The call must open one new connection and time out in its handshake. If the timeout came before TCP was connected,
// it is doubled.
static void expect_silent_handshake(struct http_call call) {
    for (call.connect_ms = 100;; call.connect_ms *= 2) {
        uint64_t opened = http_client_connections_opened(client);
        struct result result = post(call);
        if (result.outcome.failure != HTTP_CONNECT || call.connect_ms > HANG_MS / 4) {
            CHECK_FAILURE(result, HTTP_TLS);
            ck_assert_uint_eq(http_client_connections_opened(client), opened + 1);
            return;
        }
    }
}

START_TEST(tls_with_a_peer_that_speaks_http_is_tls) {
    start_allowing_loopback();
    server.script = (struct script){0};
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/", server.port);
    struct http_call call = usual;
    call.url = url;
    expect_silent_handshake(call);
    stop();
}
END_TEST

// What a connection was trusted or shown for does not hold for a call with other certificates.
START_TEST(calls_with_other_certificates_share_no_connection) {
    static const char *const loopback[] = {"127.0.0.0/8"};
    struct tls_server tls;
    tls_server_start(&tls, "IP:127.0.0.1"); // it serves one connection at a time: a second gets no handshake
    start(loopback, 1, tls.ca_file);
    struct result result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_OK);
    char *certificate;
    char *key;
    tls_identity_make(&certificate, &key);
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/hook", tls.port);
    struct http_call call = usual;
    call.url = url;
    ck_assert_uint_eq(http_client_connections_opened(client), 1);
    call.ca_pem = certificate; // an unrelated authority
    expect_silent_handshake(call);
    call.ca_pem = nullptr;
    call.certificate_pem = certificate;
    call.key_pem = key;
    expect_silent_handshake(call);
    uint64_t opened = http_client_connections_opened(client);
    result = post_tls(&tls);
    CHECK_FAILURE(result, HTTP_OK);
    ck_assert_uint_eq(http_client_connections_opened(client), opened);
    free(certificate);
    free(key);
    stop();
    tls_server_stop(&tls);
}
END_TEST

static struct result post_to_host(const struct tls_server *tls, const char *host, struct http_call call) {
    char url[64];
    snprintf(url, sizeof url, "https://%s:%d/hook", host, tls->port);
    call.url = url;
    return post(call);
}

static const struct {
    const char *certified, *host;
    enum http_failure failure;
} hosts[] = {
    {"DNS:localhost", "localhost", HTTP_OK}, {"DNS:example.test", "localhost", HTTP_TLS},
    {"DNS:*", "localhost", HTTP_TLS},        {"IP:127.0.0.1", "localhost", HTTP_TLS},
    {"IP:127.0.0.2", "127.0.0.1", HTTP_TLS}, {"DNS:127.0.0.1", "127.0.0.1", HTTP_TLS},
};

START_TEST(the_certificate_must_name_the_host) {
    struct tls_server tls;
    tls_server_start(&tls, hosts[_i].certified);
    start((const char *[]){"127.0.0.0/8"}, 1, tls.ca_file);
    struct result result = post_to_host(&tls, hosts[_i].host, usual);
    CHECK_FAILURE(result, hosts[_i].failure);
    stop();
    tls_server_stop(&tls);
}
END_TEST

static const int versions[] = {TLS1_2_VERSION, TLS1_3_VERSION};

// Makes a call that trusts only this server, and returns the status.
static int post_trusting(const struct tls_server *tls) {
    static char certificate[65536];
    FILE *file = fopen(tls->ca_file, "r");
    ck_assert_ptr_nonnull(file);
    certificate[fread(certificate, 1, sizeof certificate - 1, file)] = '\0';
    fclose(file);
    struct http_call call = usual;
    call.ca_pem = certificate;
    struct result result = post_to_host(tls, "127.0.0.1", call);
    CHECK_FAILURE(result, HTTP_OK);
    return result.outcome.status;
}

START_TEST(many_receivers_resume_their_sessions) {
    constexpr int RECEIVERS = 30; // more than any cache of libcurl holds
    struct tls_server tls[RECEIVERS];
    start_allowing_loopback();
    for (size_t i = 0; i < RECEIVERS; i++) {
        tls_server_start_reporting(&tls[i], "IP:127.0.0.1", versions[_i]);
    }
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < RECEIVERS; i++) {
            ck_assert_int_eq(post_trusting(&tls[i]), round == 0 ? 200 : TLS_SERVER_RESUMED);
        }
    }
    stop();
    for (size_t i = 0; i < RECEIVERS; i++) {
        tls_server_stop(&tls[i]);
    }
}
END_TEST

// A resumed session checks no certificate, and the server takes it for the client that began it.
START_TEST(calls_with_other_certificates_share_no_session) {
    struct tls_server tls;
    tls_server_start_reporting(&tls, "IP:127.0.0.1", versions[_i]);
    start((const char *[]){"127.0.0.0/8"}, 1, tls.ca_file);
    char *certificates[2], *keys[2];
    struct http_call calls[] = {usual, usual, usual};
    for (size_t i = 0; i < 2; i++) {
        tls_identity_make(&certificates[i], &keys[i]);
        calls[i].certificate_pem = certificates[i];
        calls[i].key_pem = keys[i];
    }
    struct http_call distrusting = usual;
    distrusting.ca_pem = certificates[0];
    for (int round = 0; round < 2; round++) {
        int status = round == 0 ? 200 : TLS_SERVER_RESUMED;
        for (size_t i = 0; i < 3; i++) {
            int actual = post_to_host(&tls, "127.0.0.1", calls[i]).outcome.status;
            // Newer versions of libcurl resume no session that has a client certificate.
            ck_assert_msg(actual == status || (calls[i].certificate_pem && actual == 200), "call %zu: %d", i, actual);
        }
        ck_assert_int_eq(post_trusting(&tls), status);
        ck_assert_pstr_eq(post_to_host(&tls, "127.0.0.1", distrusting).outcome.code, "certificate_untrusted");
        ck_assert_pstr_eq(post_to_host(&tls, "localhost", usual).outcome.code, "certificate_wrong_name");
    }
    stop();
    tls_server_stop(&tls);
    for (size_t i = 0; i < 2; i++) {
        free(certificates[i]);
        free(keys[i]);
    }
}
END_TEST

START_TEST(a_session_with_a_large_certificate_is_not_kept) {
    struct buffer names = {0};
    buffer_format(&names, "IP:127.0.0.1");
    for (int i = 0; i < 400; i++) {
        buffer_format(&names, ",DNS:%040d.test", i);
    }
    struct tls_server tls;
    tls_server_start_reporting(&tls, names.bytes, 0);
    start_allowing_loopback();
    ck_assert_int_eq(post_trusting(&tls), 200);
    ck_assert_int_eq(post_trusting(&tls), 200);
    stop();
    tls_server_stop(&tls);
    buffer_free(&names);
}
END_TEST

static bool is_found(struct tls_sessions *sessions, const char *key, uint64_t now_ms, const struct tls_cache *cache) {
    struct tls_cache *found = tls_sessions_find(sessions, key, now_ms);
    bool same = found == cache;
    tls_cache_unref(found);
    return same;
}

START_TEST(sessions_are_bounded_in_number_and_age) {
    struct tls_sessions sessions = {.max_kept = 2, .lifetime_ms = 100};
    struct tls_cache *first = tls_sessions_find(&sessions, "first", 0);
    struct tls_cache *second = tls_sessions_find(&sessions, "second", 0);
    struct tls_cache *third = tls_sessions_find(&sessions, "third", 0);
    tls_sessions_keep(&sessions, first);
    tls_sessions_keep(&sessions, second);
    tls_sessions_keep(&sessions, first);
    tls_sessions_keep(&sessions, third);
    ck_assert(is_found(&sessions, "first", 99, first));
    ck_assert(!is_found(&sessions, "second", 99, second));
    ck_assert(is_found(&sessions, "third", 99, third));
    ck_assert(!is_found(&sessions, "third", 100, third));
    tls_sessions_clear(&sessions);
    tls_cache_unref(first);
    tls_cache_unref(second);
    tls_cache_unref(third);
}
END_TEST

void tls_tests(Suite *suite) {
    TCase *tls = suite_case(suite, "tls", 20);
    tcase_add_test(tls, tls_is_verified);
    tcase_add_test(tls, tls_with_a_trusted_certificate_works);
    tcase_add_loop_test(tls, tls_answers_in_pieces, 0, (int)(sizeof tls_answers / sizeof *tls_answers));
    tcase_add_test(tls, tls_takes_a_large_request);
    tcase_add_test(tls, a_renegotiation_does_not_spin);
    tcase_add_test(tls, tls_for_another_name_is_refused);
    tcase_add_test(tls, tls_with_an_expired_certificate_is_refused);
    tcase_add_test(tls, tls_with_a_peer_that_speaks_http_is_tls);
    tcase_add_test(tls, calls_with_other_certificates_share_no_connection);
    tcase_add_loop_test(tls, the_certificate_must_name_the_host, 0, (int)(sizeof hosts / sizeof *hosts));
    add_long_loop_test(tls, many_receivers_resume_their_sessions, 0, 2);
    add_long_loop_test(tls, calls_with_other_certificates_share_no_session, 0, 2);
    add_long_test(tls, a_session_with_a_large_certificate_is_not_kept);
    add_long_test(tls, sessions_are_bounded_in_number_and_age);
}
