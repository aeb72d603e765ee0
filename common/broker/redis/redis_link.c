#include "common/broker/redis/redis_link.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/broker/broker_socket.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

constexpr int REPLY_MOST_BYTES = 1 << 20;

struct redis_link {
    struct broker_socket socket;
    redisReader *reader;
};

void *redis_link_connect(struct broker_batch *batch, const struct broker_host *host,
                         const union resolver_address *address, int time_ms) {
    struct redis_link *link = memory_alloc(sizeof *link);
    link->reader = redisReaderCreate();
    if (broker_socket_open(&link->socket, batch, host, address, clock_ms() + (uint64_t)time_ms)) {
        return link;
    }
    redis_link_close(link);
    return nullptr;
}

void redis_link_close(void *link) {
    struct redis_link *own = link;
    broker_socket_close(&own->socket);
    redisReaderFree(own->reader);
    free(own);
}

bool redis_link_is_quiet(void *link) {
    const struct redis_link *own = link;
    return broker_socket_is_quiet(&own->socket);
}

// ---- commands

void redis_link_queue(struct redis_link *link, int count, const char **words) {
    char *command = nullptr;
    long long length = redisFormatCommandArgv(&command, count, words, nullptr);
    assert(length > 0);
    buffer_append(&link->socket.queued, command, (size_t)length);
    redisFreeCommand(command);
}

// Redis buffers its replies while we write.
redisReply *redis_link_reply(struct redis_link *link, struct broker_batch *batch) {
    void *reply = nullptr;
    bool ok = broker_socket_flush(&link->socket, batch);
    for (size_t total = 0; ok && !reply;) {
        if (total > REPLY_MOST_BYTES || redisReaderGetReply(link->reader, &reply) != REDIS_OK) {
            ok = broker_socket_fail(&link->socket, batch, CLASS_CONNECT,
                                    "its answer is not that of Redis; is the URL's scheme right?");
        } else if (!reply) {
            char bytes[BROKER_READ_BYTES];
            size_t count = broker_socket_read(&link->socket, batch, bytes);
            redisReaderFeed(link->reader, bytes, count);
            total += count;
            ok = count > 0;
        }
    }
    return reply;
}

bool redis_link_skip(struct redis_link *link, struct broker_batch *batch) {
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply;
    freeReplyObject(reply);
    return ok;
}

bool redis_link_expect(struct redis_link *link, struct broker_batch *batch, const char *what) {
    redisReply *reply = redis_link_reply(link, batch);
    bool ok = reply && (reply->type != REDIS_REPLY_ERROR || redis_refuses(&batch->fault, what, reply));
    freeReplyObject(reply);
    return ok;
}

// ---- errors

#define SLOT_MOVES "; its slot is moving to another node; if that does not end, run redis-cli --cluster fix"
#define IS_REPLICA "; this node is a replica, and the URL must lead to the primary"

// By the beginning of an error.
static const char *const advices[][2] = {
    {"MOVED", "; another node of the cluster has its slot, and gets the retry if the login has +cluster|slots"},
    {"ASK ", SLOT_MOVES},
    {"TRYAGAIN", SLOT_MOVES},
    {"CLUSTERDOWN", "; redis-cli --cluster check says what the cluster lacks"},
    {"CROSSSLOT", "; this server cannot run the transactions of --fence"},
    {"READONLY", IS_REPLICA},
    {"ERR WAIT cannot be used with replica", IS_REPLICA},
};

bool redis_says(const redisReply *reply, const char *words) {
    return reply && reply->type == REDIS_REPLY_ERROR && strstr(reply->str, words);
}

// An error about an unknown command quotes its arguments, which may be a password or row values.
bool redis_refuses(struct broker_fault *fault, const char *what, const redisReply *reply) {
    const char *text = reply->type == REDIS_REPLY_ERROR ? reply->str : "an unexpected reply";
    const char *quote = strstr(text, ", with args"), *advice = "";
    for (size_t i = 0; i < sizeof advices / sizeof *advices; i++) {
        advice = strncmp(text, advices[i][0], strlen(advices[i][0])) == 0 ? advices[i][1] : advice;
    }
    broker_fault_set(fault, CLASS_REJECTED, "Redis refuses %s: %.*s%s", what, quote ? (int)(quote - text) : 300, text,
                     advice);
    fault->code = strncmp(text, "MOVED", 5) == 0 ? CODE_SLOT_MOVED : nullptr;
    return false;
}
