#include "common/broker/broker_driver.h"
#include "common/base/clock.h"
#include "common/net/dead_addresses.h"
#include "common/net/resolver.h"
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int CONNECT_MS = 3000; // for one address, so that a silent one leaves time for others

// Linux waits for two hours
constexpr int KEEPALIVE_IDLE_S = 60;
constexpr int KEEPALIVE_GAP_S = 10;
constexpr int KEEPALIVES_MOST = 3;

int broker_left_ms(const struct broker_batch *batch) {
    uint64_t now_ms = clock_ms();
    return now_ms < batch->deadline_ms ? (int)(batch->deadline_ms - now_ms) : 0;
}

bool broker_drop_ended(struct broker_batch *batch) {
    size_t before = batch->count;
    batch->count = 0;
    for (size_t i = 0; i < before; i++) {
        if (batch->messages[i]->result == BROKER_OPEN) {
            batch->messages[batch->count++] = batch->messages[i];
        }
    }
    return batch->count < before;
}

void broker_fence_name(const struct broker_target *target, char ret_name[BROKER_FENCE_BYTES]) {
    snprintf(ret_name, BROKER_FENCE_BYTES, "rowbell-%s-%s", target->source, target->seal_id);
}

static union resolver_address address_copy(const struct sockaddr *address) {
    union resolver_address copy = {0};
    memcpy(&copy, address, address->sa_family == AF_INET6 ? sizeof copy.v6 : sizeof copy.v4);
    return copy;
}

bool broker_may_connect(const struct broker_target *target, const struct sockaddr *address,
                        struct broker_fault *ret_fault) {
    const char *range = nullptr;
    if (egress_allows(target->egress, address, &range)) {
        return true;
    }
    char text[INET6_ADDRSTRLEN];
    union resolver_address copy = address_copy(address);
    resolver_address_text(&copy, text);
    return broker_fault_set(ret_fault, CLASS_EGRESS_DENIED,
                            "the broker's address %s is denied (%s): allow it with --allow-egress", text, range);
}

// One address of a host.
struct place {
    const struct broker_host *host;
    union resolver_address address;
    uint64_t rank; // among the dead addresses
};

struct dial {
    struct broker_batch *batch;
    broker_connect *connect_to;
    void *client;
    bool tried;
    struct buffer dead_places; // they are tried last
};

// Connects, unless there is a client already or no time.
static void dial_place(struct dial *dial, const struct place *place) {
    int time_ms = MIN(broker_left_ms(dial->batch), CONNECT_MS);
    if (dial->client || time_ms == 0) {
        return;
    }
    uint64_t began_ms = clock_ms();
    dial->tried = true;
    dial->client = dial->connect_to(dial->batch, place->host, &place->address, time_ms);
    if (!dial->client && clock_ms() - began_ms > CONNECT_MS / 2) {
        dead_addresses_add(&place->address, atoi(place->host->port));
    }
}

// An address that was tried says more than one that was denied, such as the other address of localhost.
static void dial_host(struct dial *dial, const struct broker_host *host) {
    struct broker_fault ignored, *fault = &dial->batch->fault;
    struct addrinfo *found = nullptr;
    int status = getaddrinfo(host->name, host->port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    if (status != 0) {
        broker_fault_set(dial->tried ? &ignored : fault, CLASS_DNS, "%s: %s", host->name, gai_strerror(status));
        return;
    }
    for (const struct addrinfo *at = found; at && !dial->client; at = at->ai_next) {
        struct place place = {.host = host, .address = address_copy(at->ai_addr)};
        if (!broker_may_connect(dial->batch->target, &place.address.any, dial->tried ? &ignored : fault)) {
            continue;
        }
        place.rank = dead_addresses_rank(&place.address, atoi(host->port));
        if (place.rank > 0) {
            buffer_append(&dial->dead_places, &place, sizeof place);
        } else {
            dial_place(dial, &place);
        }
    }
    freeaddrinfo(found);
}

// The place that failed longest ago comes first.
static int compare_places(const void *a, const void *b) {
    const struct place *first = a, *second = b;
    return (first->rank > second->rank) - (first->rank < second->rank);
}

void *broker_dial_hosts(struct broker_batch *batch, const struct broker_host *hosts, int host_count,
                        broker_connect *connect_to) {
    struct dial dial = {.batch = batch, .connect_to = connect_to};
    broker_fault_set(&batch->fault, CLASS_DNS, "%s: the name server did not answer in time", hosts[0].name);
    for (int i = 0; i < host_count && !dial.client; i++) {
        dial_host(&dial, &hosts[i]);
    }
    struct place *places = (void *)dial.dead_places.bytes;
    size_t count = dial.dead_places.length / sizeof *places;
    if (places) {
        qsort(places, count, sizeof *places, compare_places);
        for (size_t i = 0; i < count; i++) {
            dial_place(&dial, &places[i]);
        }
    }
    buffer_free(&dial.dead_places);
    return dial.client;
}

void *broker_dial(struct broker_batch *batch, broker_connect *connect_to) {
    return broker_dial_hosts(batch, batch->target->url.hosts, batch->target->url.host_count, connect_to);
}

void broker_time_keepalives(int fd) {
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_IDLE_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_GAP_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){KEEPALIVES_MOST}, sizeof(int));
}
