// subscription_test: the test event of `subscription test`, for other commands.
#pragma once
#include "cli/secrets.h"
#include "cli/subscription/outbound.h"

// Sends the test event, and prints nothing. The error names the step that failed. Needs a connection.
[[nodiscard]] bool subscription_test_quietly(struct cli *cli, const struct outbound *outbound,
                                             const struct seal_keys *keys, const char *name, struct error *ret_error);
