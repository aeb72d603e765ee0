// reply: sends answers with the headers that all of the portal's answers have, and errors as problem+json (RFC 9457).
//
// Sending can run the handler for the connection's next request. Callers therefore update their state first.
#pragma once
#include "common/base/config.h"
#include "common/http/http_server.h"

// Where an answer goes. All pointers are borrowed until it is sent.
struct reply {
    struct http_exchange *exchange;
    const struct http_request *request; // NULL if it could not be read
    const char *path;                   // of the request, without --base-path
    const struct config_list *origins;  // --allow-origin
    const char *allow;                  // the value of an Allow header, or NULL
    const char *policy;                 // the Content-Security-Policy; NULL allows nothing
    int retry_after_s;                  // for 429 and 503; 0: one second
};

void reply_send(const struct reply *reply, int status, const char *content_type, const char *body, size_t length);
void reply_json(const struct reply *reply, int status, const char *json); // NULL: no body
// The status decides the problem's code. detail is a sentence for the customer; NULL takes the status's usual one.
void reply_problem(const struct reply *reply, int status, const char *detail);
void reply_refusal(struct http_exchange *exchange, int status); // an http_refuser
