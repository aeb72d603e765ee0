#include "common/webhook/webhook_body.h"
#include "common/rules/formats.h"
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

// Returns NULL if the event has no value for the member.
static const char *value_of(const struct format_member *member, const struct webhook_event *event) {
    const char *const facts[] = {[FACT_CONSTANT] = member->constant,
                                 [FACT_ID] = event->id,
                                 [FACT_TYPE] = event->type,
                                 [FACT_TIME] = event->timestamp,
                                 [FACT_SUBJECT] = event->subject,
                                 [FACT_TRACEPARENT] = event->traceparent,
                                 [FACT_SOURCE] = event->source ? event->source : "rowbell",
                                 [FACT_TEST] = event->is_sample ? "true" : nullptr,
                                 [FACT_DATA] = event->data,
                                 [FACT_SCOPE] = event->scope};
    return facts[member->fact];
}

static void write_string(struct buffer *body, const char *value) {
    if (value) {
        buffer_json_string(body, value, strlen(value));
    } else {
        buffer_text(body, "null");
    }
}

// Leaves out the closing brace. rowbell.body_text reads the same members, for `job show --body`.
static void write_envelope(struct buffer *body, const struct format *format, const struct webhook_event *event) {
    const char *start = "{\"";
    for (const struct format_member *member = format->envelope; member->name; member++) {
        const char *value = value_of(member, event);
        if ((!value || !*value) && (format->omits_empty || member->fact == FACT_TEST)) {
            continue;
        }
        buffer_text(body, start);
        buffer_text(body, member->name);
        buffer_text(body, "\":");
        if (member->fact == FACT_DATA || member->fact == FACT_TEST) {
            buffer_text(body, value);
        } else {
            write_string(body, value);
        }
        start = ",\"";
    }
}

static bool names_scope(const struct format *format) {
    const struct format_member *member = format->envelope;
    while (member->name && member->fact != FACT_SCOPE) {
        member++;
    }
    return member->name;
}

void webhook_body_write(struct buffer *body, const struct settings *settings, const struct webhook_event *event) {
    const struct format *format = format_find(settings->format);
    if ((format->is_bare || event->is_body) && !settings->scope_in_body) {
        buffer_text(body, event->data);
        return;
    }
    if (event->is_body) {
        buffer_append(body, event->data, strlen(event->data) - strlen("}"));
    } else {
        write_envelope(body, format, event);
    }
    if (settings->scope_in_body && (event->is_body || !names_scope(format)) && (event->scope || !format->omits_empty)) {
        buffer_text(body, ",\"scope\":");
        write_string(body, event->scope);
    }
    buffer_char(body, '}');
}
