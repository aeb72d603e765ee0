// sink_webhook: sends a delivery as a signed HTTPS POST (Standard Webhooks 1.0). Each send is one attempt.
#pragma once
#include "common/base/error.h"
#include "common/db/database_clock.h"
#include "common/net/egress.h"
#include "dispatcher/lane/sink.h"
#include <stdbool.h>
#include <uv.h>

struct sink_webhook_options {
    const struct egress_policy *egress; // keeps
    const struct database_clock *clock; // keeps; the time for signatures, secret expiry and Retry-After
    bool allow_http;                    // for all subscriptions
    long max_connections;               // open at once, idle ones included; 0: the client's default
    const char *ca_file;                // PEM; NULL: the system's
    const char *secret_key; // ROWBELL_SECRET_KEY (common/webhook/seal.h); NULL: sealed secrets cannot be opened
};

// Fills *ret_sink; sink.close frees it all.
bool sink_webhook_init(struct sink *ret_sink, uv_loop_t *loop, const struct sink_webhook_options *options,
                       struct error *ret_error);
