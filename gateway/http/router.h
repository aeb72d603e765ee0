// router: the table of the public port's paths, and the checks that apply to all of them.
#pragma once
#include "gateway/http/route.h"

// An http_handler; arg is the struct routes.
void router_handle(void *arg, struct http_exchange *exchange, const struct http_request *http);
