// allowed_host: the Host names that are accepted with --auth none. This stops DNS rebinding: a site that points its
// name at this address passes the browser's origin check, but its requests still carry its own name.
#pragma once
#include "gateway/config.h"

// host is "name:port", or NULL if the header is absent (browsers always send it). Accepts localhost and its subdomains,
// IP addresses, and the names of --allow-host.
bool allowed_host(const struct config_list *allowed, const char *host);
