// receipts_route: GET /receipts/{token}?wait=2s&for=index reports the progress of one transaction
// (docs/events/receipts.md).
//
// It answers when the changes are fanned out (for=index: and indexed), when the wait ends, or at once if too many
// requests wait. All waiters share one statement, on a connection of readers.h.
#pragma once
#include "gateway/http/route.h"
#include "gateway/readers.h"

#define RECEIPTS_PATH "/receipts/"

struct receipts_route *receipts_route_new(uv_loop_t *loop, struct readers *readers); // keeps readers
void receipts_route_get(const struct route_request *incoming);
// Answers the waiters with 503. Call it after auth_close.
void receipts_route_close(struct receipts_route *receipts);
// Call it after the loop has ended, because auth may answer until then.
void receipts_route_free(struct receipts_route *receipts);
