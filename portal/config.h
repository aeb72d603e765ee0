// config: the portal's flags (config.def), and what must hold between them.
#pragma once
#include "common/base/config.h"

struct portal_config {
    struct config_common common;
#define OPTION(kind, field, flag, fallback, argument, help) CONFIG_TYPE_##kind field;
#include "portal/config.def"
#undef OPTION
};

extern const struct config_program portal_program;

// Refuses unsafe or invalid flags with ERROR_USAGE; the text names the flag and the remedy.
[[nodiscard]] bool portal_config_check(const struct portal_config *config, struct error *ret_error);
