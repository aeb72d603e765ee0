// input: turns a request into the arguments of rowbell.portal_request. Pure.
//
// It refuses only what PostgreSQL could not take as text, or could read in two ways. SQL checks the meaning.
#pragma once
#include "common/base/error.h"
#include "common/http/http_request.h"
#include "portal/routes.h"

struct input {
    struct buffer parameters;    // owned; a JSON object of strings, from the path and the query
    const char *body;            // view of valid JSON, or NULL
    const char *idempotency_key; // view, or NULL
};

// Returns a view of the bearer token, or NULL if the request has nothing in the form of a token or a pull key.
const char *input_token(const struct http_request *request);
// The error is a sentence for the customer. The caller frees input->parameters, also after a failure.
[[nodiscard]] bool input_read(struct input *input, const struct route *route, const char *path,
                              const struct http_request *request, struct error *ret_error);
