// redis_driver: adds each message to a stream with XADD, pipelined, at the node that has the stream.
//
// With `fence`, a batch first raises a counter and watches it, and then is one transaction. A later writer raises the
// counter too, and Redis then drops the transaction of the earlier one. In a cluster, a transaction has one slot, so
// each stream has its own transaction, and its own counter in its slot.
//
// If the node has replicas, an entry counts only if a WAIT on the same link succeeds after it. A retry adds it again,
// because WAIT covers only the writes of its own link.
#include "common/base/memory.h"
#include "common/broker/redis/redis_nodes.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int FENCE_KEY_BYTES = BROKER_FENCE_BYTES + BROKER_TOPIC_MOST_BYTES + 2;

struct redis {
    struct redis_nodes nodes;
    bool splits_fence; // a transaction has one slot
    bool outdated;     // a node has failed or lost a slot, so the next batch asks for the nodes again
};

// Names the counter of one stream, or with NULL that of all. No stream has a brace, so the two share their slot.
static void fence_key(const struct broker_target *target, const char *stream, char ret_key[FENCE_KEY_BYTES]) {
    char name[BROKER_FENCE_BYTES];
    broker_fence_name(target, name);
    snprintf(ret_key, FENCE_KEY_BYTES, "%s%s%s%s", name, stream ? "{" : "", stream ? stream : "", stream ? "}" : "");
}

// A proxy can hide a cluster, but it still refuses keys of two slots.
[[nodiscard]] static bool detect_slots(struct redis *redis, struct broker_batch *batch) {
    struct redis_link *link = redis->nodes.list[0].link;
    char first[FENCE_KEY_BYTES], second[FENCE_KEY_BYTES];
    fence_key(batch->target, "a", first);
    fence_key(batch->target, "b", second);
    QUEUE(link, "WATCH", first, second);
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply;
    redis->splits_fence = redis_says(reply, "CROSSSLOT") || redis_says(reply, "CLUSTERDOWN");
    freeReplyObject(reply);
    return ok;
}

static void redis_close(void *client) {
    struct redis *redis = client;
    redis_nodes_close(&redis->nodes);
    free(redis);
}

static void *redis_open(struct broker_batch *batch) {
    struct redis *redis = memory_alloc(sizeof *redis);
    if (redis_nodes_init(&redis->nodes, batch) && (!batch->target->values.fence || detect_slots(redis, batch))) {
        return redis;
    }
    redis_close(redis);
    return nullptr;
}

static bool redis_is_usable(void *client) {
    const struct redis *redis = client;
    return !redis->outdated && redis_nodes_are_quiet(&redis->nodes);
}

static void queue_entry(struct redis_link *link, const struct settings *values, const struct broker_message *message) {
    char length[16];
    snprintf(length, sizeof length, "%u", values->max_length);
    const char *words[10 + 2 * BROKER_HEADERS_MOST] = {"XADD", message->topic, "MAXLEN", "~", length};
    int count = values->max_length > 0 ? 5 : 2;
    words[count++] = "*"; // an entry's id must rise, and events do not commit in the order of theirs
    for (int i = 0; i < message->header_count; i++) {
        words[count++] = message->headers[i].name;
        words[count++] = message->headers[i].value;
    }
    if (message->key) {
        words[count++] = "key";
        words[count++] = message->key;
    }
    words[count++] = "value";
    words[count++] = message->value;
    redis_link_queue(link, count, words);
}

// True for an error that another stream need not get.
static bool is_about_key(const char *error) {
    static const char *const beginnings[] = {
        "WRONGTYPE", "MOVED", "ASK ", "TRYAGAIN", "CLUSTERDOWN Hash slot", "ERR The stream has exhausted"};
    for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++) {
        if (strncmp(error, beginnings[i], strlen(beginnings[i])) == 0) {
            return true;
        }
    }
    return strncmp(error, "NOPERM", 6) == 0 && strstr(error, " key");
}

// False if the link should be made anew: the name may lead to another server by then, such as a new primary.
static bool judge(struct broker_batch *batch, struct broker_message *message, const redisReply *reply) {
    char what[300];
    if (reply->type == REDIS_REPLY_STRING) { // the entry's id, which xaddCommand sends only after it has appended
        broker_message_end(message, BROKER_STORED, nullptr);
        return true;
    }
    snprintf(what, sizeof what, "an entry of %zu bytes for %s", message->value_length, message->topic);
    redis_refuses(&batch->fault, what, reply);
    if (reply->type == REDIS_REPLY_ERROR && is_about_key(reply->str)) {
        broker_message_blame_destination(message, &batch->fault);
        return true;
    }
    batch->oversized = redis_says(reply, "invalid bulk length");
    batch->hangups = batch->oversized; // Redis reads nothing after it
    broker_message_end(message, batch->oversized ? BROKER_REFUSED : BROKER_FAILED, &batch->fault);
    return false;
}

