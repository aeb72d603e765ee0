// events_route: GET /events.
//
// EventSource never reconnects after a status other than 200. So only an invalid request gets a 4xx. A valid request
// that cannot be served now (starting, draining, too many streams) gets 200 and a `retry:`, and is then closed.
#pragma once
#include "gateway/http/route.h"

void events_route_get(const struct route_request *incoming);
// Whether an Accept header, which may be NULL, allows text/event-stream. RFC 9110, 12.5.1.
bool accept_allows_stream(const char *accept);
