#include "portal/customers.h"
#include "common/base/memory.h"
#include <openssl/sha.h>
#include <sys/param.h>

static const uint64_t second_ns = 1000000000;
constexpr int BURST_S = 5;

// uthash keeps the order of insertion, so the first token is the least recently used.
struct known_token {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct customer *customer;
    UT_hash_handle hh;
};

struct customer *customers_ref(struct customer *customer) {
    customer->references++;
    return customer;
}

void customers_unref(struct customers *customers, struct customer *customer) {
    if (--customer->references == 0) {
        HASH_DEL(customers->by_key, customer);
        free(customer->key);
        free(customer);
    }
}

static struct known_token *token_find(const struct customers *customers, const char *token) {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct known_token *known;
    SHA256((const unsigned char *)token, strlen(token), digest);
    HASH_FIND(hh, customers->tokens, digest, sizeof digest, known);
    return known;
}

static void token_remove(struct customers *customers, struct known_token *known) {
    HASH_DEL(customers->tokens, known);
    customers_unref(customers, known->customer);
    free(known);
}

struct customer *customers_find(struct customers *customers, const char *token) {
    struct known_token *known = token_find(customers, token);
    if (!known) {
        return nullptr;
    }
    HASH_DEL(customers->tokens, known);
    HASH_ADD(hh, customers->tokens, digest, sizeof known->digest, known);
    return known->customer;
}

struct customer *customers_learn(struct customers *customers, const char *token, const char *key) {
    struct customer *customer = customers_find(customers, token);
    if (customer) {
        return customer;
    }
    HASH_FIND_STR(customers->by_key, key, customer);
    if (!customer) {
        customer = memory_alloc(sizeof *customer);
        customer->key = memory_copy_text(key);
        HASH_ADD_STR(customers->by_key, key, customer);
    }
    struct known_token *known = memory_alloc(sizeof *known);
    SHA256((const unsigned char *)token, strlen(token), known->digest);
    known->customer = customers_ref(customer);
    HASH_ADD(hh, customers->tokens, digest, sizeof known->digest, known);
    if (HASH_COUNT(customers->tokens) > customers->most_tokens) {
        token_remove(customers, customers->tokens);
    }
    return customer;
}

void customers_forget(struct customers *customers, const char *token) {
    struct known_token *known = token_find(customers, token);
    if (known) {
        token_remove(customers, known);
    }
}

// The generic cell rate algorithm: a token bucket in one number.
bool customers_admit(const struct customers *customers, struct customer *customer, uint64_t now_ns) {
    uint64_t cost_ns = customers->rate > 0 ? second_ns / customers->rate : 0;
    uint64_t paid_until_ns = MAX(customer->paid_until_ns, now_ns) + cost_ns;
    if (paid_until_ns > now_ns + BURST_S * second_ns) {
        return false;
    }
    customer->paid_until_ns = paid_until_ns;
    return true;
}

void customers_close(struct customers *customers) {
    while (customers->tokens) {
        token_remove(customers, customers->tokens);
    }
}
