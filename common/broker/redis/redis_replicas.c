#include "common/broker/redis/redis_replicas.h"
#include "common/base/memory.h"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
// Only those that have replicas.
static struct primary {
    UT_hash_handle hh;
    char address[sizeof(struct broker_host)];
    unsigned awaited;
    uint64_t missed_ms; // since when some of them are not listed; 0: all are
} *primaries;

struct listing {
    unsigned online, answering;
};

// A replica's line is "slave0:ip=10.0.0.2,port=6379,state=online,offset=42,lag=1". lag is its silence in seconds.
static struct listing read_info(const char *info) {
    struct listing listing = {0};
    for (const char *at = info; (at = strstr(at, "\nslave")); at++) {
        char line[512];
        snprintf(line, sizeof line, "%.*s", (int)strcspn(at, "\r"), at);
        const char *lag = strstr(line, ",lag=");
        if (strstr(line, ",state=online")) {
            listing.online++;
            listing.answering += !lag || strtoll(lag + strlen(",lag="), nullptr, 10) < REDIS_REPLICA_GRACE_MS / 1000;
        }
    }
    return listing;
}

static void update(struct primary *primary, struct listing listing, uint64_t now_ms) {
    primary->missed_ms = primary->missed_ms ? primary->missed_ms : now_ms;
    if (listing.online >= primary->awaited || now_ms >= primary->missed_ms + REDIS_REPLICA_GRACE_MS) {
        primary->awaited = listing.answering;
        primary->missed_ms = 0;
    }
}

unsigned redis_replicas_awaited(const struct broker_host *primary, const char *info, uint64_t now_ms) {
    struct primary *known, fresh = {0};
    snprintf(fresh.address, sizeof fresh.address, "%s:%s", primary->name, primary->port);
    pthread_mutex_lock(&mutex);
    HASH_FIND_STR(primaries, fresh.address, known);
    struct primary *state = known ? known : &fresh;
    update(state, read_info(info), now_ms);
    unsigned awaited = state->awaited;
    if (known && awaited == 0) {
        HASH_DEL(primaries, known);
        free(known);
    } else if (!known && awaited > 0) {
        known = memory_alloc(sizeof *known);
        *known = fresh;
        HASH_ADD_STR(primaries, address, known);
    }
    pthread_mutex_unlock(&mutex);
    return awaited;
}
