// broker_row: what the data of an event says about its table and its row, in any format. Pure.
#pragma once
#include "common/base/json_span.h"
#include "common/webhook/webhook_body.h"

// True for a row of a backfill, and for the end of one.
bool broker_row_is_backfill(const struct webhook_event *event);
// Appends the published name of a backfill's table. Its subject cannot tell it, because a tenant may stand before it.
void broker_row_write_table(struct buffer *name, const struct webhook_event *event);
// True if the event is about any rows of its table, as that of a TRUNCATE is.
bool broker_row_is_collection(const struct webhook_event *event);
// Returns data.version. A domain event has none, whatever its members are called.
struct json_span broker_row_version(const struct webhook_event *event);
