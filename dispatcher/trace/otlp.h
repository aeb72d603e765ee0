// otlp: sends spans to a collector, by OTLP over HTTP in its JSON encoding. OpenTelemetry has no library for C.
//
// Spans wait in a queue of a fixed size, and leave it in batches, one request at a time. While the queue is full, new
// spans are dropped and counted. So no caller ever waits, whatever the collector does.
#pragma once
#include "common/http/http_client.h"
#include <stdint.h>

constexpr int OTLP_LINKS_MOST = 128;

// Lower-case hexadecimal, as in a traceparent.
struct otlp_ids {
    char trace[33], span[17];
};

// It is left out if it has neither a text nor a number other than 0.
struct otlp_attribute {
    const char *key; // NULL ends a list
    const char *text;
    int64_t number;
};

struct otlp_span {
    struct otlp_ids ids;
    const char *parent; // a span's id; NULL for the root of a trace
    const char *name;
    enum : int { OTLP_INTERNAL = 1, OTLP_CLIENT = 3 } kind;
    int64_t start_us, end_us; // since 1970
    const char *error_type;   // NULL unless it has failed
    const struct otlp_attribute *attributes;
    const struct otlp_ids *links;
    int link_count, dropped_links;
};

struct otlp;

// Reads the variables. Returns NULL if they ask for no spans, or are wrong, which it logs: tracing stops no delivery.
// Of `client`, it takes only the proxy and the authorities.
struct otlp *otlp_new(uv_loop_t *loop, struct http_client_options client);
bool otlp_propagates(const struct otlp *otlp);                  // as in struct otlp_settings
void otlp_add(struct otlp *otlp, const struct otlp_span *span); // copies it
// Sends what is queued, until a request fails or most_ms are over. Then it frees itself. NULL is allowed.
void otlp_close(struct otlp *otlp, uint64_t most_ms);
