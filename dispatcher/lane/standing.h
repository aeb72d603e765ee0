// standing: how many shards this process should own, if it may be unable to work. Pure.
//
//   COUNTED --fault--> FAULTY --a peer has been counted for HAND_OVER_MS--> ASIDE
//      ^-----no fault----'                                                    |
//      '--------------no fault for return_ms, or no fault and no peer---------'
//
// Dispatchers divide the shards among those that are counted. The others keep what they have, and take what nobody
// else would. So a fault that all replicas share moves no shard, and leaves none without an owner.
#pragma once
#include <stdint.h>

constexpr int STANDING_HAND_OVER_MS = 10000; // replicas notice the start or the end of a shared fault within this time
constexpr int STANDING_RETURN_FIRST_MS = 5000; // doubles each time that the process stands aside again
constexpr int STANDING_RETURN_MOST_MS = 300000;

struct standing {
    enum { STANDING_COUNTED, STANDING_FAULTY, STANDING_ASIDE } state;
    const char *fault;  // the latest; NULL while it is counted
    uint64_t fault_ms;  // when that was last seen
    uint64_t needed_ms; // when it was last counted, or had no peer
    uint64_t return_ms; // how long it must be without a fault to come back
    bool is_own;        // as below
    int peers;
};

// What a survey has shown.
struct standing_view {
    int peers;         // other dispatchers that are counted
    const char *fault; // static; NULL if the process can work
    bool is_own;       // a peer is known not to share it
};

void standing_update(struct standing *standing, struct standing_view view, uint64_t now_ms);
// The number of shards to aim at, for a process that has `owned` now.
int standing_target(const struct standing *standing, int owned, uint64_t now_ms);
