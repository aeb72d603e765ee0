// portal_route: with --forward-portal, passes the requests below /portal/ to a portal, so that both share one port.
//
// Each request has a connection of its own, which the portal closes after its answer. The client's connection stays
// with the gateway, because its next request may be for the stream. Cookies are not passed on: one may be the stream's
// token. The portal's limits do not depend on the client's address, so that is not passed on either.
#pragma once
#include "gateway/http/route.h"

// address: ADDRESS:PORT. Free the result with free(), when the loop has ended.
[[nodiscard]] struct portal_route *portal_route_new(uv_loop_t *loop, const char *address, struct error *ret_error);
bool portal_route_has(const char *path);
void portal_route_forward(const struct route_request *request);
// An http_refuser. Only the portal takes bodies, so one that is too large is refused in the portal's format.
void portal_route_refuse(struct http_exchange *exchange, int status);
