// sinks: declares sink_NAME_init for each SINK row of common/rules/kinds.def. dispatcher/NAME/ defines it.
#pragma once
#include "common/base/error.h"
#include "common/db/database_clock.h"
#include "common/http/http_proxy.h"
#include "common/net/egress.h"
#include "dispatcher/lane/sink.h"
#include <uv.h>

// What the process offers to every sink. A sink copies the texts that it needs later.
struct sink_options {
    const char *url;                    // of the database
    const char *direct_url;             // bypasses a transaction pooler; may be NULL
    const struct egress_policy *egress; // keeps
    const struct database_clock *clock; // keeps; the time for signatures, secret expiry and Retry-After
    const char *ca_file;                // PEM, trusted besides the system's authorities; may be NULL
    bool ca_only;                       // trusts only ca_file
    const struct http_proxy *proxy;     // keeps; may be NULL
    const char *secret_key; // ROWBELL_SECRET_KEY (common/webhook/seal.h); NULL: sealed secrets cannot be opened
    bool allow_http;        // for all webhooks
    long max_connections;   // to webhooks, idle ones included; 0: the client's default
};

// Fills *ret_sink; sink.close frees it all.
typedef bool sink_init(struct sink *ret_sink, uv_loop_t *loop, const struct sink_options *options,
                       struct error *ret_error);

#define SINK(id, name, ...) sink_init sink_##name##_init;
#include "common/rules/kinds.def"
