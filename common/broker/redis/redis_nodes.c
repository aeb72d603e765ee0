#include "common/broker/redis/redis_nodes.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/broker/redis/redis_replicas.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int SLOTS = 16384;
constexpr int NODES_MOST = 1000;
constexpr int REPLICAS_MS = 2000;
constexpr int COUNTING_MS = 500;

// ---- one node

// Logs in, or else pings: a proxy also accepts connections while Redis is down, and its hang-up is about no message.
[[nodiscard]] static bool greet(struct redis_link *link, struct broker_batch *batch) {
    const char *user = batch->target->values.user, *password = batch->target->password.bytes;
    if (!password) {
        QUEUE(link, "PING");
    } else if (user) {
        QUEUE(link, "AUTH", user, password);
    } else {
        QUEUE(link, "AUTH", password);
    }
    redisReply *reply = redis_link_reply(link, batch);
    bool lacks_ping = !password && (redis_says(reply, "NOPERM") || redis_says(reply, "unknown command"));
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || lacks_ping ||
                        redis_refuses(&batch->fault, password ? "the login" : "the connection", reply));
    freeReplyObject(reply);
    return ok;
}

[[nodiscard]] static bool log_in(struct redis_node *node, struct broker_batch *batch) {
    const char *database = batch->target->url.path;
    node->link = broker_dial_hosts(batch, &node->host, 1, redis_link_connect);
    bool ok = node->link && greet(node->link, batch);
    if (ok && strspn(database, "0") < strlen(database)) {
        QUEUE(node->link, "SELECT", database);
        ok = redis_link_expect(node->link, batch, "the database's number");
    }
    return ok;
}

// Returns the reply to WAIT: the number of replicas that have acknowledged.
static redisReply *wait_for(const struct redis_node *node, struct broker_batch *batch, unsigned replicas, int most_ms) {
    char count[16], time_ms[16];
    snprintf(count, sizeof count, "%u", replicas);
    snprintf(time_ms, sizeof time_ms, "%d", MIN(broker_left_ms(batch) / 2 + 1, most_ms)); // 0 would be for ever
    QUEUE(node->link, "WAIT", count, time_ms);
    return redis_link_reply(node->link, batch);
}

// True if an ACL, a host or a proxy does not offer the command. Other errors pass, such as those of a demoted primary.
static bool is_not_offered(const redisReply *reply) {
    return redis_says(reply, "NOPERM") || redis_says(reply, "unsupported") ||
           (redis_says(reply, "ERR ") && !redis_says(reply, "replica"));
}

[[nodiscard]] static bool set_awaited(struct redis_node *node, struct broker_batch *batch) {
    node->awaited = batch->target->values.wait_replicas;
    if (!batch->target->counts_replicas) {
        return true;
    }
    QUEUE(node->link, "INFO", "replication");
    redisReply *info = redis_link_reply(node->link, batch);
    node->replicas_unknown = is_not_offered(info);
    bool has_text = info && info->type == REDIS_REPLY_STRING;
    bool ok = has_text || node->replicas_unknown || (info && redis_refuses(&batch->fault, "INFO", info));
    node->awaited = has_text ? redis_replicas_awaited(&node->host, info->str) : 0;
    freeReplyObject(info);
    return ok;
}

[[nodiscard]] static bool await_acknowledgements(struct redis_node *node, struct broker_batch *batch) {
    bool counts = batch->target->counts_replicas, ok = true;
    unsigned listed = counts ? redis_replicas_to_recount(&node->host, clock_ms()) : 0;
    if (node->awaited == 0 && listed == 0) {
        return true;
    }
    redisReply *reply =
        wait_for(node, batch, MAX(node->awaited, listed), node->awaited > 0 ? REPLICAS_MS : COUNTING_MS);
    if (counts && reply && reply->type == REDIS_REPLY_INTEGER) {
        node->awaited = redis_replicas_confirmed(&node->host, (unsigned)reply->integer, clock_ms());
    }
    if (counts && is_not_offered(reply)) {
        node->replicas_unknown = true;
        node->awaited = 0;
    } else if (!reply || reply->type != REDIS_REPLY_INTEGER) {
        ok = reply && redis_refuses(&batch->fault, counts ? "WAIT" : "WAIT, which --wait-replicas needs", reply);
    } else if (reply->integer < node->awaited) {
        ok = broker_fault_set(&batch->fault, CLASS_TIMEOUT,
                              "Redis at %s:%s: %lld replicas acknowledge its writes, and %s %u; "
                              "is it still the primary, and are its replicas connected?",
                              node->host.name, node->host.port, reply->integer,
                              counts ? "it lately had" : "--wait-replicas asks for", node->awaited);
        batch->fault.code = CODE_TOO_FEW_REPLICAS;
        batch->fault.ends_in_ms = counts ? redis_replicas_grace_ms(&node->host, clock_ms()) : 0;
    }
    freeReplyObject(reply);
    return ok;
}

