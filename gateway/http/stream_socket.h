// stream_socket: the TCP connections of subscribers. It implements their port, and closes a connection that takes no
// bytes for stall_ms.
#pragma once
#include "gateway/http/admission.h"
#include "gateway/subscribers/subscribers.h"
#include <uv.h>

struct stream_sockets {
    struct subscribers *subscribers;
    struct admission *admission; // may be NULL if every ticket is empty
    uint64_t stall_ms;
    struct held_write *held; // private
};

extern const struct subscriber_port stream_socket_port;

// Sets the socket options of streams on their listener. Accepted sockets inherit them, which saves system calls.
void stream_sockets_tune(int listener, uint64_t heartbeat_ms);
void stream_sockets_close_stalled(struct stream_sockets *sockets, uint64_t now_ms); // call a few times per second
// Takes tcp (from http_exchange_take) and the ticket, which is given back when the stream ends.
void stream_socket_open(struct stream_sockets *sockets, uv_tcp_t *tcp, const struct subscriber_request *request,
                        struct admission_ticket ticket);
