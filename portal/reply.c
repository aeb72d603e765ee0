#include "portal/reply.h"
#include "common/http/cors.h"
#include <string.h>

// No credentials are allowed, because the portal uses no cookies.
static const struct cors_grant cors = {
    .always = "Access-Control-Expose-Headers: Retry-After\r\n",
    .preflight = "Access-Control-Allow-Methods: GET, HEAD, POST, PATCH, DELETE\r\n"
                 "Access-Control-Allow-Headers: Authorization, Content-Type, Idempotency-Key\r\n",
};

_Static_assert(HTTP_BODY_MAX_BYTES == 64 * 1024, "the answer 413 and openapi.json state this limit");

static const struct problem {
    int status; // 0: any other
    const char *code, *detail;
} problems[] = {
    {401, "invalid_token", "This link has expired or is not valid. Ask for a new one."},
    {404, "not_found", "There is nothing at this path. /openapi.json lists the API's routes."},
    {405, "method_not_allowed", "This path takes only the methods in the Allow header."},
    {408, "malformed", "The request did not arrive in time."},
    {413, "too_large", "The body is larger than 64 KiB."},
    {414, "too_large", "The URL is too long."},
    {429, "rate_limited", "You have sent too many requests. Try again in a moment."},
    {431, "too_large", "The headers are too large."},
    {500, "internal", "The request failed on our side, and changed nothing."},
    {503, "unavailable", "The service is not available. Try again in a moment."},
    {0, "malformed", "The request is not valid HTTP/1.1, or uses a feature that is not supported."},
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
        reply_send(reply, status, status >= 400 ? "application/problem+json" : "application/json", json, strlen(json));
    } else {
        reply_send(reply, status, NULL, "", 0);
    }
}

void reply_problem(const struct reply *reply, int status, const char *detail) {
    const struct problem *problem = problems;
    while (problem->status != 0 && problem->status != status) {
        problem++;
    }
    const char *sentence = detail ? detail : problem->detail;
    struct buffer json = {0};
    buffer_format(&json, "{\"type\":\"about:blank\",\"title\":\"%s\",\"status\":%d,\"code\":\"%s\",\"detail\":",
                  http_status_reason(status), status, problem->code);
    buffer_json_string(&json, sentence, strlen(sentence));
    buffer_text(&json, ",\"field\":null}");
    reply_json(reply, status, json.bytes);
    buffer_free(&json);
}

void reply_refusal(struct http_exchange *exchange, int status) {
    reply_problem(&(struct reply){.exchange = exchange}, status, NULL);
}
