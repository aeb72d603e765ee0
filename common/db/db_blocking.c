#include "common/db/db_blocking.h"
#include "common/base/clock.h"
#include "common/db/db_error.h"
#include "common/db/db_target.h"
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>

constexpr int POLL_MOST_MS = 60000;

static void look_up(struct db_target *target) {
    struct addrinfo *found;
    int status = getaddrinfo(db_target_name(target), nullptr, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    if (status != 0) {
        struct error error;
        error_set(&error, ERROR_CONNECT, "could not translate host name \"%.200s\" to address: %s",
                  db_target_name(target), gai_strerror(status));
        db_target_failed(target, &error);
        return;
    }
    struct resolver_answer answer = {0};
    for (const struct addrinfo *at = found; at && answer.count < RESOLVER_MAX_ADDRESSES; at = at->ai_next) {
        memcpy(&answer.addresses[answer.count++], at->ai_addr, MIN(at->ai_addrlen, sizeof *answer.addresses));
    }
    freeaddrinfo(found);
    db_target_found(target, &answer);
}

// False: the time is over.
[[nodiscard]] static bool handshake(PGconn *pg, uint64_t timeout_ms) {
    uint64_t deadline = timeout_ms ? clock_ms() + timeout_ms : UINT64_MAX;
    PostgresPollingStatusType wanted = PQstatus(pg) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING;
    while (wanted != PGRES_POLLING_OK && wanted != PGRES_POLLING_FAILED) {
        uint64_t now = clock_ms();
        if (now >= deadline) {
            return false;
        }
        struct pollfd socket = {.fd = PQsocket(pg), .events = wanted == PGRES_POLLING_READING ? POLLIN : POLLOUT};
        if (poll(&socket, 1, (int)MIN(deadline - now, POLL_MOST_MS)) > 0) {
            wanted = PQconnectPoll(pg);
        }
    }
    return true;
}

static PGconn *try_place(struct db_target *target) {
    PGconn *pg = db_target_start(target);
    if (!handshake(pg, db_target_timeout_ms(target))) {
        db_target_silent(target, db_target_timeout_ms(target));
    } else if (PQstatus(pg) == CONNECTION_OK) {
        PQsetErrorVerbosity(pg, PQERRORS_DEFAULT);
        return pg;
    } else {
        struct error error;
        db_error_from_conn(pg, &error);
        db_target_failed(target, &error);
    }
    PQfinish(pg);
    return nullptr;
}

PGconn *db_blocking_connect(const char *url, struct error *ret_error) {
    struct db_target *target = db_target_new(url, DB_TARGET_COMMAND);
    PGconn *pg = nullptr;
    db_target_begin(target);
    for (enum db_target_step step; !pg && (step = db_target_next(target)) != DB_TARGET_END;) {
        if (step == DB_TARGET_LOOK_UP) {
            look_up(target);
        } else {
            pg = try_place(target);
        }
    }
    if (!pg) {
        *ret_error = *db_target_error(target);
    }
    db_target_free(target);
    return pg;
}
