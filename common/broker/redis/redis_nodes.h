// redis_nodes: the servers behind a Redis URL: one, or the primaries of a cluster, each with its link and its replicas.
#pragma once
#include "common/broker/redis/redis_link.h"

struct redis_node {
    struct broker_host host;
    struct redis_link *link; // owned; NULL until it is needed
    bool is_prepared;
    unsigned awaited;      // replicas, by the latest count
    bool replicas_unknown; // it has refused INFO or WAIT, so none is awaited
};

struct redis_nodes {
    struct redis_node *list; // owned; the first is that of the URL, which in a cluster may be a replica
    size_t count;
    bool is_cluster;
    uint16_t *by_slot; // owned; indexes of `list`. NULL without a cluster, or if it does not tell its slots
};

// Logs in at the URL, and asks a cluster for its slots. Close the nodes also after a failure.
[[nodiscard]] bool redis_nodes_init(struct redis_nodes *nodes, struct broker_batch *batch);
void redis_nodes_close(struct redis_nodes *nodes);
bool redis_nodes_are_quiet(const struct redis_nodes *nodes); // as redis_link_is_quiet
struct redis_node *redis_nodes_find(const struct redis_nodes *nodes, const char *stream);
// As broker_inspect: tries each primary, and says if a failover can lose entries.
[[nodiscard]] bool redis_nodes_inspect(struct redis_nodes *nodes, struct broker_batch *batch, struct buffer *ret_text);

// Call it before each write. It logs in, and the first time checks that the node's replicas answer.
[[nodiscard]] bool redis_node_prepare(struct redis_node *node, struct broker_batch *batch);
// False unless the node's replicas acknowledge all writes of its link in time. Then give the link up.
[[nodiscard]] bool redis_node_await_replicas(struct redis_node *node, struct broker_batch *batch);
