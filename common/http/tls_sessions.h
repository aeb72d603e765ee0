// tls_sessions: remembers the TLS sessions of the destinations that were reached last, so that a new connection needs
// only a short handshake. No I/O.
//
// Each destination has a cache of its own. libcurl's caches hold only 5 to 25 hosts. And a resumed session skips both
// sides' certificates, so who may resume it is decided by our key, and does not rest on what libcurl compares.
#pragma once
#include <curl/curl.h>
#include <stddef.h>
#include <stdint.h>

struct tls_sessions {
    struct tls_cache *kept; // by key, the least recently used first
    size_t max_kept;
    uint64_t lifetime_ms; // of a cache; then a full handshake checks the certificates again
};

// Returns a reference to the cache that is kept for this key, or else to an empty one. The key names the destination,
// with the authorities that are trusted for it and the client's certificate.
struct tls_cache *tls_sessions_find(struct tls_sessions *sessions, const char *key, uint64_t now_ms);
// Keeps the cache for later connections. It replaces another of its key, or the least recently used if there is no
// room. Borrows the cache.
void tls_sessions_keep(struct tls_sessions *sessions, struct tls_cache *cache);
void tls_sessions_clear(struct tls_sessions *sessions);

CURLSH *tls_cache_share(const struct tls_cache *cache); // view, for CURLOPT_SHARE
void tls_cache_unref(struct tls_cache *cache);          // after the handle has let go of the share
