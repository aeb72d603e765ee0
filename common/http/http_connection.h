// http_connection: a pool of connections to HTTP servers. libcurl connects and does TLS. For a host with several
// addresses it gets the socket of a tcp_race, and through a proxy that of an http_tunnel. The egress policy is checked
// before each socket is opened.
#pragma once
#include "common/http/http_failure.h"
#include "common/http/http_proxy.h"
#include "common/http/http_target.h"
#include "common/net/egress.h"
#include "common/net/resolver.h"
#include <uv.h>

struct http_pool;
struct http_connection;

struct http_pool_options {
    const struct egress_policy *egress;          // keeps
    const struct egress_policy *customer_egress; // keeps; for destinations with of_customer
    size_t max_connections;                      // including idle ones; only idle ones are closed to make room
    unsigned idle_ms;                            // as in struct http_client_options, like the next two
    const char *ca_file;
    bool ca_only;
    struct resolver *resolver; // keeps; for the proxy's name
    // opened is never called inside http_pool_connect. ready reports libuv's events on an open connection.
    void (*opened)(void *user);
    void (*ready)(void *user, int events);
};

// The destination. Calls with equal destinations share connections.
struct http_connect {
    const struct http_target *target;
    const struct resolver_answer *addresses;        // checked by the egress policy; none if the proxy resolves the name
    const struct http_proxy *proxy;                 // keeps; NULL: a direct connection
    const char *ca_pem, *certificate_pem, *key_pem; // http_call
    bool of_customer;                               // likewise
    unsigned connect_ms;
};

// The end of the error for a denied address.
static inline const char *http_denial(bool of_customer) {
    return of_customer ? "customers' endpoints may not reach without --allow-customer-egress"
                       : "deliveries may not reach";
}

// Facts about a connection.
struct http_connection_facts {
    enum http_failure failure; // set before opened is called
    char error[256];           // one line when it failed
    const char *code;          // as in struct http_outcome
    char peer[64];
    bool tcp_connected, open;
    double connect_ms, tls_ms; // how long each took; -1: not reached
};

struct http_pool *http_pool_new(uv_loop_t *loop, const struct http_pool_options *options);
// Returns an idle connection, or NULL.
struct http_connection *http_pool_take(struct http_pool *pool, const struct http_connect *to, void *user);
// Starts to connect. opened is called on success or failure; the facts say which.
struct http_connection *http_pool_connect(struct http_pool *pool, const struct http_connect *to, void *user);
const struct http_connection_facts *http_connection_facts(const struct http_connection *connection);
bool http_connection_waits_for_proxy(const struct http_connection *connection); // which has shown no sign of life
// Both return the number of bytes, 0 (try again after ready), or -1. Then *ret_error is "" if the peer only closed.
ptrdiff_t http_connection_send(struct http_connection *connection, const void *bytes, size_t length,
                               const char **ret_error);
ptrdiff_t http_connection_read(struct http_connection *connection, void *bytes, size_t length, const char **ret_error);
// Call it after a send. The connection is always watched for reading.
void http_connection_want_write(struct http_connection *connection, bool want);
// Releases the connection, in any state. keep: leave it in the pool for the next call.
void http_connection_release(struct http_connection *connection, bool keep);

uint64_t http_pool_connections_opened(const struct http_pool *pool);                   // since the start
void http_pool_close(struct http_pool *pool, void (*on_closed)(void *arg), void *arg); // none may be in use
