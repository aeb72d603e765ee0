// client_address: which client a request comes from, behind whatever proxies the operator trusts. Pure.
//
// The client is the connection's peer, unless that is a trusted proxy. Then the forwarded header (X-Forwarded-For, or
// Forwarded of RFC 7239) is read from the right, and the first untrusted address is the client. Addresses further left
// can be forged and are ignored.
#pragma once
#include "common/http/http_request.h"
#include "common/net/egress.h"

struct client_address {
    unsigned char bytes[16]; // IPv4-mapped, or the /64 of IPv6, because one host has a whole /64
    bool is_public;          // a private address may be an undeclared proxy
};

// forwarded: the header's name in lower case. peer: "10.1.2.3".
struct client_address client_address_of(const char *peer, const struct egress_policy *trusted, const char *forwarded,
                                        const struct http_request *request);
