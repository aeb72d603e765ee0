// otlp_settings: where spans go and how, from OpenTelemetry's standard variables (docs/operations/following.md).
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include "common/webhook/webhook_header.h"

struct otlp_settings {
    struct buffer url;                           // empty: tracing is off
    char *headers[WEBHOOK_HEADERS_MAX + 2];      // "name: value"; ends with NULL
    struct buffer authorities, certificate, key; // PEM; each may be empty
    struct json_object *resource;                // the attributes of this process, all strings
    long timeout_ms, delay_ms;
    long queue_spans, batch_spans;
    bool propagates; // receivers get the header traceparent without asking for it
};

// The error (ERROR_USAGE or ERROR_IO) names the variable, and never quotes a header's value. Close the settings also
// after a failure.
[[nodiscard]] bool otlp_settings_init(struct otlp_settings *settings, struct error *ret_error);
void otlp_settings_close(struct otlp_settings *settings);
