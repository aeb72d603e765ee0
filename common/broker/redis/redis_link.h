// redis_link: a blocking connection to Redis, with or without TLS, that keeps a batch's deadline. hiredis writes and
// reads the protocol. The socket is ours, because hiredis 0.14 has neither TLS nor a limit for a whole exchange.
#pragma once
#include "common/broker/broker_driver.h"
#include <hiredis/hiredis.h>

struct redis_link;

broker_connect redis_link_connect;
void redis_link_close(void *link);
bool redis_link_is_quiet(void *link); // an idle link that has something to read was closed by the server
void redis_link_queue(struct redis_link *link, int count, const char **words);
#define QUEUE(link, ...)                                                                                               \
    redis_link_queue(link, (int)(sizeof(const char *[]){__VA_ARGS__} / sizeof(const char *)),                          \
                     (const char *[]){__VA_ARGS__})
// Writes what is queued, and returns the next reply, which the caller frees. NULL: the link is broken.
redisReply *redis_link_reply(struct redis_link *link, struct broker_batch *batch);
[[nodiscard]] bool redis_link_skip(struct redis_link *link, struct broker_batch *batch); // a reply that does not matter
// Reads a reply, which must not be an error. `what` completes "Redis refuses".
[[nodiscard]] bool redis_link_expect(struct redis_link *link, struct broker_batch *batch, const char *what);

// True for an error that contains these words. The reply may be NULL.
bool redis_says(const redisReply *reply, const char *words);
// Sets the fault for a reply that is an error or unexpected, with advice. Returns false.
bool redis_refuses(struct broker_fault *fault, const char *what, const redisReply *reply);
