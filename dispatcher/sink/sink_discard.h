// sink_discard: reports every job as delivered and sends nothing. It is for benchmarks. Receivers never get these jobs,
// so the process requires --allow-discard.
#pragma once
#include "dispatcher/lane/sink.h"
#include <uv.h>

// Fills *ret_sink; sink.close frees it all.
void sink_discard_init(struct sink *ret_sink, uv_loop_t *loop);
