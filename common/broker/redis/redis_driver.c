// redis_driver: adds each message to a stream with XADD, pipelined.
//
// With `fence`, a batch first raises a counter and watches it, and then is one transaction. A later writer raises the
// counter too, and Redis then drops the transaction of the earlier one.
#include "common/broker/redis/redis_link.h"
#include <stdio.h>
#include <string.h>

#define QUEUE(link, ...)                                                                                               \
    redis_link_queue(link, (int)(sizeof(const char *[]){__VA_ARGS__} / sizeof(const char *)),                          \
                     (const char *[]){__VA_ARGS__})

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

static void *redis_open(struct broker_batch *batch) {
    const struct broker_target *target = batch->target;
    struct redis_link *link = broker_dial(batch, redis_link_connect);
    bool ok = link;
    if (ok && target->password.bytes) {
        if (target->values.user) {
            QUEUE(link, "AUTH", target->values.user, target->password.bytes);
        } else {
            QUEUE(link, "AUTH", target->password.bytes);
        }
        ok = expect_success(link, batch, "the login");
    }
    if (ok && strspn(target->url.database, "0") < strlen(target->url.database)) {
        QUEUE(link, "SELECT", target->url.database);
        ok = expect_success(link, batch, "the database's number");
    }
    if (link && !ok) {
        redis_link_close(link);
    }
    return ok ? link : NULL;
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
    static const char *const beginnings[] = {"WRONGTYPE", "MOVED", "ASK ", "ERR The stream has exhausted"};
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
    if (reply->type == REDIS_REPLY_STRING) {
        broker_message_end(message, BROKER_STORED, NULL);
        return true;
    }
    snprintf(what, sizeof what, "an entry of %zu bytes for %s", message->value_length, message->topic);
    refused(&batch->fault, what, reply);
    if (reply->type == REDIS_REPLY_ERROR && is_about_key(reply->str)) {
        broker_message_blame_destination(message, &batch->fault);
        return strncmp(reply->str, "MOVED", 5) != 0;
    }
    bool too_large = reply->type == REDIS_REPLY_ERROR && strstr(reply->str, "invalid bulk length");
    broker_message_end(message, too_large ? BROKER_REFUSED : BROKER_FAILED, &batch->fault);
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
    bool ok = expect_success(link, batch, "a transaction");
    for (size_t i = 0; ok && i < batch->count; i++) {
        redisReply *reply = redis_link_reply(link, batch);
        ok = reply && (reply->type == REDIS_REPLY_STATUS || judge(batch, batch->messages[i], reply));
        freeReplyObject(reply);
    }
    return ok;
}

// Leaves only the open messages in the batch. False if all were open.
static bool drop_ended(struct broker_batch *batch) {
    size_t before = batch->count;
    batch->count = 0;
    for (size_t i = 0; i < before; i++) {
        if (batch->messages[i]->result == BROKER_OPEN) {
            batch->messages[batch->count++] = batch->messages[i];
        }
    }
    return batch->count < before;
}

// If Redis refuses to queue some messages for their keys, it drops the transaction, and the others stay open.
static bool publish_fenced(struct redis_link *link, struct broker_batch *batch) {
    char fence[BROKER_FENCE_BYTES];
    broker_fence_name(batch->target, fence);
    QUEUE(link, "INCR", fence);
    QUEUE(link, "WATCH", fence);
    if (!expect_success(link, batch, "the fence") || !expect_success(link, batch, "to watch the fence")) {
        return false;
    }
    if (broker_left_ms(batch) == 0) {
        return broker_fault_set(&batch->fault, CLASS_TIMEOUT, "Redis did not answer in time");
    }
    QUEUE(link, "MULTI");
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
        ok = drop_ended(batch) || refused(&batch->fault, "the transaction", reply);
    }
    freeReplyObject(reply);
    return ok;
}

static bool redis_publish(void *client, struct broker_batch *batch) {
    if (!batch->target->values.fence) {
        return publish_plainly(client, batch);
    }
    bool ok = true;
    while (ok && batch->count > 0 && broker_left_ms(batch) > 0) {
        ok = publish_fenced(client, batch);
        drop_ended(batch);
    }
    return ok;
}

const struct broker_driver redis_driver = {redis_open, redis_link_is_quiet, redis_publish, redis_link_close};
