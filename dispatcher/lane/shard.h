// shard: which of the 64 shards this process owns, and which it should own. Pure: the store takes the locks.
//
// The session that holds a shard's advisory lock owns the shard. Each dispatcher aims at ceil(64 / dispatchers) shards,
// unless it stops or cannot work (standing.h).
// A shard that was just taken must settle before it is claimed for, because its former owner may still be sending:
//
//   UNOWNED --> TAKEN --> LOADING --> LOADED --> COUNTING --> ACTIVE <--> LEAVING --> UNOWNED
//                         its subscriptions      leases of                no claims; released
//                         are read again         former owners            unless it is pinned
//
// A process that aims at no shards also releases those that settle. A lost session makes every shard UNOWNED
// (shard_set_init). A set of shards is a mask with one bit for each.
#pragma once
#include "common/rules/shards.h"
#include <stdint.h>

constexpr uint64_t ALL_SHARDS = UINT64_MAX;

static inline int shard_of(int subscription_id) {
    return (int)((unsigned)subscription_id % SHARD_COUNT);
}
static inline uint64_t shard_bit(int shard) {
    return (uint64_t)1 << shard;
}
static inline int shard_count(uint64_t shards) {
    return __builtin_popcountll(shards);
}
static inline int shard_share(int dispatchers) {
    return (SHARD_COUNT + dispatchers - 1) / dispatchers;
}

enum shard_state {
    SHARD_UNOWNED,
    SHARD_TAKEN,
    SHARD_LOADING,
    SHARD_LOADED,
    SHARD_COUNTING,
    SHARD_ACTIVE,
    SHARD_LEAVING,
    SHARD_STATES
};

struct shard_set {
    uint64_t in[SHARD_STATES]; // each shard is in exactly one
};

void shard_set_init(struct shard_set *set);
// Moves those of `shards` that are in the state `from`, and returns them.
uint64_t shard_move(struct shard_set *set, uint64_t shards, enum shard_state from, enum shard_state to);
uint64_t shard_set_owned(const struct shard_set *set);
uint64_t shard_set_settling(const struct shard_set *set);

struct shard_view {
    uint64_t held;   // by any session
    uint64_t busy;   // with our jobs in flight; they leave last
    uint64_t pinned; // another process must not serve them beside those jobs
};

struct shard_plan {
    uint64_t release; // they are UNOWNED already
    uint64_t take;    // free now
};

// Decides how to get to `target` shards after a survey, and moves those that leave. `offset` differs between processes,
// so two new processes do not race for the same shards.
struct shard_plan shard_plan(struct shard_set *set, int target, struct shard_view view, int offset);
