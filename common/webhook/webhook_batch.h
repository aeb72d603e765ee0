// webhook_batch: the body of one request, and the values of its headers. Pure.
//
// With the setting batch_size, the body is a JSON array of the events' own bodies. Without it, a request has exactly
// one event, and that event's body.
#pragma once
#include "common/webhook/webhook_body.h"

constexpr int WEBHOOK_BATCH_DIGEST_BYTES = 16;
constexpr int WEBHOOK_BATCH_ID_SIZE = sizeof "batch_" + 2UL * WEBHOOK_BATCH_DIGEST_BYTES;

// It starts as zeros, and keeps its memory from one request to the next.
struct webhook_batch {
    struct buffer body;
    // For the headers. It has a scope or a traceparent only if all events have the same. Borrows the events' texts.
    struct webhook_event shared;
    struct buffer id; // the events' ids; after webhook_batch_end, the id of the batch
    int count;
};

// Add the events in the order of their seqs, so that the same events always get the same id.
void webhook_batch_add(struct webhook_batch *batch, const struct settings *settings, const struct webhook_event *event);
// Completes `body` and `shared`. They are valid until the next add, which begins another request.
void webhook_batch_end(struct webhook_batch *batch, const struct settings *settings);
void webhook_batch_close(struct webhook_batch *batch);
