// config: the gateway's flags (config.def), and what must hold between them.
#pragma once
#include "common/base/config.h"
#include "common/base/error.h"
#include "common/http/http_proxy.h"

struct gateway_config {
    struct config_common common;
#define OPTION(kind, field, flag, fallback, argument, help) CONFIG_TYPE_##kind field;
#include "gateway/config.def"
#undef OPTION
    bool max_per_address_given; // set by gateway_config_check, like the next
    struct http_proxy outbound_proxy;
};

extern const struct config_program gateway_program;

// Refuses unsafe or invalid flags with ERROR_USAGE; the text names the flag and the remedy. Raises `buffer` to
// max_replay + 1 and fills in the connection limits. Call it after process_init, which raises the descriptor limit.
[[nodiscard]] bool gateway_config_check(struct gateway_config *config, struct error *ret_error);
