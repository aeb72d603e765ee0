// api: takes each request of the API to the database and back, so that no customer delays another (G7).
#pragma once
#include "common/http/portal_http.h"
#include "portal/job_watch.h"
#include "portal/pool.h"
#include "portal/reply.h"
#include "portal/routes.h"

// Keeps the pool and the watch. customer_rate is that of --customer-rate.
struct api *api_new(uv_loop_t *loop, struct pool *pool, struct job_watch *watch, long customer_rate);
// Answers exactly once, now or later. Copies the reply.
void api_handle(struct api *api, const struct route *route, const struct reply *reply);
void api_stop(struct api *api); // polls no longer wait for events
void api_free(struct api *api); // no request may be open; NULL is allowed
