// broker_driver: what the client of one kind of broker provides, and what all of them share.
#pragma once
#include "common/broker/broker_message.h"
#include "common/net/name_cache.h"
#include <openssl/types.h>

// After a batch has timed out, a broker that answers a question within this time is taken to work.
constexpr int BROKER_PING_MS = 500;

struct broker_batch {
    const struct broker_target *target;
    struct broker_message **messages; // all are open; a driver may change the list
    size_t count;
    uint64_t deadline_ms;
    struct broker_fault fault; // why a call failed
    int hangups;    // with a fault: how often the broker closed a connection that had worked, instead of answering
    bool oversized; // it said that it did so for the size of a message

    // For broker_socket_open. Both are optional.
    const char *title;    // names the peer in a fault, if that is not the broker
    SSL_CTX *tls_context; // borrows that of another socket to this target, because loading authorities is slow
};

struct broker_driver {
    void *(*open)(struct broker_batch *batch); // NULL: it failed
    bool (*is_usable)(void *client);           // false if the connection ended while it was idle
    // False: the client is broken, and the fault applies to each message that is still open. If it is
    // of_destination, the driver has ended those that it concerns, and the others stay open.
    bool (*publish)(void *client, struct broker_batch *batch);
    void (*close)(void *client);
    bool (*inspect)(void *client, struct broker_batch *batch, struct buffer *ret_text); // see broker_inspect; optional
};

#define BROKER(id, name, ...) extern const struct broker_driver name##_driver;
#include "common/rules/brokers.def"

int broker_left_ms(const struct broker_batch *batch); // 0 after the deadline
// Leaves only the open messages in the batch, in their order. False if all were open.
bool broker_drop_ended(struct broker_batch *batch);
// Names the subscription to a broker that admits only its newest writer.
constexpr int BROKER_FENCE_BYTES = 128;
void broker_fence_name(const struct broker_target *target, char ret_name[BROKER_FENCE_BYTES]);

// False if the egress rules deny the address.
[[nodiscard]] bool broker_may_connect(const struct broker_target *target, const struct sockaddr *address,
                                      struct broker_fault *ret_fault);
// Connects to one address within time_ms. Returns the client, or NULL with the batch's fault.
typedef void *broker_connect(struct broker_batch *batch, const struct broker_host *host,
                             const union resolver_address *address, int time_ms);
// Tries each allowed address of each host of the URL, until one gives a client. Those that were silent come last.
void *broker_dial(struct broker_batch *batch, broker_connect *connect_to);
// The same for hosts that the broker has named.
void *broker_dial_hosts(struct broker_batch *batch, const struct broker_host *hosts, int host_count,
                        broker_connect *connect_to);
// Times the keep-alives of a socket, so that no balancer or NAT drops it as idle, and a dead one ends before its next
// use.
void broker_time_keepalives(int fd);
