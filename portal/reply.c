#include "portal/reply.h"
#include "common/http/cors.h"
#include "common/http/portal_http.h"
#include <string.h>

// No credentials are allowed, because the portal uses no cookies.
static const struct cors_grant cors = {
    .always = "Access-Control-Expose-Headers: Retry-After\r\n",
    .preflight = "Access-Control-Allow-Methods: GET, HEAD, POST, PATCH, DELETE\r\n"
                 "Access-Control-Allow-Headers: Authorization, Content-Type, Idempotency-Key\r\n",
};

void reply_send(const struct reply *reply, int status, const char *content_type, const char *body, size_t length) {
    struct buffer headers = {0};
    buffer_format(&headers,
                  "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n"
                  "Content-Security-Policy: %s\r\n",
                  reply->policy ? reply->policy : "default-src 'none'; frame-ancestors 'none'");
    if (reply->allow) {
        buffer_format(&headers, "Allow: %s\r\n", reply->allow);
    }
    if (status == 401) {
        buffer_text(&headers, "WWW-Authenticate: Bearer\r\n");
    }
    if (status == 429 || status == 503) {
        buffer_format(&headers, "Retry-After: %d\r\n", reply->retry_after_s > 0 ? reply->retry_after_s : 1);
    }
    if (reply->request) {
        cors_append_headers(reply->origins, &cors, http_request_header(reply->request, "origin"),
                            strcmp(reply->request->method, "OPTIONS") == 0, &headers);
    }
    http_exchange_respond(reply->exchange, status, content_type, headers.bytes, body, length);
    buffer_free(&headers);
}

void reply_json(const struct reply *reply, int status, const char *json) {
    if (json) {
        reply_send(reply, status, status >= 400 ? PORTAL_PROBLEM_TYPE : "application/json", json, strlen(json));
    } else {
        reply_send(reply, status, nullptr, "", 0);
    }
}

void reply_problem(const struct reply *reply, int status, const char *detail) {
    struct buffer json = {0};
    portal_problem_append(&json, status, detail);
    reply_json(reply, status, json.bytes);
    buffer_free(&json);
}

void reply_refusal(struct http_exchange *exchange, int status) {
    reply_problem(&(struct reply){.exchange = exchange}, status, nullptr);
}
