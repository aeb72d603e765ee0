#include "common/broker/redis/redis_replicas.h"
#include "common/base/memory.h"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
// Only those that have replicas.
static struct primary {
    UT_hash_handle hh;
    char address[sizeof(struct broker_host)];
    unsigned listed, awaited;
    uint64_t short_ms;   // since when WAIT falls short; 0: it does not
    uint64_t recount_ms; // when the listed ones that do not count are asked again; 0: all count
} *primaries;

static struct primary *lock_primary(const struct broker_host *host) {
    struct primary *primary, fresh = {0};
    snprintf(fresh.address, sizeof fresh.address, "%s:%s", host->name, host->port);
    pthread_mutex_lock(&mutex);
    HASH_FIND_STR(primaries, fresh.address, primary);
    if (!primary) {
        primary = memory_alloc(sizeof *primary);
        *primary = fresh;
        HASH_ADD_STR(primaries, address, primary);
    }
    return primary;
}

// Returns how many replicas count.
static unsigned unlock_primary(struct primary *primary) {
    unsigned awaited = primary->awaited;
    if (primary->listed <= awaited) {
        primary->recount_ms = 0;
    }
    if (primary->listed == 0 && awaited == 0) {
        HASH_DEL(primaries, primary);
        free(primary);
    }
    pthread_mutex_unlock(&mutex);
    return awaited;
}

unsigned redis_replicas_awaited(const struct broker_host *host, const char *info) {
    struct primary *primary = lock_primary(host);
    primary->listed = 0;
    // A replica's line is "slave0:ip=10.0.0.2,port=6379,state=online,offset=42,lag=1".
    for (const char *at = info; (at = strstr(at, ",state=online")); at++) {
        primary->listed++;
    }
    if (primary->recount_ms == 0) {
        primary->awaited = MAX(primary->awaited, primary->listed);
    }
    return unlock_primary(primary);
}

unsigned redis_replicas_to_recount(const struct broker_host *host, uint64_t now_ms) {
    struct primary *primary = lock_primary(host);
    unsigned listed = 0;
    if (primary->recount_ms > 0 && now_ms >= primary->recount_ms) {
        primary->recount_ms = now_ms + REDIS_REPLICA_RECOUNT_MS;
        listed = primary->listed;
    }
    unlock_primary(primary);
    return listed;
}

unsigned redis_replicas_confirmed(const struct broker_host *host, unsigned confirmed, uint64_t now_ms) {
    struct primary *primary = lock_primary(host);
    if (confirmed >= primary->awaited) {
        primary->awaited = confirmed;
        primary->short_ms = 0;
    } else if (primary->short_ms == 0) {
        primary->short_ms = now_ms;
    } else if (now_ms >= primary->short_ms + REDIS_REPLICA_GRACE_MS) {
        primary->awaited = confirmed;
        primary->short_ms = 0;
        primary->recount_ms = now_ms + REDIS_REPLICA_RECOUNT_MS;
    }
    return unlock_primary(primary);
}

uint64_t redis_replicas_grace_ms(const struct broker_host *host, uint64_t now_ms) {
    struct primary *primary = lock_primary(host);
    uint64_t end_ms = primary->short_ms > 0 ? MAX(primary->short_ms + REDIS_REPLICA_GRACE_MS, now_ms + 1) : now_ms;
    unlock_primary(primary);
    return end_ms - now_ms;
}