[[nodiscard]] static bool publish_plainly(struct redis_link *link, struct broker_batch *batch) {
    bool ok = true;
    for (size_t i = 0; i < batch->count; i++) {
        queue_entry(link, &batch->target->values, batch->messages[i]);
    }
    for (size_t i = 0; i < batch->count; i++) {
        redisReply *reply = redis_link_reply(link, batch);
        if (!reply) {
            return false;
        }
        ok = judge(batch, batch->messages[i], reply) && ok;
        freeReplyObject(reply);
    }
    return ok;
}

// Each command of a transaction is answered with QUEUED first, or with an error that dooms it.
[[nodiscard]] static bool await_queued(struct redis_link *link, struct broker_batch *batch) {
    bool ok = true;
    for (size_t i = 0; ok && i < batch->count; i++) {
        redisReply *reply = redis_link_reply(link, batch);
        ok = reply && (reply->type == REDIS_REPLY_STATUS || judge(batch, batch->messages[i], reply));
        freeReplyObject(reply);
    }
    return ok;
}

// Raises the counter, watches it and begins a transaction. No entry is sent before the answer to MULTI: if that were
// refused, each retry would add them again. If the fault is of_destination, the link can still be used.
[[nodiscard]] static bool begin_fenced(struct redis_link *link, struct broker_batch *batch, const char *stream) {
    char fence[FENCE_KEY_BYTES], what[FENCE_KEY_BYTES + 16];
    fence_key(batch->target, stream, fence);
    snprintf(what, sizeof what, "the fence %s", fence);
    QUEUE(link, "INCR", fence);
    if (stream) { // with {key} there is one for each row; its expiry stops a watcher too
        QUEUE(link, "EXPIRE", fence, "3600");
    }
    QUEUE(link, "WATCH", fence);
    QUEUE(link, "MULTI");
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || redis_refuses(&batch->fault, what, reply));
    if (reply && !ok && stream && is_about_key(reply->str)) {
        QUEUE(link, "EXEC");
        int due = 4;
        while (due > 0 && redis_link_skip(link, batch)) {
            due--;
        }
        batch->fault.of_destination = due == 0;
    }
    freeReplyObject(reply);
    return ok && (!stream || redis_link_skip(link, batch)) && redis_link_expect(link, batch, "to watch the fence") &&
           redis_link_expect(link, batch, "a transaction");
}

// If Redis refuses to queue some messages for their keys, it drops the transaction, and the others stay open.
[[nodiscard]] static bool commit_fenced(struct redis_link *link, struct broker_batch *batch) {
    if (broker_left_ms(batch) == 0) {
        return broker_fault_set(&batch->fault, CLASS_TIMEOUT, "Redis did not answer in time");
    }
    for (size_t i = 0; i < batch->count; i++) {
        queue_entry(link, &batch->target->values, batch->messages[i]);
    }
    QUEUE(link, "EXEC");
    redisReply *reply = await_queued(link, batch) ? redis_link_reply(link, batch) : nullptr;
    bool ran = reply && reply->type == REDIS_REPLY_ARRAY && (size_t)reply->elements == batch->count, ok = ran;
    for (size_t i = 0; ran && i < batch->count; i++) {
        ok = judge(batch, batch->messages[i], reply->element[i]) && ok;
    }
    if (reply && reply->type == REDIS_REPLY_NIL) {
        broker_fault_set(&batch->fault, CLASS_REJECTED,
                         "Redis dropped the batch: another dispatcher has written since");
    } else if (reply && !ran) {
        ok = broker_drop_ended(batch) || redis_refuses(&batch->fault, "the transaction", reply);
    }
    freeReplyObject(reply);
    return ok;
}

// Repeats the transaction until no message is open. `stream` is that of all messages in a cluster, and else NULL.
[[nodiscard]] static bool publish_fenced(struct redis_link *link, struct broker_batch *batch, const char *stream) {
    bool ok = true;
    while (ok && batch->count > 0 && broker_left_ms(batch) > 0) {
        ok = begin_fenced(link, batch, stream) && commit_fenced(link, batch);
        broker_drop_ended(batch);
    }
    return ok;
}

