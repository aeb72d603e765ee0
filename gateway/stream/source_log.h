// source_log: the stream's log in PostgreSQL. Its feed is LISTEN.
//
// With direct_url, the log is followed there, and replays are read from url, which may be a pooler or a standby.
#pragma once
#include "common/daemon/heartbeat.h"
#include "gateway/readers.h"
#include "gateway/stream/stream_source.h"
#include <uv.h>

constexpr int STREAM_ID = 1; // the stream `default`

// Keeps both URLs and readers; direct_url may be NULL.
// needs_notify: there is no other feed, so every append must be announced.
struct stream_source source_log_new(uv_loop_t *loop, const char *url, const char *direct_url, struct readers *readers,
                                    bool needs_notify, struct heartbeat_report report);
