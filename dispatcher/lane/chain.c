#include "dispatcher/lane/chain.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

struct chain {
    UT_hash_handle hh;
    struct chain_link *last;
    int slots;
    char key[]; // the subscription's id, then the subject
};

// Finds the chain of a subject, or adds an empty one.
static struct chain *chain_of(struct chain **chains, int subscription_id, const char *subject) {
    size_t id_bytes = sizeof subscription_id, key_bytes = id_bytes + strlen(subject);
    struct chain *fresh = memory_alloc(sizeof *fresh + key_bytes), *known;
    memcpy(fresh->key, &subscription_id, id_bytes);
    memcpy(fresh->key + id_bytes, subject, key_bytes - id_bytes);
    HASH_FIND(hh, *chains, fresh->key, (unsigned)key_bytes, known);
    if (known) {
        free(fresh);
        return known;
    }
    HASH_ADD_KEYPTR(hh, *chains, fresh->key, (unsigned)key_bytes, fresh);
    return fresh;
}

void chain_join(struct chain **chains, struct chain_link *link, int subscription_id, const char *subject) {
    struct chain *chain = chain_of(chains, subscription_id, subject);
    *link = (struct chain_link){
        .chain = chain, .earlier = chain->last, .ahead = chain->slots, .follows = chain->last != nullptr};
    if (chain->last) {
        chain->last->later = link;
    }
    chain->last = link;
}

void chain_leave(struct chain **chains, const struct chain_link *link) {
    if (link->earlier) {
        link->earlier->later = link->later;
    }
    if (link->later) {
        link->later->earlier = link->earlier;
    } else if (link->earlier) {
        link->chain->last = link->earlier;
    } else if (link->chain) {
        HASH_DEL(*chains, link->chain);
        free(link->chain);
    }
}

void chain_doubt_all(struct chain *chains) {
    for (const struct chain *chain = chains; chain; chain = chain->hh.next) {
        for (struct chain_link *link = chain->last; link; link = link->earlier) {
            link->in_doubt = true;
        }
    }
}

void chain_count_slot(const struct chain_link *link, int change) {
    if (link->chain) {
        link->chain->slots += change;
    }
}

int chain_slots(const struct chain_link *link) {
    return link->chain ? link->chain->slots : 0;
}
