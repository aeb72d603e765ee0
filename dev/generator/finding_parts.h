// finding_parts: what is made from doctor's findings (common/rules/findings.def).
#pragma once
#include "common/base/buffer.h"

// The table of docs/reference/doctor.md for one TOPIC.
void finding_parts_reference(struct buffer *text, const void *topic);
// The rows of `defined` in schema/status/doctor.sql.
void finding_parts_sql(struct buffer *text, const void *rows);
// The findings whose subscriptions the console can list.
void finding_parts_javascript(struct buffer *text, const void *rows);
