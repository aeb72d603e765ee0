// db_socket: watches the socket of a libpq connection, which libpq may replace or close at any call.
#pragma once
#include "common/base/error.h"
#include <libpq-fe.h>
#include <uv.h>

struct db_socket {
    uv_loop_t *loop;
    void (*on_ready)(void *arg);
    void *arg;
    struct db_socket_watch *watch; // private; NULL while nothing is watched
};

// Waits for these events on the connection's current socket, if it has one.
[[nodiscard]] bool db_socket_want(struct db_socket *socket, const PGconn *pg, int events, struct error *ret_error);
// Call this before libpq closes the socket, or directly after. Otherwise libuv would poll a descriptor that has been
// reused.
void db_socket_forget(struct db_socket *socket);
