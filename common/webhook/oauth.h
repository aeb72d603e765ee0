// oauth: sends the requests of one endpoint with an access token, which it gets by the client credentials grant
// (RFC 6749, section 4.4) and keeps in memory. The token request uses the HTTP client and the TLS settings of the
// request that needs it, so the same egress and proxy rules apply.
#pragma once
#include "common/http/http_client.h"
#include "common/rules/settings.h"
#include "common/rules/states.h"

struct oauth;

// Copies what it needs. The settings have a token URL, a client id and a deadline.
struct oauth *oauth_new(const struct settings *settings, const char *client_secret);
struct oauth *oauth_ref(struct oauth *oauth);
void oauth_unref(struct oauth *oauth); // NULL is allowed; requests in flight go on

struct oauth_occasion {
    bool is_requested; // as in struct token_use
    int64_t now_s;     // the database's Unix time, for a date in Retry-After
};

// Like http_client_send, which is all that it does if oauth is NULL. After a 401 or 403 it may send the request once
// more, with a new token (token_rule.h). The call's deadline covers all of that. Tokens are hidden in the outcome's
// response_head and location. Always pass the same client.
//
// If there is no token, the outcome has the code CODE_OAUTH_FAILED, and no status, peer or answer. Its failure is
// HTTP_CONNECT, so the job is tried again and the endpoint counts as failing.
void oauth_send(struct oauth *oauth, struct http_client *client, const struct http_call *call,
                struct oauth_occasion occasion, http_done *done, void *arg);
