// housekeeper: periodic chores. It prunes events, attempts, the stream log and the jobs of removed subscriptions,
// disables endpoints that have failed for days, unblocks subjects, alerts about backlogs, and queues index rebuilds
// after a failover.
//
// Every dispatcher has one, and a session lock lets one of them work at a time. It works in small steps on its own
// session, so deliveries never wait for it. Each step is an SQL function (most are in schema/housekeeping) that is safe
// to run at any time.
#pragma once
#include "common/base/error.h"
#include <uv.h>

struct housekeeper;

struct housekeeper_options {
    const char *url, *direct_url; // copied; the second may be NULL
    long keep_events_ms, keep_attempts_ms, keep_stream_ms;
    const char *secret_key; // for the sealer, which shares the session; may be NULL
};

// Does not report an unavailable database; the lanes do that.
struct housekeeper *housekeeper_new(uv_loop_t *loop, const struct housekeeper_options *options);
void housekeeper_close(struct housekeeper *housekeeper, void (*on_closed)(void *arg), void *arg); // NULL is allowed