bool redis_node_await_replicas(struct redis_node *node, struct broker_batch *batch) {
    bool ok = set_awaited(node, batch) && await_acknowledgements(node, batch);
    batch->hangups = 0; // Redis has read all messages, so none was too large
    return ok;
}

// Without the check, each retry would add a copy at a node that lacks replicas. Since Redis 7.2, a WAIT before the
// first write also counts silent replicas. PUBLISH is a write that stores nothing.
bool redis_node_prepare(struct redis_node *node, struct broker_batch *batch) {
    bool ok = (node->link || log_in(node, batch)) && (node->is_prepared || set_awaited(node, batch));
    if (ok && !node->is_prepared && node->awaited > 0) {
        QUEUE(node->link, "PUBLISH", "rowbell:wait", "");
        ok = redis_link_skip(node->link, batch) && await_acknowledgements(node, batch);
    }
    batch->hangups = 0; // no message was sent
    return node->is_prepared = ok;
}

// ---- the cluster

// NULL unless the reply is an array whose element has this type.
static const redisReply *element(const redisReply *reply, size_t index, int type) {
    bool has = reply && reply->type == REDIS_REPLY_ARRAY && index < (size_t)reply->elements;
    return has && reply->element[index]->type == type ? reply->element[index] : nullptr;
}

static bool element_is(const redisReply *reply, size_t index, const char *text) {
    const redisReply *found = element(reply, index, REDIS_REPLY_STRING);
    return found && strcmp(found->str, text) == 0;
}

// Every login may send HELLO. It answers with names and values.
[[nodiscard]] static bool detect_cluster(struct redis_nodes *nodes, struct broker_batch *batch) {
    QUEUE(nodes->list[0].link, "HELLO", "2");
    redisReply *reply = redis_link_reply(nodes->list[0].link, batch);
    bool ok = reply;
    for (size_t i = 0; element(reply, i, REDIS_REPLY_STRING); i += 2) {
        nodes->is_cluster = nodes->is_cluster || (element_is(reply, i, "mode") && element_is(reply, i + 1, "cluster"));
    }
    freeReplyObject(reply);
    return ok;
}

// Returns the index of the node, which it adds if it is new. No name means that of the URL.
static size_t add_node(struct redis_nodes *nodes, const redisReply *name, long long port) {
    struct broker_host host = nodes->list[0].host;
    if (name && name->len > 0) {
        snprintf(host.name, sizeof host.name, "%s", name->str);
    }
    snprintf(host.port, sizeof host.port, "%hu", (unsigned short)port);
    for (size_t i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->list[i].host.name, host.name) == 0 && strcmp(nodes->list[i].host.port, host.port) == 0) {
            return i;
        }
    }
    nodes->list = memory_resize(nodes->list, nodes->count + 1, sizeof *nodes->list);
    nodes->list[nodes->count] = (struct redis_node){.host = host};
    return nodes->count++;
}

// A range is [first slot, last slot, [host, port, id] of its primary, replicas...]. The URL's node keeps its link,
// because the address that it announces may be reachable only within the cluster.
static void add_range(struct redis_nodes *nodes, const redisReply *range, const redisReply *own_id) {
    const redisReply *first = element(range, 0, REDIS_REPLY_INTEGER), *last = element(range, 1, REDIS_REPLY_INTEGER);
    const redisReply *primary = element(range, 2, REDIS_REPLY_ARRAY), *port = element(primary, 1, REDIS_REPLY_INTEGER);
    if (!first || !last || !port || nodes->count == NODES_MOST ||
        (own_id->type == REDIS_REPLY_STRING && element_is(primary, 2, own_id->str))) {
        return;
    }
    size_t index = add_node(nodes, element(primary, 0, REDIS_REPLY_STRING), port->integer);
    for (long long slot = MAX(first->integer, 0); slot <= last->integer && slot < SLOTS; slot++) {
        nodes->by_slot[slot] = (uint16_t)index;
    }
}

// If the login may not ask, all streams go to the URL's node, which refuses those of the others.
[[nodiscard]] static bool read_slots(struct redis_nodes *nodes, struct broker_batch *batch) {
    struct redis_link *link = nodes->list[0].link;
    QUEUE(link, "CLUSTER", "MYID");
    QUEUE(link, "CLUSTER", "SLOTS");
    redisReply *own_id = redis_link_reply(link, batch), *ranges = own_id ? redis_link_reply(link, batch) : nullptr;
    bool ok = ranges;
    if (ok && ranges->type == REDIS_REPLY_ARRAY) {
        nodes->by_slot = memory_array(SLOTS, sizeof *nodes->by_slot);
        for (size_t i = 0; i < (size_t)ranges->elements; i++) {
            add_range(nodes, ranges->element[i], own_id);
        }
    }
    freeReplyObject(own_id);
    freeReplyObject(ranges);
    return ok;
}

