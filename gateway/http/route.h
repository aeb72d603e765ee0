// route: what the routes of the public port share: their context, query parameters, and answers with CORS headers.
#pragma once
#include "common/http/cors.h"
#include "gateway/auth/auth.h"
#include "gateway/http/stream_socket.h"

extern const struct cors_grant route_cors;

struct routes {
    const struct gateway_config *config;
    struct auth *auth;
    struct admission *admission;
    struct egress_policy proxies; // --trusted-proxy
    struct stream_sockets sockets;
    struct receipts_route *receipts;
    struct portal_route *portal; // NULL without --forward-portal
    bool open;                   // false while the gateway starts or drains
    size_t streams_in_auth;      // requests for /events that wait for auth
};

// One request. A route that keeps more about it makes this the first member of its own struct.
struct route_request {
    struct auth_request auth; // first, so that its `done` can cast; the ticket is owned
    struct routes *routes;
    struct admission_ticket place; // what it holds while it waits
};

// Returns a copy on the heap, at the start of a zeroed block of `size` bytes.
void *route_request_keep(const struct route_request *request, size_t size);
void route_request_free(struct route_request *request);
// Takes `ticket` and gives the other parameters to `take`. If the query is invalid, answers 400 and returns false.
typedef bool route_parameter(struct route_request *request, const char *name, const char *value,
                             struct error *ret_error);
[[nodiscard]] bool route_read_query(struct route_request *request, route_parameter *take);
struct client_address route_client(const struct route_request *request);

// headers: whole lines, each with CRLF. Status 204 answers a preflight.
void route_respond(const struct route_request *request, int status, const char *content_type, const char *headers,
                   const char *body, size_t length);
// Answers with one line of text, and the header that the status requires.
void route_fail(const struct route_request *request, int status, const char *problem);
