// http_client: HTTP/1.1 requests (POST, PUT or GET) on a libuv loop. A name is resolved once per call, and only
// addresses that the egress policy allows are used, so DNS rebinding has no effect. TLS is always verified. Each call
// sends at most one request. There are no redirects, compression or HTTP/2. It reads at most 16 KiB of headers
// and, by default, 64 KiB of body. A proxy is asked to CONNECT to the checked address.
#pragma once
#include "common/base/error.h"
#include "common/http/http_failure.h"
#include "common/http/http_proxy.h"
#include "common/http/http_target.h"
#include "common/net/egress.h"
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

constexpr int HTTP_CALL_MAX_HEADERS = 80;

struct http_client;

struct http_client_options {
    const char *user_agent;                      // copied
    const struct egress_policy *egress;          // keeps
    const struct egress_policy *customer_egress; // keeps; for calls with of_customer. NULL: only public addresses
    long max_connections;           // in use and idle; 0: 1,024. For reuse it must exceed the calls in flight
    unsigned idle_ms;               // how long an idle connection is kept; 0: 3,000
    const char *ca_file;            // PEM, trusted besides the system's authorities; may be NULL. Copied
    bool ca_only;                   // trusts only ca_file
    const struct http_proxy *proxy; // keeps; may be NULL
};

struct http_call {
    const char *url;            // copied
    const char *const *headers; // "name: value", NULL-terminated, at most HTTP_CALL_MAX_HEADERS; copied
    const char *body;           // copied
    size_t body_length;
    unsigned deadline_ms; // whole: DNS to the last byte read
    unsigned connect_ms;  // TCP and TLS
    bool allow_http;
    bool of_customer;            // customer_egress applies, and it shares connections only with other such calls
    bool url_is_secret;          // response_head and location get asterisks where they quote its path or query
    const char *secret_words;    // the same where they quote one of these, which spaces separate; NULL. Copied
    const char *secret;          // the same where they quote this (http_quote.h); NULL. Copied
    bool get;                    // a GET: body is not sent
    bool put;                    // a PUT
    const char *ca_pem;          // certificates that this call trusts instead of the client's; NULL. Copied
    const char *certificate_pem; // of the client, with key_pem; NULL. Copied
    const char *key_pem;
    size_t answer_max_bytes; // keep the body of the answer, up to this size; 0: its head only
};

struct http_outcome {
    enum http_failure failure;
    // 0 without an answer. A truncated, malformed or late body is a failure only if answer_max_bytes was set. The
    // status is set in both cases.
    int status;
    // dns, connect and tls are how long each took, 0 on a connection that is used again; first_byte and total count
    // from http_client_send. -1: not reached.
    double dns_ms, connect_ms, tls_ms, first_byte_ms, total_ms;
    char peer[64];                // "203.0.113.9:443", "" before connecting
    const char *retry_after;      // raw header, NULL if absent; view
    const char *location;         // of a redirect, without password and query; else NULL; view
    const char *date;             // raw header, NULL if absent; view
    const char *delivery_control; // `webhook-delivery` header, NULL if absent; view
    const char *response_head;    // first 4 KiB of the body as UTF-8 text, other bytes replaced; view
    // The body and a NUL, when answer_max_bytes was set (incomplete if it was longer); view.
    const char *answer;
    size_t answer_length;
    char error[256];  // one line when failure is not HTTP_OK
    const char *code; // the cause from common/rules/attempt_codes.def, or NULL
    int token_status; // with CODE_OAUTH_FAILED: these two are those of struct oauth_failure
    const char *token_error;
    unsigned token_pause_ms; // and the time until a token is asked for again
    unsigned proxy_pause_ms; // with HTTP_PROXY: when to try again; it grows while the proxy fails
};
typedef void http_done(void *arg,
                       const struct http_outcome *outcome); // exactly once, never from inside http_client_send

struct http_client *http_client_new(uv_loop_t *loop, const struct http_client_options *options);
void http_client_send(struct http_client *client, const struct http_call *call, http_done *done, void *arg);
// 0: the address of the URL's host is cached, or its lookup error is: a call would not wait for it. Else it is being
// looked up, and the result is the number of milliseconds to wait before asking again.
unsigned http_client_wait_ms(struct http_client *client, const char *url);
uv_loop_t *http_client_loop(const struct http_client *client);
bool http_client_is_closing(const struct http_client *client); // then it takes no more calls
size_t http_client_in_flight(const struct http_client *client);
uint64_t http_client_connections_opened(const struct http_client *client); // since the start
void http_client_close(struct http_client *client, void (*on_closed)(void *arg),
                       void *arg); // calls in flight: HTTP_CANCELLED
