// stream_source: the port between the gateway's core and the log. gateway/stream-source.md explains how to write one.
//
// A source has two halves. The log answers reads, and its answers are the truth. The feed pushes entries and hints to a
// listener; it may lose, repeat or reorder them.
#pragma once
#include "common/base/error.h"
#include "common/redis/stream_message.h"
#include "gateway/auth/event_filter.h"
#include "gateway/auth/scope_index.h"
#include <stddef.h>
#include <stdint.h>

struct stream_listener {
    void *arg;
    // The log can be read, for the first time or again.
    void (*on_up)(void *arg);
    void (*on_down)(void *arg, const struct error *error, bool first); // first: it was never up
    void (*on_change)(void *arg);               // pushes began or ended, or a failed read may work now
    void (*on_news)(void *arg, int64_t newest); // a hint that the log reaches this position
    void (*on_entry)(void *arg, const struct stream_entry *entry);
    void (*on_lag)(void *arg, double seconds); // the age of the oldest committed change that the log lacks
};

// Pointers are borrowed during the call.
struct stream_read {
    enum {
        READ_BEGIN,       // the position before the newest `limit` entries, or else the oldest position
        READ_NEWEST_HELD, // the newest of `positions` that the log holds, or else 0
        READ_AFTER,       // at most `limit` entries after `after`
        READ_MISSED,      // the same for one client: only up to `head`, and filtered
    } kind;
    size_t limit;
    const int64_t *positions; // `limit` of them
    int64_t after, head;
    int64_t since; // READ_AFTER: if the log holds `after`, `oldest` may ignore entries before this position
    const struct event_filter *filter; // NULL: no filter
    const struct scope_rights *rights; // NULL: all entries
    bool primary;                      // READ_MISSED: do not ask a standby
};

struct stream_page {
    int64_t position;                   // the whole answer to READ_BEGIN and READ_NEWEST_HELD
    bool holds;                         // the log holds `after`; otherwise there are no entries
    int64_t oldest, newest;             // of the log; if holds, READ_AFTER omits `newest` and a replay `oldest`
    const struct stream_entry *entries; // in order
    size_t count;
    // Only for READ_MISSED:
    bool holds_head;
    bool primary;     // a standby's log may end early, or belong to an abandoned history
    bool over_budget; // the filter would have to scan too many entries
};

// Called exactly once, never from inside the read. The arguments are views.
typedef void stream_read_done(void *arg, const struct stream_page *page, const struct error *error);
typedef void stream_keys_done(void *arg, const char *channel, const struct stream_keys *keys,
                              const struct error *error);

struct stream_source {
    void *arg;                     // the log
    uint64_t (*now_ms)(void *arg); // monotonic; the core's only clock
    void (*read)(void *arg, const struct stream_read *read, stream_read_done *done, void *done_arg);
    // The channel of pushed entries, and the keys that sign them. NULL if the log has no keys.
    void (*read_keys)(void *arg, stream_keys_done *done, void *done_arg);

    void *feed;
    void (*start)(void *feed, const struct stream_listener *listener); // once; copies the listener
    void (*overlooked)(void *feed, size_t count); // a read found entries that were not pushed; may be NULL
    bool (*is_up)(void *feed);                    // the log can be read; only the log's own source has this
    unsigned (*check_ms)(void *feed);             // how often to compare with the log; NULL: STREAM_CHECK_MS
    void (*close)(void *feed);                    // frees both halves; reads in flight get ERROR_CANCELLED
};
