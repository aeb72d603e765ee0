#include "common/net/dead_addresses.h"
#include "common/base/clock.h"
#include <pthread.h>
#include <string.h>

constexpr int ENTRIES_MOST = 1024;
constexpr int MEMORY_MS = 3600000;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct entry {
    union resolver_address address;
    int port;
    uint64_t rank, until_ms; // rank 0: unused, like all that follow
} entries[ENTRIES_MOST];
static uint64_t last_rank;

// The port inside an address does not count.
static bool is_for(const struct entry *entry, const union resolver_address *address, int port) {
    if (entry->port != port || entry->address.any.sa_family != address->any.sa_family) {
        return false;
    }
    return address->any.sa_family == AF_INET6 ? memcmp(entry->address.v6.sin6_addr.s6_addr,
                                                       address->v6.sin6_addr.s6_addr, sizeof(struct in6_addr)) == 0
                                              : entry->address.v4.sin_addr.s_addr == address->v4.sin_addr.s_addr;
}

// The address's entry, or else an unused one, or else the oldest.
static struct entry *place_of(const union resolver_address *address, int port) {
    struct entry *oldest = entries;
    for (struct entry *entry = entries; entry < entries + ENTRIES_MOST; entry++) {
        if (entry->rank == 0 || is_for(entry, address, port)) {
            return entry;
        }
        oldest = entry->rank < oldest->rank ? entry : oldest;
    }
    return oldest;
}

void dead_addresses_add(const union resolver_address *address, int port) {
    pthread_mutex_lock(&mutex);
    struct entry *entry = place_of(address, port);
    *entry = (struct entry){*address, port, ++last_rank, clock_ms() + MEMORY_MS};
    pthread_mutex_unlock(&mutex);
}

uint64_t dead_addresses_rank(const union resolver_address *address, int port) {
    pthread_mutex_lock(&mutex);
    const struct entry *entry = place_of(address, port);
    uint64_t rank = is_for(entry, address, port) && clock_ms() < entry->until_ms ? entry->rank : 0;
    pthread_mutex_unlock(&mutex);
    return rank;
}

void dead_addresses_put_last(struct resolver_answer *answer, int port) {
    uint64_t ranks[RESOLVER_MAX_ADDRESSES] = {0};
    for (size_t i = 0; i < answer->count; i++) {
        union resolver_address address = answer->addresses[i];
        uint64_t rank = dead_addresses_rank(&address, port);
        size_t place = i;
        for (; place > 0 && ranks[place - 1] > rank; place--) {
            ranks[place] = ranks[place - 1];
            answer->addresses[place] = answer->addresses[place - 1];
        }
        ranks[place] = rank;
        answer->addresses[place] = address;
    }
}
