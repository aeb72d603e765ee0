// auth_jwks: the keys of a JWK Set from a file or a URL. A file is followed (rotation.h), and a URL is read every
// --jwks-refresh. Both are also read when a token names an unknown key (at most every few seconds). While a URL is
// unavailable, the old keys stay valid for KEYS_LAST_MS.
#pragma once
#include "common/base/error.h"
#include "gateway/auth/auth_request.h"
#include "gateway/auth/jwt_keys.h"
#include "gateway/config.h"
#include <uv.h>

struct auth_jwks;
struct auth_jwks_waiter {
    struct auth_jwks_waiter *prev, *next;
    // Called after a reload; fresh is false if it failed. Never called from inside auth_jwks_wait.
    void (*done)(struct auth_jwks_waiter *waiter, bool fresh);
};

// A file that cannot be read is an error; a URL is read in the background.
[[nodiscard]] struct auth_jwks *auth_jwks_new(uv_loop_t *loop, const struct gateway_config *config,
                                              struct error *ret_error);
const struct jwt_keys *auth_jwks_keys(const struct auth_jwks *jwks); // view, until the loop's next turn; may have none
// Waits for a reading that starts from now on. False when too many wait already. The waiter is the caller's.
[[nodiscard]] bool auth_jwks_wait(struct auth_jwks *jwks, struct auth_jwks_waiter *waiter);
// Reports the first reading of a URL. For a file, or for NULL, the trial is done at once.
void auth_jwks_try(struct auth_jwks *jwks, struct auth_trial trial);
// Calls the waiters with fresh = false, and frees itself later. NULL is allowed.
void auth_jwks_close(struct auth_jwks *jwks);
