// http_peers: groups a server's connections by client address, to choose one to close when the server is full. IPv6 is
// grouped by /64, because one host often owns a whole /64.
#pragma once
#include <stddef.h>
#include <sys/socket.h>

struct http_peers;
struct http_peer;

// In each connection.
struct http_peer_link {
    struct http_peer *peer; // NULL: not counted
    struct http_peer_link *prev, *next;
};

struct http_peers *http_peers_new(size_t most_connections);
void http_peers_free(struct http_peers *peers); // it must be empty
void http_peers_add(struct http_peers *peers, struct http_peer_link *link, const struct sockaddr *address);
void http_peers_remove(struct http_peers *peers, struct http_peer_link *link); // ignores an uncounted link
size_t http_peers_held(const struct http_peer_link *link);                     // by its address, itself included
// The oldest connection of this one's address that may_close allows; NULL: none.
struct http_peer_link *http_peers_oldest(const struct http_peer_link *link,
                                         bool (*may_close)(const struct http_peer_link *link));
// The same, but tries all addresses, starting with the one that has the most connections.
struct http_peer_link *http_peers_victim(const struct http_peers *peers,
                                         bool (*may_close)(const struct http_peer_link *link));
