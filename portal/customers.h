// customers: remembers whose tokens were seen lately, and each customer's rate of requests. Pure.
//
// This memory only chooses a request's queue. It authorizes nothing: the database checks the token at every request.
// It holds digests of tokens that were valid, so made-up tokens cannot fill it. When it is full, the token that has
// been unused for longest is forgotten, and its next request costs one more lookup.
#pragma once
#include <stdint.h>
#include <uthash.h>

struct customer {
    struct api_request *queue; // belongs to api.c, like the next two members
    size_t queue_length, parked_count;
    char *key;
    size_t references;      // remembered tokens, and callers of customers_ref
    uint64_t paid_until_ns; // when the admitted requests would have ended, had they come at exactly the rate
    UT_hash_handle hh;
};

// Set the first two members, and zero the others.
struct customers {
    size_t most_tokens;
    uint64_t rate; // requests per second of one customer; 0: no limit
    struct known_token *tokens;
    struct customer *by_key;
};

void customers_close(struct customers *customers);
// Both return a view that is valid until the next call of _learn or _forget. _find returns NULL for an unknown token.
struct customer *customers_find(struct customers *customers, const char *token);
struct customer *customers_learn(struct customers *customers, const char *token, const char *key);
void customers_forget(struct customers *customers, const char *token);
struct customer *customers_ref(struct customer *customer);
void customers_unref(struct customers *customers, struct customer *customer);
// Counts one request. Returns false, and counts nothing, if the customer is over the rate.
[[nodiscard]] bool customers_admit(const struct customers *customers, struct customer *customer, uint64_t now_ns);
