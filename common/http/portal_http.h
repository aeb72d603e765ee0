// portal_http: what the portal shares with a gateway that forwards to it.
#pragma once
#include "common/base/buffer.h"

#define PORTAL_PATH "/portal" // on a port that it shares
#define PORTAL_POLL "receive" // the operation that may wait for events, and the last part of its path
#define PORTAL_PROBLEM_TYPE "application/problem+json"
// The only headers of a request that the portal reads.
#define PORTAL_HEADERS "authorization", "idempotency-key", "origin"

// The portal's HTTP server allows this many connections. A flood can occupy only a part of them.
constexpr int PORTAL_CONNECTIONS = 4000;
// Returns how many requests a gateway forwards at once. Each takes two descriptors, and half of all stay for streams.
// The portal lets half as many polls wait, so that they never keep a page out.
size_t portal_requests_most(void);

// Appends the body of an error (RFC 9457). detail NULL: the usual sentence for the status.
void portal_problem_append(struct buffer *json, int status, const char *detail);
