// node: one relay process. It is the real core on a relay_store that runs against the model outbox. Each operation
// takes several steps (sample, claim, commit, answer), and other transactions and faults come in between.
#pragma once
#include "relay/relay.h"
#include "tests/relay/sim/outbox.h"

constexpr int NODE_BATCH_SIZE = 6; // small, so that batches are often full

struct node;
typedef void node_step(struct node *node);

// Something that happens to a node later. Setting it again replaces the earlier step.
struct node_alarm {
    struct node *node;
    node_step *step; // NULL: not set
    uint64_t at_ms;
};

struct node {
    int id;
    struct relay relay;
    struct relay_store port;
    struct node_alarm session, timer, unlock, notify;
    bool holds_awake_lock;
    bool owes_pass; // since its last snapshot, it got a NOTIFY, or a writer committed and relied on its awake lock

    // Set by faults.
    bool sweeps_are_slow;
    int64_t entries_per_seq;                   // that a claim reads while sweeps are slow
    uint64_t commit_delay_ms, answer_delay_ms; // of the next transaction that has claimed events
    bool loses_answer;                         // of the same
    uint64_t disk_full_until_ms, deaf_until_ms;

    struct low_water_window window; // of the last pass
    struct node_operation {
        node_step *answer;
        uint64_t xid;
        const struct low_water_window *window; // NULL in a retry
        bool skips_slow;
        enum relay_suspects which;
        struct relay_suspect suspects[NODE_BATCH_SIZE];
        size_t suspect_count;
        int64_t claimed[NODE_BATCH_SIZE];
        int claimed_count;
        bool left_to_steps[OUTBOX_EVENTS + 1]; // by seq: events that wait below the base
        bool counted, poisoned;
        const struct error *error;
        struct relay_pass pass;
    } operation;
};

void node_start(struct node *node, int id, const struct relay_options *options);
// The sessions end, and the node connects again later. If it is killed, the core also loses its memory. The server
// rolls the open transaction back at once.
void node_disconnect(struct node *node, bool killed, uint64_t down_ms);
void node_on_commit(struct node *node, bool notifies); // a writer has committed
void node_check(const struct node *node);              // invariants
