// auth: decides who may subscribe, and to what, by the method that --auth selects (docs/browsers/auth.md). It fails
// closed: only a clear yes admits a client. An expired credential is refused; it never gets a narrower stream.
//
// No credential, ticket or cookie reaches a log line, an error or an answer.
#pragma once
#include "gateway/auth/auth_request.h"
#include "gateway/config.h"

struct auth;

// Reads keys and certificates. ERROR_USAGE names the flag.
[[nodiscard]] struct auth *auth_new(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error);
void auth_check(struct auth *auth, struct auth_request *request); // keeps the request until its `done`
bool auth_is_open(const struct auth *auth);                       // --auth none: every grant is `open`
void auth_close(struct auth *auth); // waiting requests get AUTH_UNAVAILABLE; NULL is allowed
// Tries the callout or the URL of the JWK Set. Call it right after auth_new. With neither, the trial is done at once.
void auth_try_server(struct auth *auth, struct auth_trial trial);
