// condition_watch: counts how often each condition was slow in this relay, and decides which ones to skip. Pure.
//
// A condition that was slow three times is put aside. rowbell.condition_put_aside records that for all relays. A lock
// on the subscription's row can prevent that write, so the relay also remembers it here. The database gives each
// condition a key, which changes when the condition changes.
#pragma once
#include <stddef.h>
#include <stdint.h>

constexpr int CONDITION_KEY_BYTES = 32; // including the terminator
constexpr int CONDITION_WATCH_SLOTS = 64;
constexpr int CONDITION_SLOW_MOST = 3;          // then it is aside
constexpr int CONDITION_FORGET_MS = 10 * 60000; // after it was slow last

struct condition_watch {
    struct condition_watched {
        char key[CONDITION_KEY_BYTES]; // "": free
        int slow;
        uint64_t slow_at_ms;
    } slots[CONDITION_WATCH_SLOTS]; // when full, the least recently slow one is replaced
};

// Counts one slow evaluation. Returns true if this one puts the condition aside.
bool condition_watch_slow(struct condition_watch *watch, const char *key, uint64_t now_ms);
// Writes the keys of the conditions that are aside (views). Returns their number.
size_t condition_watch_aside(struct condition_watch *watch, uint64_t now_ms,
                             const char *ret_keys[static CONDITION_WATCH_SLOTS]);
// Call this when the database has recorded all conditions that are aside. An operator may enable one again there; one
// more slow evaluation then puts it aside again.
void condition_watch_recorded(struct condition_watch *watch);
