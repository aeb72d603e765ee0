// admission: limits the streams and waiting requests per subject, per set of scopes and per address, so that one client
// cannot fill the gateway.
//
// A client beyond a limit is asked to reconnect later (events_route.h).
#pragma once
#include "gateway/auth/grant.h"
#include "gateway/config.h"
#include "gateway/http/client_address.h"

struct admission;
struct admission_share;

// The places that one stream or request holds. A zeroed ticket is empty.
struct admission_ticket {
    struct admission_share *shares[3];
};

struct admission *admission_new(const struct gateway_config *config); // keeps config
void admission_free(struct admission *admission);                     // give back every ticket first
// False: a bound is reached, and nothing is held; *ret_reason is "subject", "scopes" or "address", static.
[[nodiscard]] bool admission_take(struct admission *admission, const struct grant *grant,
                                  const struct client_address *address, struct admission_ticket *ret_ticket,
                                  const char **ret_reason);
// The same for a request that waits for auth. Returns false if its address already has `most`.
[[nodiscard]] bool admission_ask(struct admission *admission, const struct client_address *address, size_t most,
                                 struct admission_ticket *ret_ticket);
// The same for a request that waits for a receipt. It counts for its subject, or else for its address.
[[nodiscard]] bool admission_wait(struct admission *admission, const struct grant *grant,
                                  const struct client_address *address, size_t most,
                                  struct admission_ticket *ret_ticket);
void admission_give_back(struct admission *admission, struct admission_ticket *ticket); // zeroes it
