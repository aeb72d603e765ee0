// brand: the name, colour and logo that the page shows, and its way back. They are read once, at the start.
#pragma once
#include "portal/config.h"

struct brand {
    struct buffer json; // the body of /brand.json
    struct buffer logo;
    const char *logo_type; // NULL: there is no logo
};

// The brand must be zeroed. Close it also after a failure.
[[nodiscard]] bool brand_init(struct brand *brand, const struct portal_config *config, struct error *ret_error);
void brand_close(struct brand *brand);
