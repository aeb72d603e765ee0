// site: all that the public port serves: the API, the page's files, the brand and the probes.
#pragma once
#include "portal/api.h"
#include "portal/brand.h"

struct site {
    const struct portal_config *config;
    struct brand brand;
    struct buffer page_policy; // the page's Content-Security-Policy
    struct api *api;           // borrowed; the owner sets it, like the next member
    bool ready;
};

// Keeps config. Close the site also after a failure.
[[nodiscard]] bool site_init(struct site *site, const struct portal_config *config, struct error *ret_error);
void site_close(struct site *site);
// An http_handler; arg is the site.
void site_handle(void *arg, struct http_exchange *exchange, const struct http_request *request);
