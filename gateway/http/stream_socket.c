#include "gateway/http/stream_socket.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

// By default the kernel buffers megabytes, which would hide a slow reader.
constexpr int SEND_BUFFER_BYTES = 16384;
// A vanished peer is detected by unacknowledged data, or by keepalive probes on a quiet stream.
constexpr int UNACKNOWLEDGED_MS = 30000;
constexpr int KEEPALIVE_IDLE_S = 60;
constexpr int KEEPALIVE_INTERVAL_S = 10;
constexpr int KEEPALIVE_PROBES = 3;
constexpr int WITHOUT_KEEPALIVE = 2; // the first settings of stream_sockets_tune

struct stream_socket {
    struct subscriber subscriber; // first, so that the port can cast
    int fd;
    uv_tcp_t *tcp; // owned
    struct stream_sockets *sockets;
    struct admission_ticket ticket;
};

// Bytes that a socket did not take at once.
struct held_write {
    uv_write_t request; // first, so that its callback can cast
    struct stream_socket *socket;
    struct held_write *prev, *next;
    uint64_t progress_ms; // when the socket last took bytes
    size_t queued_bytes;  // at that time
    char bytes[];
};

// Frequent heartbeats replace keepalive: TCP_USER_TIMEOUT ends a connection that does not acknowledge them.
void stream_sockets_tune(int listener, uint64_t heartbeat_ms) {
    static const struct {
        int level;
        int name;
        int value;
    } settings[] = {
        {SOL_SOCKET, SO_SNDBUF, SEND_BUFFER_BYTES},
        {IPPROTO_TCP, TCP_USER_TIMEOUT, UNACKNOWLEDGED_MS},
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S},
        {IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S},
        {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES},
    };
    constexpr int ALL = sizeof settings / sizeof settings[0];
    size_t count = heartbeat_ms <= 1000 * KEEPALIVE_IDLE_S ? WITHOUT_KEEPALIVE : ALL;
    for (size_t i = 0; i < count; i++) {
        // Without them a stream still works.
        setsockopt(listener, settings[i].level, settings[i].name, &settings[i].value, sizeof settings[i].value);
    }
}

// An event goes to thousands of sockets. uv_try_write would add a cache miss for each, so this uses the descriptor.
static ssize_t port_write(struct subscriber *subscriber, const struct iovec *pieces, unsigned count) {
    int fd = ((struct stream_socket *)subscriber)->fd;
    ssize_t written;
    do {
        written = count == 1 ? send(fd, pieces->iov_base, pieces->iov_len, MSG_NOSIGNAL)
                             : sendmsg(fd, &(struct msghdr){.msg_iov = (struct iovec *)pieces, .msg_iovlen = count},
                                       MSG_NOSIGNAL);
    } while (written < 0 && errno == EINTR);
    return written < 0 && (errno == EAGAIN || errno == ENOBUFS) ? 0 : written;
}

static void on_written(uv_write_t *request, int status) {
    struct held_write *held = (struct held_write *)request;
    struct stream_socket *socket = held->socket;
    DL_DELETE(socket->sockets->held, held);
    free(held);
    if (status < 0) {
        subscriber_close(&socket->subscriber, "client");
    } else {
        subscriber_on_written(&socket->subscriber);
    }
}

static void port_hold(struct subscriber *subscriber, const char *bytes, size_t length) {
    struct held_write *held = memory_alloc(sizeof *held + length);
    held->socket = (struct stream_socket *)subscriber;
    held->progress_ms = clock_ms();
    DL_APPEND(held->socket->sockets->held, held);
    uv_buf_t copy = uv_buf_init(memcpy(held->bytes, bytes, length), (unsigned)length);
    int status = uv_write(&held->request, (uv_stream_t *)held->socket->tcp, &copy, 1, on_written);
    if (status < 0) {
        on_written(&held->request, status);
    }
}

static void on_closed(uv_handle_t *tcp) {
    subscribers_release(tcp->data);
    free(tcp->data);
    free(tcp);
}

static void port_close(struct subscriber *subscriber) {
    struct stream_socket *socket = (struct stream_socket *)subscriber;
    admission_give_back(socket->sockets->admission, &socket->ticket);
    uv_close((uv_handle_t *)socket->tcp, on_closed);
}

const struct subscriber_port stream_socket_port = {port_write, port_hold, port_close};

void stream_sockets_close_stalled(struct stream_sockets *sockets, uint64_t now_ms) {
    struct held_write *held;
    // Closing does not change this list, because libuv cancels the writes later.
    DL_FOREACH(sockets->held, held) {
        size_t queued_bytes = uv_stream_get_write_queue_size((uv_stream_t *)held->socket->tcp);
        if (queued_bytes != held->queued_bytes) {
            held->queued_bytes = queued_bytes;
            held->progress_ms = now_ms;
        } else if (now_ms > held->progress_ms + sockets->stall_ms) {
            subscriber_close(&held->socket->subscriber, "stalled");
        }
    }
}

static void on_alloc(uv_handle_t *tcp, size_t suggested, uv_buf_t *ret_buf) {
    static char discarded[4096];
    *ret_buf = uv_buf_init(discarded, sizeof discarded);
}

static void on_read(uv_stream_t *tcp, ssize_t count, const uv_buf_t *buf) {
    if (count < 0) {
        subscriber_close(tcp->data, "client");
    }
}

void stream_socket_open(struct stream_sockets *sockets, uv_tcp_t *tcp, const struct subscriber_request *request,
                        struct admission_ticket ticket) {
    struct stream_socket *socket = memory_alloc(sizeof *socket);
    *socket = (struct stream_socket){.tcp = tcp, .sockets = sockets, .ticket = ticket};
    tcp->data = socket;
    uv_fileno((uv_handle_t *)tcp, &socket->fd);
    uv_read_start((uv_stream_t *)tcp, on_alloc, on_read);
    subscribers_open(sockets->subscribers, &socket->subscriber, request, clock_ms());
}