// Orders messages by their stream.
static int compare_streams(const void *a, const void *b) {
    return strcmp((*(struct broker_message *const *)a)->topic, (*(struct broker_message *const *)b)->topic);
}

// A stream that is refused holds up no other.
[[nodiscard]] static bool publish_by_stream(struct redis_link *link, struct broker_batch *batch) {
    struct broker_message **next = batch->messages, **end = next + batch->count;
    qsort((void *)next, batch->count, sizeof *next, compare_streams);
    while (next < end) {
        const char *stream = (*next)->topic;
        batch->messages = next;
        for (batch->count = 0; next < end && strcmp((*next)->topic, stream) == 0; next++) {
            batch->count++;
        }
        if (publish_fenced(link, batch, stream)) {
            continue;
        }
        if (!batch->fault.of_destination) {
            return false;
        }
        for (size_t i = 0; i < batch->count; i++) {
            broker_message_blame_destination(batch->messages[i], &batch->fault);
        }
    }
    return true;
}

[[nodiscard]] static bool add_entries(const struct redis *redis, struct redis_link *link, struct broker_batch *batch) {
    if (!batch->target->values.fence) {
        return publish_plainly(link, batch);
    }
    return redis->splits_fence ? publish_by_stream(link, batch) : publish_fenced(link, batch, nullptr);
}

// Lists the messages whose streams the node has, and returns their number.
static size_t gather(const struct redis *redis, const struct redis_node *node, const struct broker_batch *batch,
                     struct broker_message **ret_list) {
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        if (redis_nodes_find(&redis->nodes, batch->messages[i]->topic) == node) {
            ret_list[count++] = batch->messages[i];
        }
    }
    return count;
}

// Publishes the node's share of the batch. In a cluster, a node that fails holds up no other.
[[nodiscard]] static bool publish_at(struct redis *redis, struct redis_node *node, struct broker_batch *batch,
                                     struct broker_message **list) {
    struct broker_batch part = {.target = batch->target, .messages = list, .deadline_ms = batch->deadline_ms};
    part.count = gather(redis, node, batch, list);
    if (part.count == 0) {
        return true;
    }
    if (node + 1 < redis->nodes.list + redis->nodes.count) { // if it is silent, the next nodes need time too
        part.deadline_ms -= (uint64_t)broker_left_ms(batch) / 2;
    }
    bool ok = redis_node_prepare(node, &part), is_added = false;
    if (ok && broker_left_ms(&part) > 0) {
        is_added = add_entries(redis, node->link, &part);
        ok = is_added && redis_node_await_replicas(node, &part);
    }
    // broker_send looks into a hang-up.
    bool blames_node = !ok && redis->nodes.count > 1 && part.hangups == 0;
    bool must_report = node->replicas_unknown;
    for (size_t i = 0, count = gather(redis, node, batch, list); i < count; i++) { // add_entries has changed the list
        if (!ok && list[i]->result == BROKER_STORED && (is_added || node->awaited > 0)) {
            broker_message_end(list[i], BROKER_OPEN, nullptr);
        }
        if (must_report && list[i]->result == BROKER_STORED) {
            list[i]->replicas_unknown = true;
            must_report = false; // an attempt with a code needs a row of its own
        }
        if (blames_node && list[i]->result == BROKER_OPEN) {
            broker_message_blame_destination(list[i], &part.fault);
        }
        redis->outdated = redis->outdated || !ok || (list[i]->fault && list[i]->fault->code == CODE_SLOT_MOVED);
    }
    batch->fault = part.fault;
    batch->hangups = part.hangups;
    batch->oversized = part.oversized;
    return ok || blames_node;
}

[[nodiscard]] static bool redis_publish(void *client, struct broker_batch *batch) {
    struct redis *redis = client;
    struct broker_message **list = (struct broker_message **)memory_resize(nullptr, batch->count, sizeof *list);
    bool ok = true;
    for (size_t i = 0; ok && i < redis->nodes.count && broker_left_ms(batch) > 0; i++) {
        ok = publish_at(redis, &redis->nodes.list[i], batch, list);
    }
    free((void *)list);
    return ok;
}

[[nodiscard]] static bool redis_inspect(void *client, struct broker_batch *batch, struct buffer *ret_text) {
    struct redis *redis = client;
    return redis_nodes_inspect(&redis->nodes, batch, ret_text);
}

const struct broker_driver redis_driver = {.open = redis_open,
                                           .is_usable = redis_is_usable,
                                           .publish = redis_publish,
                                           .close = redis_close,
                                           .inspect = redis_inspect};
