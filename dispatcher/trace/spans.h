// spans: describes the attempts of a lane as spans in their writers' traces, by OpenTelemetry's semantic conventions
// for messaging and HTTP.
//
//   the writer's span
//    |- wait NAME    from the write to the first attempt
//    |- POST         each attempt; `send NAME` for a broker or an index
//    |   '- the receiver's span
//
// A batch is one request for several traces. It is a span that links them, and each event has a `send NAME` that links
// back. A span has nothing of an event but its id and type, and nothing of a URL but its origin.
#pragma once
#include "common/db/database_clock.h"
#include "dispatcher/lane/lane.h"
#include "dispatcher/trace/otlp.h"

struct spans {
    struct otlp *otlp;                  // NULL: tracing is off
    const struct database_clock *clock; // borrows; a wait begins at a time of the database, so all spans use its clock
};

struct lane_tracer spans_port(struct spans *spans);      // zeroed if tracing is off
void spans_close(struct spans *spans, uint64_t most_ms); // as otlp_close; attempts that end later have no span
