#include "common/webhook/webhook_body.h"
#include <string.h>

void webhook_address_write(struct buffer *text, const char *type, const char *op, const char *key) {
    buffer_text(text, "{\"table\":");
    buffer_json_string(text, type, strlen(type) - strlen(op) - 1);
    buffer_text(text, ",\"key\":");
    buffer_json_string(text, key, strlen(key));
    buffer_text(text, ",\"op\":\"");
    buffer_text(text, op);
    buffer_text(text, "\"}");
}

static bool is_cloudevents(const char *format) {
    return format && strcmp(format, "cloudevents") == 0;
}

static void write_member(struct buffer *body, const char *start, const char *value) {
    buffer_text(body, start);
    if (value) {
        buffer_json_string(body, value, strlen(value));
    } else {
        buffer_text(body, "null");
    }
}

// CloudEvents 1.0 in the structured mode of its JSON format. An optional attribute must not be empty.
static void write_cloudevents_attributes(struct buffer *body, const struct webhook_event *event) {
    write_member(body, ",\"time\":", event->timestamp);
    if (event->subject && *event->subject) {
        write_member(body, ",\"subject\":", event->subject);
    }
    if (event->traceparent) {
        write_member(body, ",\"traceparent\":", event->traceparent);
    }
    write_member(body, ",\"source\":", event->source ? event->source : "rowbell");
    buffer_text(body, ",\"specversion\":\"1.0\",\"datacontenttype\":\"application/json\"");
}

// Our own body or that of CloudEvents, without its closing brace.
static void write_envelope(struct buffer *body, const char *format, const struct webhook_event *event) {
    write_member(body, "{\"id\":", event->id);
    write_member(body, ",\"type\":", event->type);
    if (is_cloudevents(format)) {
        write_cloudevents_attributes(body, event);
    } else {
        write_member(body, ",\"timestamp\":", event->timestamp);
        write_member(body, ",\"subject\":", event->subject);
    }
    buffer_text(body, event->is_sample ? ",\"test\":true,\"data\":" : ",\"data\":");
    buffer_text(body, event->data);
}

void webhook_body_write(struct buffer *body, const struct settings *settings, const struct webhook_event *event) {
    bool is_debezium = settings->format && strcmp(settings->format, "debezium") == 0;
    if ((is_debezium || event->is_body) && !settings->scope_in_body) {
        buffer_text(body, event->data);
        return;
    }
    if (is_debezium) { // the data may be no object, or have a member `scope` of its own
        buffer_text(body, "{\"payload\":");
        buffer_text(body, event->data);
    } else if (event->is_body) {
        buffer_append(body, event->data, strlen(event->data) - strlen("}"));
    } else {
        write_envelope(body, settings->format, event);
    }
    if (settings->scope_in_body && (event->scope || !is_cloudevents(settings->format))) {
        write_member(body, ",\"scope\":", event->scope);
    }
    buffer_char(body, '}');
}

const char *webhook_body_type(const char *format) {
    return is_cloudevents(format) ? "application/cloudevents+json" : "application/json";
}

const char *webhook_body_array_type(const char *format) {
    return is_cloudevents(format) ? "application/cloudevents-batch+json" : "application/json";
}
