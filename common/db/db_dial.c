#include "common/db/db_dial.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include "common/db/db_error.h"
#include "common/db/db_socket.h"
#include "common/db/db_target.h"
#include "common/net/resolver.h"
#include <assert.h>
#include <stdlib.h>

constexpr int REFUSALS_GAP_MS = 20000; // longer than any pause between two tries, unless the owner has stopped trying

struct db_dial {
    struct db_dial_options options; // without url
    struct db_target *target;
    struct resolver *resolver;
    struct resolver_wait *wait;
    PGconn *pg; // during a handshake
    struct db_socket socket;
    uv_timer_t timer;
    uint64_t first_refusal_ms, last_refusal_ms; // of a fixed password; both 0 if the last round ended otherwise
};

static void (*on_stale_password)(const struct error *refusal);

static void dial_on(struct db_dial *dial);

void db_dial_on_stale_password(void (*report)(const struct error *refusal)) {
    on_stale_password = report;
}

static void count_refusal(struct db_dial *dial, const struct error *refusal) {
    uint64_t now_ms = clock_ms();
    if (dial->last_refusal_ms == 0 || now_ms - dial->last_refusal_ms > REFUSALS_GAP_MS) {
        dial->first_refusal_ms = now_ms;
    }
    dial->last_refusal_ms = now_ms;
    if (now_ms - dial->first_refusal_ms >= DB_STALE_PASSWORD_MS && on_stale_password) {
        dial->first_refusal_ms = now_ms;
        on_stale_password(refusal);
    }
}

static void round_end(struct db_dial *dial, PGconn *pg, const struct error *error) {
    if (error && db_error_is_wrong_password(error) && db_target_password_is_fixed(dial->target)) {
        count_refusal(dial, error);
    } else {
        dial->first_refusal_ms = dial->last_refusal_ms = 0;
    }
    dial->options.done(dial->options.arg, pg, error);
}

void db_dial_cancel(struct db_dial *dial) {
    resolver_cancel(dial->wait);
    dial->wait = nullptr;
    uv_timer_stop(&dial->timer);
    db_socket_forget(&dial->socket);
    PQfinish(dial->pg);
    dial->pg = nullptr;
}

// Waits for what libpq asks for. False: the handshake has failed, and is ended.
[[nodiscard]] static bool handshake_wait(struct db_dial *dial, PostgresPollingStatusType polled) {
    struct error error;
    if (polled == PGRES_POLLING_FAILED) {
        db_error_from_conn(dial->pg, &error);
    } else if (db_socket_want(&dial->socket, dial->pg, polled == PGRES_POLLING_READING ? UV_READABLE : UV_WRITABLE,
                              &error)) {
        return true;
    }
    db_dial_cancel(dial);
    db_target_failed(dial->target, &error);
    return false;
}

static void on_socket_ready(void *arg) {
    struct db_dial *dial = arg;
    db_socket_forget(&dial->socket); // PQconnectPoll may close the socket and open another with the same number
    PostgresPollingStatusType polled = PQconnectPoll(dial->pg);
    if (polled == PGRES_POLLING_OK) {
        PGconn *pg = dial->pg;
        dial->pg = nullptr;
        uv_timer_stop(&dial->timer);
        round_end(dial, pg, nullptr);
    } else if (!handshake_wait(dial, polled)) {
        dial_on(dial);
    }
}

static void on_timer(uv_timer_t *timer) {
    struct db_dial *dial = timer->data;
    db_dial_cancel(dial);
    db_dial_go_on(dial, db_target_timeout_ms(dial->target));
}

[[nodiscard]] static bool handshake_start(struct db_dial *dial) {
    dial->pg = db_target_start(dial->target);
    PQsetNoticeReceiver(dial->pg, dial->options.on_notice, dial->options.arg);
    if (db_target_timeout_ms(dial->target)) {
        uv_update_time(dial->timer.loop);
        uv_timer_start(&dial->timer, on_timer, db_target_timeout_ms(dial->target), 0);
    }
    return handshake_wait(dial, PQstatus(dial->pg) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING);
}

static void on_looked_up(void *arg, const struct resolver_answer *answer, const struct error *error) {
    struct db_dial *dial = arg;
    dial->wait = nullptr;
    if (answer) {
        db_target_found(dial->target, answer);
    } else {
        db_target_failed(dial->target, error);
    }
    dial_on(dial);
}

// Goes on until there is something to wait for.
static void dial_on(struct db_dial *dial) {
    enum db_target_step step;
    do {
        step = db_target_next(dial->target);
    } while (step == DB_TARGET_TRY && !handshake_start(dial));
    if (step == DB_TARGET_LOOK_UP) {
        dial->wait = resolver_lookup(dial->resolver, db_target_name(dial->target), true, on_looked_up, dial);
    } else if (step == DB_TARGET_END) {
        round_end(dial, nullptr, db_target_error(dial->target));
    }
}

void db_dial_start(struct db_dial *dial) {
    assert(!dial->wait && !dial->pg);
    db_target_begin(dial->target);
    dial_on(dial);
}

void db_dial_go_on(struct db_dial *dial, uint64_t waited_ms) {
    db_target_silent(dial->target, waited_ms);
    dial_on(dial);
}

const char *db_dial_place(const struct db_dial *dial) {
    return db_target_place(dial->target);
}

const char *db_dial_addresses(const struct db_dial *dial) {
    return db_target_addresses(dial->target);
}

struct db_dial *db_dial_new(uv_loop_t *loop, const struct db_dial_options *options) {
    struct db_dial *dial = memory_alloc(sizeof *dial);
    dial->options = *options;
    dial->options.url = nullptr;
    dial->target = db_target_new(options->url, DB_TARGET_PROCESS);
    dial->resolver = resolver_get(loop);
    dial->socket = (struct db_socket){.loop = loop, .on_ready = on_socket_ready, .arg = dial};
    uv_timer_init(loop, &dial->timer);
    dial->timer.data = dial;
    return dial;
}

static void dial_free(void *arg) {
    struct db_dial *dial = arg;
    resolver_release(dial->resolver);
    db_target_free(dial->target);
    free(dial);
}

void db_dial_close(struct db_dial *dial, void (*on_closed)(void *arg), void *arg) {
    db_dial_cancel(dial);
    struct closing *closing = closing_begin(dial_free, dial, on_closed, arg);
    closing_handle(closing, &dial->timer);
    closing_done(closing);
}
