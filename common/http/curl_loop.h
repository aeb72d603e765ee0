// curl_loop: runs one libcurl multi handle (CURLOPT_CONNECT_ONLY) on a libuv loop. It owns the sockets until a caller
// takes a connected one. A watch always ends before its descriptor is closed.
#pragma once
#include <curl/curl.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct curl_loop;
struct curl_watch; // a socket

// connected receives CURLOPT_PRIVATE of a handle that connected or failed. The handle stays in the multi handle until
// curl_loop_remove, because libcurl needs that to read and write TLS.
struct curl_loop *curl_loop_new(uv_loop_t *loop, void (*connected)(void *easy_private, CURLcode code));
// Start and end a connection. Allowed inside connected, but not inside libcurl's own callbacks.
void curl_loop_add(struct curl_loop *curl, CURL *easy);
void curl_loop_remove(struct curl_loop *curl, CURL *easy);

// For CURLOPT_OPENSOCKETFUNCTION. connected is called at most once, when TCP is up: libcurl itself tells that only
// when TLS is up as well. It is not called any more once the socket is taken or closed. CURL_SOCKET_BAD on failure. A
// handle that opens sockets is not freed before curl_loop_close.
curl_socket_t curl_loop_open_socket(struct curl_loop *curl, CURL *easy, const struct curl_sockaddr *address,
                                    void (*connected)(void *arg), void *arg);
// The same for a socket that is connected already. Takes fd, also on failure.
curl_socket_t curl_loop_adopt_socket(struct curl_loop *curl, CURL *easy, int fd);
// A CURLOPT_CLOSESOCKETFUNCTION; its data is the curl_loop. It closes what was not taken.
int curl_loop_close_socket(void *curl, curl_socket_t fd);
uint64_t curl_loop_connections_opened(const struct curl_loop *curl); // since the start

// Takes the socket: its events (UV_READABLE, UV_WRITABLE; both after an error) go to on_event from now on.
struct curl_watch *curl_loop_take(struct curl_loop *curl, curl_socket_t fd, void (*on_event)(void *arg, int events),
                                  void *arg);
curl_socket_t curl_watch_socket(const struct curl_watch *watch);
void curl_watch_want(struct curl_watch *watch, int events);
void curl_watch_close(struct curl_watch *watch); // and the socket; after curl_loop_remove

// No handle and no taken socket may be left.
void curl_loop_close(struct curl_loop *curl, void (*on_closed)(void *arg), void *arg);