// CRC16 as in Redis' cluster specification. No stream has a brace, so there is no hash tag.
static unsigned slot_of(const char *stream) {
    unsigned crc = 0;
    for (const unsigned char *at = (const unsigned char *)stream; *at; at++) {
        crc ^= (unsigned)*at << 8;
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0);
        }
    }
    return crc % SLOTS;
}

bool redis_nodes_init(struct redis_nodes *nodes, struct broker_batch *batch) {
    *nodes = (struct redis_nodes){.list = memory_alloc(sizeof *nodes->list), .count = 1};
    nodes->list[0].host = batch->target->url.hosts[0];
    return log_in(nodes->list, batch) && detect_cluster(nodes, batch) &&
           (!nodes->is_cluster || read_slots(nodes, batch));
}

void redis_nodes_close(struct redis_nodes *nodes) {
    for (size_t i = 0; i < nodes->count; i++) {
        if (nodes->list[i].link) {
            redis_link_close(nodes->list[i].link);
        }
    }
    free(nodes->list);
    free(nodes->by_slot);
}

bool redis_nodes_are_quiet(const struct redis_nodes *nodes) {
    bool quiet = true;
    for (size_t i = 0; quiet && i < nodes->count; i++) {
        quiet = !nodes->list[i].link || redis_link_is_quiet(nodes->list[i].link);
    }
    return quiet;
}

struct redis_node *redis_nodes_find(const struct redis_nodes *nodes, const char *stream) {
    return &nodes->list[nodes->by_slot ? nodes->by_slot[slot_of(stream)] : 0];
}

// ---- inspecting

// How many replicas the node has, at least. -1 if the login may not ask.
static long long count_replicas(const struct redis_node *node, struct broker_batch *batch) {
    static const char field[] = "connected_slaves:";
    QUEUE(node->link, "INFO", "replication");
    redisReply *info = redis_link_reply(node->link, batch);
    const char *found = info && info->type == REDIS_REPLY_STRING ? strstr(info->str, field) : nullptr;
    // WAIT answers as soon as it has the number that it was asked for, so ask for more than there are.
    redisReply *waited = info && !found ? wait_for(node, batch, INT16_MAX, COUNTING_MS) : nullptr;
    long long count = found                                           ? strtoll(found + strlen(field), nullptr, 10)
                      : waited && waited->type == REDIS_REPLY_INTEGER ? waited->integer
                                                                      : -1;
    freeReplyObject(info);
    freeReplyObject(waited);
    return count;
}

static bool has_slots(const struct redis_nodes *nodes, size_t index) {
    size_t slot = 0;
    while (nodes->by_slot && slot < SLOTS && nodes->by_slot[slot] != index) {
        slot++;
    }
    return slot < SLOTS;
}

// Only waiting for every replica is safe. WAIT counts whichever replicas answer, and during a planned switchover those
// that were not promoted still follow the former primary. Returns NULL if there is no risk.
static const char *find_risk(struct redis_node *node, struct broker_batch *batch) {
    if (!batch->target->counts_replicas) {
        return count_replicas(node, batch) > node->awaited ? "Redis has more replicas than --wait-replicas, so a "
                                                             "failover can lose delivered entries: unset that option"
                                                           : nullptr;
    }
    return redis_node_await_replicas(node, batch) && node->replicas_unknown
               ? "Redis refuses INFO or WAIT; if it has replicas, a failover can lose delivered entries: "
                 "give the login +info +wait"
               : nullptr;
}

bool redis_nodes_inspect(struct redis_nodes *nodes, struct broker_batch *batch, struct buffer *ret_text) {
    if (nodes->is_cluster && !nodes->by_slot) {
        return broker_fault_set(&batch->fault, CLASS_REJECTED,
                                "this Redis Cluster does not tell its slots, so streams on other nodes get nothing: "
                                "give the login +cluster|slots +cluster|myid on each node");
    }
    int primaries = 0;
    const char *risk = nullptr;
    for (size_t i = 0; i < nodes->count; i++) {
        if (!has_slots(nodes, i)) {
            continue;
        }
        if (!redis_node_prepare(&nodes->list[i], batch)) {
            buffer_format(ret_text, "the streams on the cluster's node %s:%s get nothing: ", nodes->list[i].host.name,
                          nodes->list[i].host.port);
            return false;
        }
        primaries++;
        risk = risk ? risk : find_risk(&nodes->list[i], batch);
    }
    if (primaries > 1) {
        buffer_format(ret_text, "all %d primaries of the cluster answer", primaries);
    }
    if (risk) {
        buffer_format(ret_text, "%s%s", ret_text->length > 0 ? "; " : "", risk);
    }
    return true;
}
