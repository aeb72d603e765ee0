// outbound: requests from this machine to the target of a subscription, under the rules of a dispatcher. The command
// has the flags of OUTBOUND_OPTIONS.
#pragma once
#include "cli/line/command.h"
#include "common/http/http_client.h"

struct outbound {
    struct egress_policy egress;
    struct http_proxy proxy;
};

// Returns the name of one of these flags that was given, or NULL.
const char *outbound_flag_given(const struct cli *cli);
// Applies ROWBELL_DNS_SERVERS, and reads --allow-egress and the proxy's flags, or else their variables. Close
// *ret_outbound in any case.
bool outbound_read(const struct cli *cli, struct outbound *ret_outbound, struct error *ret_error);
void outbound_close(struct outbound *outbound);
// Fails if the database, or this subscription, belongs to another environment than ROWBELL_ENVIRONMENT.
bool outbound_check_environment(struct cli *cli, const char *subscription, struct error *ret_error);
// Returns an owned client, which keeps outbound.
struct http_client *outbound_client_new(const struct cli *cli, uv_loop_t *loop, const struct outbound *outbound);
