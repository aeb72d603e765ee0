#include "gateway/http/route.h"
#include "common/base/memory.h"
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

const struct cors_grant route_cors = {
    .always = "Access-Control-Allow-Credentials: true\r\n",
    .preflight = "Access-Control-Allow-Methods: GET, HEAD\r\n"
                 "Access-Control-Allow-Headers: Last-Event-ID, Cache-Control, Authorization, X-Requested-With\r\n",
};

struct query {
    struct route_request *request;
    route_parameter *take;
    struct error error;
};

void *route_request_keep(const struct route_request *request, size_t size) {
    return memcpy(memory_alloc(size), request, sizeof *request);
}

void route_request_free(struct route_request *request) {
    admission_give_back(request->routes->admission, &request->place);
    if (request->auth.ticket) {
        OPENSSL_cleanse(request->auth.ticket, strlen(request->auth.ticket));
    }
    free(request->auth.ticket);
    free(request);
}

static bool on_parameter(void *arg, const char *name, const char *value) {
    struct query *query = arg;
    if (strcmp(name, "ticket") != 0) {
        return query->take(query->request, name, value, &query->error);
    }
    if (query->request->auth.ticket) {
        return error_set(&query->error, ERROR_USAGE, "query parameter ticket is given twice");
    }
    query->request->auth.ticket = memory_copy_text(value);
    return true;
}

bool route_read_query(struct route_request *request, route_parameter *take) {
    struct query query = {request, take, {.text = "malformed query string"}};
    bool valid = http_query_each(request->auth.http->query, on_parameter, &query);
    if (!valid) {
        route_fail(request, 400, query.error.text);
    }
    return valid;
}

struct client_address route_client(const struct route_request *request) {
    return client_address_of(http_exchange_peer(request->auth.exchange), &request->routes->proxies,
                             request->routes->config->forwarded_header, request->auth.http);
}

void route_respond(const struct route_request *request, int status, const char *content_type, const char *headers,
                   const char *body, size_t length) {
    const char *origin = http_request_header(request->auth.http, "origin");
    struct buffer lines = {0};
    buffer_text(&lines, headers);
    cors_append_headers(&request->routes->config->cors_origins, &route_cors, origin, status == 204, &lines);
    http_exchange_respond(request->auth.exchange, status, content_type, lines.bytes, body, length);
    buffer_free(&lines);
}

void route_fail(const struct route_request *request, int status, const char *problem) {
    const char *headers = status == 401   ? "Cache-Control: no-store\r\nWWW-Authenticate: Bearer realm=\"rowbell\"\r\n"
                          : status == 405 ? "Cache-Control: no-store\r\nAllow: GET, HEAD, OPTIONS\r\n"
                          : status == 503 ? "Cache-Control: no-store\r\nRetry-After: 1\r\n"
                                          : "Cache-Control: no-store\r\n";
    struct buffer body = {0};
    buffer_format(&body, "%s\n", problem);
    route_respond(request, status, "text/plain; charset=utf-8", headers, body.bytes, body.length);
    buffer_free(&body);
}
