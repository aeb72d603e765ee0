// webhook_body: the body of a webhook, in each format of the setting `format`. Pure.
#pragma once
#include "common/base/buffer.h"

struct webhook_event {
    const char *id, *type, *timestamp;
    const char *source;      // the id of the installation; may be NULL
    const char *subject;     // may be NULL
    const char *data;        // JSON text, taken as it is
    bool is_body;            // data is the whole body already (schema/subscriptions/formats.sql)
    bool is_sample;          // it is made up, and its body says "test":true
    const char *traceparent; // checked; may be NULL
};

// format may be NULL. Our own body is {"id","type","timestamp","subject","data"}. It is also that of events for which
// a format has no shape.
void webhook_body_write(struct buffer *body, const char *format, const struct webhook_event *event);
const char *webhook_body_type(const char *format); // its content type; static
// The data of a row change is its address. Its type is "TABLE.OP".
void webhook_address_write(struct buffer *text, const char *type, const char *op, const char *key);
