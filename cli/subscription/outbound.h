// outbound: requests from this machine to the target of a subscription, under the rules of a dispatcher. The command
// has the flags --allow-egress and --ca-file.
#pragma once
#include "cli/line/command.h"
#include "common/http/http_client.h"

// Applies ROWBELL_DNS_SERVERS, and reads --allow-egress or else ROWBELL_ALLOW_EGRESS. Close *ret_egress in any case.
bool outbound_read(const struct cli *cli, struct egress_policy *ret_egress, struct error *ret_error);
// Returns an owned client, which keeps egress.
struct http_client *outbound_client_new(const struct cli *cli, uv_loop_t *loop, const struct egress_policy *egress);
