// outbound: requests from this machine to the target of a subscription, under the rules of a dispatcher. The command
// has the flags of OUTBOUND_OPTIONS.
#pragma once
#include "cli/line/command.h"
#include "common/http/http_client.h"

struct outbound {
    struct egress_policy egress, customer_egress;
    struct http_proxy proxy;
    char *ca_file; // owned, or NULL: the path that the TLS library gets
    bool ca_only;
};

// Returns the name of one of these flags that was given, or NULL.
const char *outbound_flag_given(const struct cli *cli);
// Applies ROWBELL_DNS_SERVERS, and reads these flags, or else their variables. *ret_outbound must be zeroed before.
// Close it in any case.
[[nodiscard]] bool outbound_read(const struct cli *cli, struct outbound *ret_outbound, struct error *ret_error);
void outbound_close(struct outbound *outbound);
// Fails if the database, or this subscription, belongs to another environment than ROWBELL_ENVIRONMENT.
[[nodiscard]] bool outbound_check_environment(struct cli *cli, const char *subscription, struct error *ret_error);
// Returns an owned client, which keeps outbound.
struct http_client *outbound_client_new(uv_loop_t *loop, const struct outbound *outbound);
