// api: takes each request of the API to the database and back, so that no customer delays another (G7).
#pragma once
#include "portal/pool.h"
#include "portal/reply.h"
#include "portal/routes.h"

// The HTTP server must allow this many connections. A flood can occupy only a part of them.
enum { API_CONNECTIONS = 4000 };

// Keeps the pool. customer_rate is that of --customer-rate.
struct api *api_new(uv_loop_t *loop, struct pool *pool, long customer_rate);
// Answers exactly once, now or later. Copies the reply.
void api_handle(struct api *api, const struct route *route, const struct reply *reply);
void api_free(struct api *api); // no request may be open; NULL is allowed
