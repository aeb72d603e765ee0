#include "common/db/db_socket.h"
#include "common/base/memory.h"
#include "common/net/socket_watch.h"
#include <stdlib.h>

// One for each socket that libpq opens; outlives its owner until libuv has let go of it.
struct db_socket_watch {
    struct socket_watch socket;
    struct db_socket *owner;
};

static void on_socket_ready(struct socket_watch *watch, int events, bool failed) {
    const struct db_socket *socket = ((struct db_socket_watch *)watch)->owner;
    socket->on_ready(socket->arg);
}

void db_socket_forget(struct db_socket *socket) {
    if (socket->watch) {
        socket_watch_close(&socket->watch->socket, free);
        socket->watch = nullptr;
    }
}

bool db_socket_want(struct db_socket *socket, const PGconn *pg, int events, struct error *ret_error) {
    int fd = PQsocket(pg);
    if (socket->watch && socket->watch->socket.fd != fd) {
        db_socket_forget(socket);
    }
    if (fd < 0) {
        return true;
    }
    if (!socket->watch) {
        struct db_socket_watch *watch = memory_alloc(sizeof *watch);
        int status = socket_watch_init(&watch->socket, socket->loop, fd, on_socket_ready);
        if (status < 0) {
            free(watch);
            return error_set(ret_error, ERROR_IO, "watch the database's socket: %s", uv_strerror(status));
        }
        watch->owner = socket;
        socket->watch = watch;
    }
    socket_watch_want(&socket->watch->socket, events);
    return true;
}
