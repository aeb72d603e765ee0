#include "common/http/tls_sessions.h"
#include "common/base/memory.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

struct tls_cache {
    UT_hash_handle hh;
    CURLSH *share;
    size_t references; // one for each connection, and one while it is kept
    uint64_t made_ms;
    char key[];
};

static struct tls_cache *cache_new(const char *key, uint64_t now_ms) {
    struct tls_cache *cache = memory_alloc(sizeof *cache + strlen(key) + 1);
    memcpy(cache->key, key, strlen(key) + 1);
    cache->references = 1;
    cache->made_ms = now_ms;
    cache->share = curl_share_init();
    CURLSHcode code = curl_share_setopt(cache->share, CURLSHOPT_SHARE, CURL_LOCK_DATA_SSL_SESSION);
    assert(code == CURLSHE_OK); // else libcurl would use a cache that other destinations share
    return cache;
}

CURLSH *tls_cache_share(const struct tls_cache *cache) {
    return cache->share;
}

void tls_cache_unref(struct tls_cache *cache) {
    if (cache && --cache->references == 0) {
        CURLSHcode code = curl_share_cleanup(cache->share);
        assert(code == CURLSHE_OK);
        free(cache);
    }
}

static struct tls_cache *kept_find(const struct tls_sessions *sessions, const char *key) {
    struct tls_cache *cache;
    HASH_FIND_STR(sessions->kept, key, cache);
    return cache;
}

static void kept_remove(struct tls_sessions *sessions, struct tls_cache *cache) {
    HASH_DEL(sessions->kept, cache);
    tls_cache_unref(cache);
}

struct tls_cache *tls_sessions_find(struct tls_sessions *sessions, const char *key, uint64_t now_ms) {
    struct tls_cache *cache = kept_find(sessions, key);
    if (!cache || now_ms >= cache->made_ms + sessions->lifetime_ms) {
        return cache_new(key, now_ms);
    }
    cache->references++;
    return cache;
}

void tls_sessions_keep(struct tls_sessions *sessions, struct tls_cache *cache) {
    cache->references++;
    struct tls_cache *earlier = kept_find(sessions, cache->key); // it may be the same, which then becomes the newest
    if (earlier) {
        kept_remove(sessions, earlier);
    } else if (sessions->kept && HASH_COUNT(sessions->kept) >= sessions->max_kept) {
        kept_remove(sessions, sessions->kept);
    }
    HASH_ADD_STR(sessions->kept, key, cache);
}

void tls_sessions_clear(struct tls_sessions *sessions) {
    struct tls_cache *cache = sessions->kept;
    HASH_CLEAR(hh, sessions->kept);
    while (cache) {
        struct tls_cache *next = cache->hh.next;
        tls_cache_unref(cache);
        cache = next;
    }
}
