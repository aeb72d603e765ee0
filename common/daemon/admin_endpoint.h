// admin_endpoint: /healthz (the loop is running), /readyz (work can make progress: 200 "ready" or 503 with the reason)
// and /metrics, on --admin-listen of every process.
//
// A process that cannot work says so here, and the gauge rowbell_working is then 0. /healthz ignores faults outside
// the process: all replicas may share them, and a restart would not help.
#pragma once
#include "common/base/error.h"
#include <uv.h>

struct admin_endpoint;

// Every function except _new accepts NULL and does nothing (the address is ""), because a stopping process has no
// endpoint.
[[nodiscard]] struct admin_endpoint *admin_endpoint_new(uv_loop_t *loop, const char *listen, struct error *ret_error);
const char *admin_endpoint_address(const struct admin_endpoint *admin);
// reason NULL: ready. Else a static text such as "database: not connected". Not ready ("starting") at first.
// Sets rowbell_working too.
void admin_endpoint_set_ready(struct admin_endpoint *admin, const char *reason);
// Sets only rowbell_working, for a process that must stay in its balancer while it cannot work.
void admin_endpoint_set_working(struct admin_endpoint *admin, bool working);
// Called before /metrics and /readyz are answered, so that both are fresh without timers. May be NULL.
void admin_endpoint_on_scrape(struct admin_endpoint *admin, void (*on_scrape)(void *arg), void *arg);
void admin_endpoint_close(struct admin_endpoint *admin);
