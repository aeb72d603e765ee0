#include "common/webhook/webhook_batch.h"
#include <assert.h>
#include <openssl/sha.h>
#include <string.h>

static const char *if_same(const char *text, const char *other) {
    return text && other && strcmp(text, other) == 0 ? text : nullptr;
}

void webhook_batch_add(struct webhook_batch *batch, const struct settings *settings,
                       const struct webhook_event *event) {
    assert(settings->batch_size > 0 || batch->count == 0);
    if (batch->count++ == 0) {
        buffer_clear(&batch->body);
        buffer_clear(&batch->id);
        batch->shared = *event;
    }
    if (settings->batch_size > 0) {
        buffer_char(&batch->body, batch->count == 1 ? '[' : ',');
        buffer_text(&batch->id, event->id);
        batch->shared.scope = if_same(batch->shared.scope, event->scope);
        batch->shared.traceparent = if_same(batch->shared.traceparent, event->traceparent);
    }
    webhook_body_write(&batch->body, settings, event);
}

// Receivers drop a request whose id they know. So the id is a digest of all events, and changes if a retry has others.
void webhook_batch_end(struct webhook_batch *batch, const struct settings *settings) {
    batch->count = 0;
    if (settings->batch_size == 0) {
        return;
    }
    buffer_char(&batch->body, ']');
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)batch->id.bytes, batch->id.length, digest);
    buffer_clear(&batch->id);
    buffer_text(&batch->id, "batch_");
    buffer_hex(&batch->id, digest, WEBHOOK_BATCH_DIGEST_BYTES);
    batch->shared.id = buffer_cstr(&batch->id);
}

void webhook_batch_close(struct webhook_batch *batch) {
    buffer_free(&batch->body);
    buffer_free(&batch->id);
}
