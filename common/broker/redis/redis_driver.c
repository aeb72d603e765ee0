// redis_driver: adds each message to a stream with XADD, pipelined.
//
// With `fence`, a batch first raises a counter and watches it, and then is one transaction. A later writer raises the
// counter too, and Redis then drops the transaction of the earlier one. In a cluster, a transaction has one slot, so
// each stream has its own transaction, and its own counter in its slot.
#include "common/base/memory.h"
#include "common/broker/redis/redis_link.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUEUE(link, ...)                                                                                               \
    redis_link_queue(link, (int)(sizeof(const char *[]){__VA_ARGS__} / sizeof(const char *)),                          \
                     (const char *[]){__VA_ARGS__})

enum { FENCE_KEY_BYTES = BROKER_FENCE_BYTES + BROKER_TOPIC_MOST_BYTES + 2 };

struct redis {
    struct redis_link *link;
    bool clustered; // known only with a fence
};

// True for an error that contains these words.
static bool says(const redisReply *reply, const char *words) {
    return reply && reply->type == REDIS_REPLY_ERROR && strstr(reply->str, words);
}

// An error about an unknown command quotes its arguments, which may be a password or row values.
static bool refused(struct broker_fault *fault, const char *what, const redisReply *reply) {
    const char *text = reply->type == REDIS_REPLY_ERROR ? reply->str : "an unexpected reply";
    const char *quote = strstr(text, ", with args");
    return broker_fault_set(fault, CLASS_REJECTED, "Redis refuses %s: %.*s%s", what, quote ? (int)(quote - text) : 300,
                            text,
                            strncmp(text, "MOVED", 5) == 0 ? "; in a cluster, name the node that has the stream" : "");
}

static bool expect_success(struct redis_link *link, struct broker_batch *batch, const char *what) {
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || refused(&batch->fault, what, reply));
    freeReplyObject(reply);
    return ok;
}

// Logs in, or else pings: a proxy also accepts connections while Redis is down, and its hang-up is about no message.
static bool greet(struct redis_link *link, struct broker_batch *batch) {
    const char *user = batch->target->values.user, *password = batch->target->password.bytes;
    if (!password) {
        QUEUE(link, "PING");
    } else if (user) {
        QUEUE(link, "AUTH", user, password);
    } else {
        QUEUE(link, "AUTH", password);
    }
    redisReply *reply = redis_link_reply(link, batch);
    bool lacks_ping = !password && (says(reply, "NOPERM") || says(reply, "unknown command"));
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || lacks_ping ||
                        refused(&batch->fault, password ? "the login" : "the connection", reply));
    freeReplyObject(reply);
    return ok;
}

// Names the counter of one stream, or with NULL that of all. No stream has a brace, so the two share their slot.
static void fence_key(const struct broker_target *target, const char *stream, char ret_key[FENCE_KEY_BYTES]) {
    char name[BROKER_FENCE_BYTES];
    broker_fence_name(target, name);
    snprintf(ret_key, FENCE_KEY_BYTES, "%s%s%s%s", name, stream ? "{" : "", stream ? stream : "", stream ? "}" : "");
}

// Only a cluster refuses keys of two slots. Unlike INFO, this question needs no further right.
static bool detect_cluster(struct redis *redis, struct broker_batch *batch) {
    char first[FENCE_KEY_BYTES], second[FENCE_KEY_BYTES];
    fence_key(batch->target, "a", first);
    fence_key(batch->target, "b", second);
    QUEUE(redis->link, "WATCH", first, second);
    redisReply *reply = redis_link_reply(redis->link, batch);
    bool ok = reply;
    redis->clustered = says(reply, "CROSSSLOT") || says(reply, "CLUSTERDOWN");
    freeReplyObject(reply);
    return ok;
}

static void *redis_open(struct broker_batch *batch) {
    const struct broker_target *target = batch->target;
    struct redis redis = {.link = broker_dial(batch, redis_link_connect)};
    bool ok = redis.link && greet(redis.link, batch);
    if (ok && strspn(target->url.path, "0") < strlen(target->url.path)) {
        QUEUE(redis.link, "SELECT", target->url.path);
        ok = expect_success(redis.link, batch, "the database's number");
    }
    ok = ok && (!target->values.fence || detect_cluster(&redis, batch));
    if (redis.link && !ok) {
        redis_link_close(redis.link);
    }
    return ok ? memcpy(memory_alloc(sizeof redis), &redis, sizeof redis) : NULL;
}

static bool redis_is_usable(void *client) {
    const struct redis *redis = client;
    return redis_link_is_quiet(redis->link);
}

