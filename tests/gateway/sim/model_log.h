// model_log: rowbell.stream_log and its appender. It also remembers pruned and lost entries, for the invariants.
#pragma once
#include "gateway/stream/stream_source.h"

constexpr int ENTRIES_MOST = 300;

struct model_entry {
    struct stream_entry entry; // its key is its index
    char key[12];
    int parent; // the index of its predecessor
    bool lost;  // by a failover
    uint64_t committed_ms;
};

extern struct model_log {
    struct model_entry entries[ENTRIES_MOST]; // in the order of their appends
    int count, oldest, newest;
    int durable;             // no failover loses this entry or an older one
    int64_t clock_offset_ms; // of the primary
    bool new_timeline;
} model_log;

void model_log_start(void);
const struct model_entry *model_log_append(void);
void model_log_prune(unsigned kept);
void model_log_fail_over(unsigned lost);
bool model_log_follows_milestone(int index, int64_t position); // the position is a milestone just before this entry
// lag_ms: how far the standby that answers is behind; 0 for the primary.
struct stream_page model_log_read(const struct stream_read *read, uint64_t lag_ms);
