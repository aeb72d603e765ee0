// resolver: resolves names with c-ares on the loop, for endpoints, Redis and PostgreSQL alike. No thread waits for a
// name server, and a slow name does not delay others. For caching and the order of lookups, see
// common/net/name_cache.h.
//
// One resolver for each loop, shared by all its users.
#pragma once
#include "common/base/error.h"
#include "common/net/name_cache.h"
#include <uv.h>

struct resolver;
struct resolver_wait;

// One of answer (view) and error is NULL. A failure is ERROR_CONNECT, "dns nxdomain: HOST: there is no such name".
typedef void resolver_done(void *arg, const struct resolver_answer *answer, const struct error *error);

// Name servers instead of those of /etc/resolv.conf: "192.0.2.53,[2001:db8::53]:5353". NULL or "": none. For resolvers
// made from now on.
[[nodiscard]] bool resolver_set_servers(const char *servers, struct error *ret_error);

struct resolver *resolver_get(uv_loop_t *loop);   // the first call creates it
void resolver_release(struct resolver *resolver); // waits of this user must have ended. NULL is allowed

// Also accepts IP literals. ours: the host is a server configured by the operator. Unless the wait is cancelled, done
// is called exactly once, after this call returns. The wait is invalid afterwards.
struct resolver_wait *resolver_lookup(struct resolver *resolver, const char *host, bool ours, resolver_done *done,
                                      void *arg);
enum name_fault resolver_fault(const struct resolver_wait *wait); // call it from done; NAME_FOUND with an answer
void resolver_cancel(struct resolver_wait *wait);                 // NULL is allowed
// Answers without waiting for an IP address or a cached name. False: a look-up is needed.
bool resolver_peek(struct resolver *resolver, const char *host, struct resolver_answer *ret_answer);
// 0: resolver_lookup would answer at once, with addresses or a fault. Else the name is being looked up from now on, and
// the result is the number of milliseconds to wait before asking again.
unsigned resolver_wait_ms(struct resolver *resolver, const char *host);

void resolver_address_text(const union resolver_address *address, char ret_text[INET6_ADDRSTRLEN]); // no brackets
