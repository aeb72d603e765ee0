#include "dispatcher/broker/destinations.h"
#include "common/base/memory.h"
#include "common/broker/broker.h"
#include <stdlib.h>
#include <sys/param.h>
#include <uthash.h>

constexpr int GAP_MS = 2;       // between two retries
constexpr int LATE_GAP_MS = 20; // the same after LATE_MS, because each retry is written to the database
constexpr int LATE_MS = 600000;
constexpr int DELAY_MOST_MS = 3600000;
constexpr int REVIEW_MS = 1000;
constexpr int MEMORY_MS = 60000; // longer than the last step of the retry schedule
constexpr int PROBE_REST = 3;    // on a shared line, others get this many times the duration of a probe

struct destination {
    UT_hash_handle hh;
    uint64_t since_ms, failed_ms; // its first and its latest failure
    uint64_t retry_ms;            // of the last of its retries
    bool busy;                    // it is counted in destinations.busy
    bool recovered;               // a message was stored after its latest failure
    bool silent;
    struct broker_fault *fault; // owned; that made it silent
    uint64_t probe_ms;          // no probe before this
    uint64_t aside_until_ms;    // also after a success, because only one of its partitions may be silent
    char name[];
};

// NULL if it has not failed lately.
static struct destination *find(const struct destinations *all, const char *name) {
    struct destination *destination;
    HASH_FIND_STR(all->by_name, name, destination);
    return destination;
}

// When the table is full, new ones share the entry "". It spaces their retries, and routes no message.
static struct destination *add(struct destinations *all, const char *name, uint64_t now_ms) {
    name = HASH_COUNT(all->by_name) < DESTINATIONS_MOST ? name : "";
    struct destination *destination = find(all, name);
    if (!destination) {
        destination = memory_alloc(sizeof *destination + strlen(name) + 1);
        memcpy(destination->name, name, strlen(name) + 1);
        destination->since_ms = now_ms;
        HASH_ADD_STR(all->by_name, name, destination);
    }
    return destination;
}

enum route destinations_route(struct destinations *all, struct broker_message *message, uint64_t now_ms) {
    struct destination *destination = find(all, message->destination);
    if (!destination || message->result != BROKER_OPEN) {
        return ROUTE_MAIN;
    }
    if (!destination->silent) {
        return now_ms < destination->aside_until_ms ? ROUTE_ASIDE : ROUTE_MAIN;
    }
    if (now_ms < MAX(destination->probe_ms, all->rest_until_ms) || all->probes >= DESTINATION_PROBES_MOST) {
        broker_message_end(message, BROKER_FAILED, destination->fault);
        return ROUTE_NONE;
    }
    destination->probe_ms = now_ms + 2 * BROKER_DEADLINE_MS; // in case its batch is given up
    all->probes++;
    return ROUTE_PROBE;
}

void destinations_review(struct destinations *all, uint64_t now_ms) {
    if (now_ms < all->review_ms) {
        return;
    }
    all->review_ms = now_ms + REVIEW_MS;
    all->busy = all->probes = 0;
    struct destination *destination, *next;
    HASH_ITER(hh, all->by_name, destination, next) {
        if (now_ms > destination->retry_ms + MEMORY_MS) {
            HASH_DEL(all->by_name, destination);
            free(destination->fault);
            free(destination);
        } else {
            destination->busy = destination->retry_ms > now_ms;
            all->busy += destination->busy;
            all->probes += destination->probe_ms > now_ms;
        }
    }
}

// Places one more retry behind the destination's others, and returns its delay. A single failure of a working
// destination does not wait for those that keep failing.
static uint64_t space_retry(struct destinations *all, struct destination *destination, uint64_t now_ms) {
    all->busy += !destination->busy;
    destination->busy = true;
    uint64_t sharers = destination->recovered ? 1 : all->busy;
    destination->recovered = false;
    uint64_t gap_ms = (now_ms < destination->since_ms + LATE_MS ? GAP_MS : LATE_GAP_MS) * sharers;
    destination->failed_ms = now_ms;
    destination->retry_ms = MIN(MAX(destination->retry_ms, now_ms) + gap_ms, now_ms + DELAY_MOST_MS);
    return destination->retry_ms - now_ms;
}

uint64_t destinations_learn(struct destinations *all, const struct broker_message *message, enum route route,
                            uint64_t took_ms, uint64_t now_ms) {
    struct destination *destination = find(all, message->destination);
    if (destination && route == ROUTE_PROBE) {
        all->probes -= destination->probe_ms > now_ms;
        destination->probe_ms = now_ms;
        destination->silent = message->result == BROKER_OPEN;
    }
    if (destination && message->result == BROKER_STORED && destination->failed_ms < now_ms) {
        destination->retry_ms = MIN(destination->retry_ms, now_ms); // a new fault does not queue behind the old one
        destination->recovered = true;
    }
    if (message->result != BROKER_FAILED || !message->fault->of_destination) {
        return 0;
    }
    destination = destination ? destination : add(all, message->destination, now_ms);
    if (route != ROUTE_NONE && (took_ms >= DESTINATION_SILENT_MS || message->fault->disturbs)) {
        destination->silent = true;
        destination->fault = memory_resize(destination->fault, 1, sizeof *destination->fault);
        *destination->fault = *message->fault;
        destination->aside_until_ms = now_ms + MEMORY_MS;
        all->rest_until_ms = all->shares_line ? now_ms + PROBE_REST * MIN(took_ms, BROKER_DEADLINE_MS) : 0;
    }
    return space_retry(all, destination, now_ms);
}

void destinations_close(struct destinations *all) {
    destinations_review(all, UINT64_MAX);
}
