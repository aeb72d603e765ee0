// inbox: a webhook receiver on the loopback address, with its own subscription. It verifies and prints each request.
#pragma once
#include "cli/line/command.h"
#include <uv.h>

struct inbox {
    struct http_server *server;
    struct webhook_signer *signer; // NULL until the subscription exists
};

// Subscribes to the types of --inbox. cli must be connected. Call inbox_close even after a failure.
[[nodiscard]] bool inbox_init(struct inbox *inbox, uv_loop_t *loop, struct cli *cli, struct error *ret_error);
// Connects cli and removes the subscription. Accepts a zeroed inbox. The loop must run once more afterwards.
void inbox_close(struct inbox *inbox, struct cli *cli);
