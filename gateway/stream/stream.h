// stream: keeps the ring equal to the end of the log. Pure: its owner calls stream_tick at stream_due_ms.
//
// The feed offers entries as they are committed. An offered entry is appended if its predecessor is the head. The log
// is read when a predecessor is missing, after a hint, and at every check. So the feed only adds speed.
#pragma once
#include "gateway/stream/resume.h"
#include "gateway/stream/ring.h"
#include "gateway/stream/stream_source.h"
#include <stdint.h>

constexpr int STREAM_CHECK_MS = 1000; // head is compared with the log this often
constexpr int STREAM_POLL_MS = 200;   // and this often while the feed is down
constexpr int STREAM_GAP_WAIT_MS = 5; // for the predecessor of an entry
constexpr int STREAM_PAGE = 1000;     // rows in one read
constexpr int STREAM_LAG_MS = 5000;   // a log that ends before the head may be a standby that lags

struct stream;

struct stream_options {
    struct stream_source source;
    struct ring *ring; // borrows
    void *arg;         // for the callbacks; each may be NULL
    // The ring has reached the end of the log for the first time.
    void (*on_ready)(void *arg);
    // The log brought `count` entries that were not offered.
    void (*on_filled)(void *arg, size_t count);
    // The log no longer holds the old head. The new head is `held`: the newest position that ring and log share, or the
    // end of the log if they share nothing.
    void (*on_rewound)(void *arg, int64_t held, enum reset_reason reason);
};

struct stream *stream_new(const struct stream_options *options);
void stream_free(struct stream *stream); // no answer to a read may arrive afterwards

void stream_offer(struct stream *stream, const struct stream_entry *entry);
void stream_hint(struct stream *stream, int64_t newest); // the log reaches at least here
void stream_wake(struct stream *stream);                 // something was (re)connected: compare now
void stream_set_check_ms(struct stream *stream, unsigned check_ms);

uint64_t stream_due_ms(const struct stream *stream); // UINT64_MAX while a read is in flight
void stream_tick(struct stream *stream);
bool stream_is_ready(const struct stream *stream);
// Since when every read of the log has failed, or UINT64_MAX. Offered entries do not count: without the log, a feed
// that has lost entries looks like a quiet one.
uint64_t stream_failing_since_ms(const struct stream *stream);
