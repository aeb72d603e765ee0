// webhook_body: the body of a webhook or of a broker's message, in each format. Pure.
#pragma once
#include "common/base/buffer.h"
#include "common/rules/settings.h"

struct webhook_event {
    const char *id, *type, *timestamp;
    const char *source;             // the id of the installation; may be NULL
    const char *subject;            // may be NULL
    const char *data;               // JSON text, taken as it is
    bool is_body;                   // data is the whole body already (schema/values/formats.sql)
    const char *traceparent;        // checked; may be NULL
    const char *scope;              // the first column of its scope, as stored; "*": all scopes; NULL: none
    const char *subscription_scope; // NULL if the subscription spans tenants
    bool is_sample;                 // it is made up, and its body says "test":true
};

// True if the message has its scope in a header. The receiver of a single tenant need not learn its internal name.
static inline bool webhook_event_has_scope_header(const struct webhook_event *event) {
    return event->scope && !event->subscription_scope;
}

// Appends the body that the settings `format` and `scope_in_body` ask for. Our own body is
// {"id","type","timestamp","subject","data"}. It is also that of events for which a format has no shape.
void webhook_body_write(struct buffer *body, const struct settings *settings, const struct webhook_event *event);
const char *webhook_body_type(const char *format);       // its content type; static
const char *webhook_body_array_type(const char *format); // the content type of an array of bodies
// The data of a row change is its address. Its type is "TABLE.OP".
void webhook_address_write(struct buffer *text, const char *type, const char *op, const char *key);