static void redis_close(void *client) {
    struct redis *redis = client;
    redis_link_close(redis->link);
    free(redis);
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
    static const char *const beginnings[] = {"WRONGTYPE", "MOVED", "ASK ", "CLUSTERDOWN Hash slot",
                                             "ERR The stream has exhausted"};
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
        broker_message_end(message, BROKER_STORED, NULL);
        return true;
    }
    snprintf(what, sizeof what, "an entry of %zu bytes for %s", message->value_length, message->topic);
    refused(&batch->fault, what, reply);
    if (reply->type == REDIS_REPLY_ERROR && is_about_key(reply->str)) {
        broker_message_blame_destination(message, &batch->fault);
        return strncmp(reply->str, "MOVED", 5) != 0;
    }
    batch->oversized = says(reply, "invalid bulk length");
    batch->hangups = batch->oversized; // Redis reads nothing after it
    broker_message_end(message, batch->oversized ? BROKER_REFUSED : BROKER_FAILED, &batch->fault);
    return false;
}

static bool publish_plainly(struct redis_link *link, struct broker_batch *batch) {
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
static bool await_queued(struct redis_link *link, struct broker_batch *batch) {
    bool ok = true;
    for (size_t i = 0; ok && i < batch->count; i++) {
        redisReply *reply = redis_link_reply(link, batch);
        ok = reply && (reply->type == REDIS_REPLY_STATUS || judge(batch, batch->messages[i], reply));
        freeReplyObject(reply);
    }
    return ok;
}

// Reads a reply that does not matter. False if the link is broken.
static bool skip_reply(struct redis_link *link, struct broker_batch *batch) {
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply;
    freeReplyObject(reply);
    return ok;
}

// Raises the counter, watches it and begins a transaction. No entry is sent before the answer to MULTI: if that were
// refused, each retry would add them again. If the fault is of_destination, the link can still be used.
static bool begin_fenced(struct redis_link *link, struct broker_batch *batch, const char *stream) {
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
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || refused(&batch->fault, what, reply));
    if (reply && !ok && stream && is_about_key(reply->str)) {
        QUEUE(link, "EXEC");
        int due = 4;
        while (due > 0 && skip_reply(link, batch)) {
            due--;
        }
        batch->fault.of_destination = due == 0;
    }
    freeReplyObject(reply);
    return ok && (!stream || skip_reply(link, batch)) && expect_success(link, batch, "to watch the fence") &&
           expect_success(link, batch, "a transaction");
}

// If Redis refuses to queue some messages for their keys, it drops the transaction, and the others stay open.
static bool commit_fenced(struct redis_link *link, struct broker_batch *batch) {
    if (broker_left_ms(batch) == 0) {
        return broker_fault_set(&batch->fault, CLASS_TIMEOUT, "Redis did not answer in time");
    }
    for (size_t i = 0; i < batch->count; i++) {
        queue_entry(link, &batch->target->values, batch->messages[i]);
    }
    QUEUE(link, "EXEC");
    redisReply *reply = await_queued(link, batch) ? redis_link_reply(link, batch) : NULL;
    bool ran = reply && reply->type == REDIS_REPLY_ARRAY && (size_t)reply->elements == batch->count, ok = ran;
    for (size_t i = 0; ran && i < batch->count; i++) {
        ok = judge(batch, batch->messages[i], reply->element[i]) && ok;
    }
    if (reply && reply->type == REDIS_REPLY_NIL) {
        broker_fault_set(&batch->fault, CLASS_REJECTED,
                         "Redis dropped the batch: another dispatcher has written since");
    } else if (reply && !ran) {
        ok = broker_drop_ended(batch) || refused(&batch->fault, "the transaction", reply);
    }
    freeReplyObject(reply);
    return ok;
}

// Repeats the transaction until no message is open. `stream` is that of all messages in a cluster, and else NULL.
static bool publish_fenced(struct redis_link *link, struct broker_batch *batch, const char *stream) {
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

// A stream that another node has holds up no other. The link is made anew afterwards, as in `judge`.
static bool publish_by_stream(struct redis_link *link, struct broker_batch *batch) {
    struct broker_message **next = batch->messages, **end = next + batch->count;
    qsort((void *)next, batch->count, sizeof *next, compare_streams);
    bool ok = true;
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
        ok = false;
    }
    return ok;
}

static bool redis_publish(void *client, struct broker_batch *batch) {
    const struct redis *redis = client;
    if (!batch->target->values.fence) {
        return publish_plainly(redis->link, batch);
    }
    return redis->clustered ? publish_by_stream(redis->link, batch) : publish_fenced(redis->link, batch, NULL);
}

const struct broker_driver redis_driver = {redis_open, redis_is_usable, redis_publish, redis_close};
