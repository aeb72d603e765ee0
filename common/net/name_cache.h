// name_cache: caches host names and schedules look-ups. Pure: resolver.c passes the time and sends the queries.
//
//   idle --name_queue--> queued --name_cache_next--> looking --name_answered, name_failed--> idle
//
// An answer is fresh for its TTL (5 s to 5 min). After that it is stale and looked up again; while that fails or takes
// longer than NAME_STALE_WAIT_MS the stale answer is served, for at most an hour, or indefinitely for names of our
// own servers. A failure is cached for 2 s, then 4, up to 30. Only NXDOMAIN or NODATA discards a stale answer.
// For our own servers, an answer is fresh for only 5 s and a failure is cached for only 2 s: while a container
// restarts, its name is gone, and it may come back with another address.
//
// Unanswered look-ups must not delay others. A look-up counts as quick until it is
// NAME_QUICK_MS old; at most NAME_QUICK_MOST are quick, so the next may start when older ones turn out to be slow.
// Names whose last look-up failed wait in a queue of their own. Names with an answer, and our own servers, go first.
#pragma once
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <uthash.h>

constexpr int RESOLVER_MAX_ADDRESSES = 16;
constexpr int NAME_TTL_LEAST_MS = 5000;
constexpr int NAME_TTL_MOST_MS = 300000; // also the maximum age of a connection
constexpr int NAME_STALE_MS = 3600000;
constexpr int NAME_STALE_WAIT_MS = 500;
constexpr int NAME_FAULT_FIRST_MS = 2000;
constexpr int NAME_FAULT_MOST_MS = 30000;
constexpr int NAME_QUICK_MS = 250;
constexpr int NAME_QUICK_MOST = 256;
constexpr int NAME_SUSPECT_MOST = 256;
constexpr int NAME_LOOKUPS_MOST = 4096;
constexpr int NAMES_MOST = 16384; // the oldest unused name is evicted first

union resolver_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
struct resolver_answer {
    union resolver_address addresses[RESOLVER_MAX_ADDRESSES]; // port 0; IPv4 first
    size_t count;
};

// The codes are what operators see: name_fault_code.
enum name_fault {
    NAME_FOUND,
    NAME_NXDOMAIN,
    NAME_NODATA,
    NAME_SERVFAIL,
    NAME_REFUSED,
    NAME_TIMEOUT,
    NAME_MALFORMED,
    NAME_UNREACHABLE,
    NAME_INVALID,
    NAME_BUSY,
    NAME_FAILED,
};

enum name_verdict { NAME_WAIT, NAME_KNOWN, NAME_FAULTY };
enum name_state { NAME_IDLE, NAME_QUEUED, NAME_LOOKING };

struct name {
    UT_hash_handle hh;
    struct name *prev, *next; // in a queue, or in `looking`
    enum name_state state;
    bool ours;           // not a receiver's: never evicted, and a stale answer stays usable
    bool used;           // since eviction last skipped it
    bool suspect, quick; // how the look-up counts
    uint64_t since_ms;   // queued or looking
    struct resolver_answer answer;
    uint64_t ttl_ms, fresh_until_ms;
    enum name_fault fault; // of the last look-up
    unsigned faults;       // in a row
    uint64_t faulty_until_ms;
    char host[];
};

struct name_cache {
    struct name *names;
    struct name *queue, *suspects, *looking;
    size_t looking_count, quick_count, suspect_count;
};

struct name *name_cache_find(const struct name_cache *cache, const char *host); // NULL: unknown
// Finds or adds the name. Returns NULL if the cache is full of pending look-ups.
struct name *name_cache_add(struct name_cache *cache, const char *host);
void name_cache_close(struct name_cache *cache);

enum name_verdict name_judge(const struct name *name, uint64_t now_ms);
// True if the name needs a look-up. A name in use is refreshed during the last fifth of its TTL.
bool name_is_due(const struct name *name, uint64_t now_ms);
void name_queue(struct name_cache *cache, struct name *name, uint64_t now_ms); // it must be idle
// Returns the next name to look up, or NULL if no look-up may start now.
struct name *name_cache_next(struct name_cache *cache, uint64_t now_ms);
void name_cache_tick(struct name_cache *cache, uint64_t now_ms); // quick ones become slow
void name_answered(struct name_cache *cache, struct name *name, const struct resolver_answer *answer, uint64_t ttl_ms,
                   uint64_t now_ms);
void name_failed(struct name_cache *cache, struct name *name, enum name_fault fault, uint64_t now_ms);

const char *name_fault_code(enum name_fault fault); // "nxdomain"
const char *name_fault_text(enum name_fault fault); // for people
