// webhook_body: the body of a webhook or of a broker's message, in each format. Pure.
#pragma once
#include "common/base/buffer.h"
#include "common/rules/settings.h"

struct webhook_event {
    const char *id, *type, *timestamp;
    const char *source;              // the id of the installation; may be NULL
    const char *subject;             // may be NULL
    const char *data;                // JSON text, taken as it is
    bool is_body;                    // data is the whole body already (schema/values/formats.sql)
    const char *traceparent;         // checked; may be NULL
    const char *attempt_traceparent; // replaces it in the header, so that the body is the same in each attempt; or NULL
    const char *scope;               // the first column of its scope, as stored; "*": all scopes; NULL: none
    const char *subscription_scope;  // NULL if the subscription spans tenants
    bool is_sample;                  // it is made up, and its body says "test":true
    // What a broker's message needs to know of the data.
    const char *backfill_table; // the published name or tracked type, for a backfill's row or end; else NULL
    const char *row_version;    // may be NULL; a recorded event has none, whatever its members are called
    bool is_collection;         // it is about any rows of its table, as that of a TRUNCATE is
};

// True if the message has its scope in a header. The receiver of a single tenant has nothing to route.
static inline bool webhook_event_has_scope_header(const struct webhook_event *event) {
    return event->scope && !event->subscription_scope;
}

// The value of the header traceparent, or NULL.
static inline const char *webhook_event_trace_header(const struct webhook_event *event) {
    return event->attempt_traceparent ? event->attempt_traceparent : event->traceparent;
}

// Appends the body that the settings `format` (common/rules/formats.def) and `scope_in_body` ask for.
void webhook_body_write(struct buffer *body, const struct settings *settings, const struct webhook_event *event);
// The data of a row change is its address. Its type is "TABLE.OP".
void webhook_address_write(struct buffer *text, const char *type, const char *op, const char *key);
