// The happy path is: db_dial opens a session; db_setup checks the server and sets the session up; on_up. From then on
// db_pipeline writes each batch when it is sent, and reads its results.
//
// The failure modes are: the handshake fails or takes too long, the set-up is refused, the peer goes away, a batch's
// deadline passes, the owner resets. All end in conn_drop, which closes the socket at once and runs no callback:
// callbacks and on_down are delivered by `soon` in the loop's next turn. So no owner is ever called from inside its own
// call.
//
// A server can also fall silent, as when its machine vanishes. Three things notice that:
// - TCP, within seconds (db_target.c). A stalled server's kernel still answers, but so does a proxy.
// - A deadline. An idle session pings, so that it has one too. A ping outlasts a stall of the server.
// - The other sessions of the process, for one that has a long deadline: see siblings_check.
#include "common/db/db_conn.h"
#include "common/base/backoff.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/random.h"
#include "common/db/db_batch.h"
#include "common/db/db_dial.h"
#include "common/db/db_error.h"
#include "common/db/db_pipeline.h"
#include "common/db/db_setup.h"
#include "common/db/schema_version.h"
#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

constexpr int SETUP_TIMEOUT_MS = 10000;
constexpr int STATEMENT_TIMEOUT_MS = 30000;
constexpr int DEADLINE_MARGIN_MS = 5000; // added to the statement timeout for a batch without a deadline
constexpr int BACKOFF_FIRST_MS = 100;
constexpr int BACKOFF_MOST_MS = 5000;
constexpr int FAILOVER_BACKOFF_MS = 1500; // the longest pause while a failover or a migration may be under way,
constexpr int FAILOVER_TRIES = 40;        // which is about a minute
constexpr int STEADY_MS = 5000;           // losing a connection that lasted this long resets the backoff
constexpr int KEEPALIVE_MS = 3000;
constexpr int VERSION_MS = 2500; // between two checks of the schema's version, in one process
constexpr int YIELD_MS = 1000;   // between looks of a conn that leaves a slot to another
constexpr int PING_DEADLINE_MS = 12000;
constexpr int SUSPECT_DEADLINE_MS = 1000; // of a ping, when another session shows that the server may be gone
constexpr uint64_t NEVER = UINT64_MAX;

//   waiting --timer--> connecting <--handshake, silence--> setting up --> up
//      ^                   |                                   |         |
//      +-------------------+-------------conn_drop-------------+---------+
//   any but closing --db_conn_close--> closing
// A conn that rests is waiting without a timer.
enum conn_state { STATE_WAITING, STATE_CONNECTING, STATE_SETTING_UP, STATE_UP, STATE_CLOSING };

struct db_conn {
    uv_loop_t *loop;
    struct db_conn_options options; // url is not kept; direct_url is only tested for NULL
    struct db_dial *dial;
    struct db_setup setup;
    struct db_conn *witness;    // only while the set-up waits for one
    struct db_conn *witness_of; // set in a witness, which is closed instead of coming up
    enum conn_state state;
    struct db_pipeline pipeline;
    uv_timer_t timer; // waiting: the backoff; setting up: its time limit; up: the next deadline
    uv_timer_t keepalive;
    uv_timer_t linger; // runs from db_conn_release until it rests
    bool resting, lacks_slot;
    uv_idle_t soon;        // runs deferred callbacks
    uint64_t timer_due_ms; // of the deadline that the timer is set for
    struct backoff backoff;
    struct db_batch_list failed; // their callbacks are pending
    uint64_t up_since_ms;
    uint64_t sent_ms;
    unsigned missed_ms; // the deadline that ended the last session, or 0
    bool ever_up;
    // The pending call of on_down.
    bool down_owed;
    bool down_told; // in this outage
    struct error down_error;
    void (*on_closed)(void *arg);
    void *closed_arg;
    struct db_conn *prev, *next;
};

static int slots_lacking;         // conns of this process with lacks_slot
static struct db_conn *all_conns; // of this process; they all lead to one database
static uint64_t version_due_ms;
static void (*on_outdated)(void *arg, const struct error *error);
static void *outdated_arg;

#define FROM(state) (1u << (state))
static const unsigned allowed_from[] = {
    [STATE_WAITING] = FROM(STATE_CONNECTING) | FROM(STATE_SETTING_UP) | FROM(STATE_UP),
    [STATE_CONNECTING] = FROM(STATE_WAITING) | FROM(STATE_SETTING_UP),
    [STATE_SETTING_UP] = FROM(STATE_CONNECTING),
    [STATE_UP] = FROM(STATE_SETTING_UP),
    [STATE_CLOSING] = FROM(STATE_WAITING) | FROM(STATE_CONNECTING) | FROM(STATE_SETTING_UP) | FROM(STATE_UP),
};

static void conn_drop(struct db_conn *conn, const struct error *why); // goes to `waiting`; copies why first
static void conn_start(struct db_conn *conn);
static void conn_disconnect(struct db_conn *conn, const struct error *error);
static void witness_end(struct db_conn *conn, int pid);
static void on_soon(uv_idle_t *soon);

static void conn_move(struct db_conn *conn, enum conn_state state) {
    assert(allowed_from[state] & FROM(conn->state));
    conn->state = state;
}

static void set_lacks_slot(struct db_conn *conn, bool lacks) {
    slots_lacking += lacks - conn->lacks_slot;
    conn->lacks_slot = lacks;
}

static void send_own(struct db_conn *conn, const char *sql, unsigned deadline_ms, db_done *done) {
    const struct db_statement statement = {nullptr, sql};
    struct db_batch *batch = db_batch_begin(conn);
    batch->internal = true;
    db_batch_add(batch, &statement, 0, nullptr);
    db_batch_send(batch, deadline_ms, done, conn);
}

// ---- deadlines

static void ping(struct db_conn *conn, unsigned deadline_ms) {
    send_own(conn, "select 1", deadline_ms, nullptr);
}

// A session that waits for an answer cannot tell a long statement from a server that is gone. It must answer at once if
// conn has missed a deadline and it is silent too, or if conn has just reached another primary than its own.
static void siblings_check(const struct db_conn *conn) {
    int64_t primary = conn->setup.primary_started_us;
    for (struct db_conn *other = all_conns; other; other = other->next) {
        if (other == conn || other->loop != conn->loop || other->state != STATE_UP) {
            continue;
        }
        int64_t *known = &other->setup.primary_started_us;
        if (conn->missed_ms && clock_ms() - other->pipeline.answered_ms >= PING_DEADLINE_MS / 2) {
            ping(other, SUSPECT_DEADLINE_MS);
        } else if (!conn->missed_ms && primary && *known && *known != primary) {
            *known = primary; // a pooler may have moved it there, so it is asked only once
            ping(other, SUSPECT_DEADLINE_MS);
        }
    }
}

static void timer_set(struct db_conn *conn, uint64_t due_ms);

static void on_timer(uv_timer_t *timer) {
    struct db_conn *conn = timer->data;
    if (conn->state == STATE_WAITING) {
        conn_start(conn);
        return;
    }
    if (conn->witness) { // the witnesses have used up the time, and the rest of the set-up gets its own
        uv_timer_start(timer, on_timer, SETUP_TIMEOUT_MS, 0);
        witness_end(conn, 0);
        return;
    }
    struct error error;
    if (conn->state == STATE_SETTING_UP) {
        // A pooler accepts logins although its server is gone. The URL's next host may do better.
        error_set(&error, ERROR_TIMEOUT, "no answer within %d ms", SETUP_TIMEOUT_MS);
        conn_move(conn, STATE_CONNECTING);
        conn_disconnect(conn, &error);
        db_dial_go_on(conn->dial, SETUP_TIMEOUT_MS);
        return;
    }
    // After the process was suspended, answers may be waiting although deadlines have passed. Read them first.
    conn->timer_due_ms = NEVER;
    db_pipeline_read(&conn->pipeline);
    if (conn->state != STATE_UP) {
        return;
    }
    uint64_t now = clock_ms(), next = NEVER;
    for (const struct db_batch *batch = conn->pipeline.in_flight.first; batch; batch = batch->next) {
        if (batch->due_ms <= now) {
            error_set(&error, ERROR_TIMEOUT, "no answer from the database within %u ms", batch->deadline_ms);
            conn->missed_ms = batch->deadline_ms;
            siblings_check(conn);
            conn_drop(conn, &error);
            return;
        }
        if (batch->due_ms < next) {
            next = batch->due_ms;
        }
    }
    timer_set(conn, next);
}

// Only moves the timer to an earlier time. When it fires, it computes the next deadline.
static void timer_set(struct db_conn *conn, uint64_t due_ms) {
    if (due_ms >= conn->timer_due_ms) {
        return;
    }
    conn->timer_due_ms = due_ms;
    uint64_t now = clock_ms();
    uv_timer_start(&conn->timer, on_timer, due_ms > now ? due_ms - now : 0, 0);
}

// ---- batches

static bool conn_accepts(const struct db_conn *conn, const struct db_batch *batch) {
    return conn->state == STATE_UP || (batch->internal && conn->state == STATE_SETTING_UP);
}

void db_batch_send(struct db_batch *batch, unsigned deadline_ms, db_done *done, void *arg) {
    struct db_conn *conn = batch->conn;
    batch->done = done;
    batch->arg = arg;
    batch->deadline_ms = deadline_ms ? deadline_ms : conn->options.statement_timeout_ms + DEADLINE_MARGIN_MS;
    if (!conn_accepts(conn, batch)) {
        if (conn->state == STATE_CLOSING) {
            error_set(&batch->error, ERROR_CANCELLED, "the database connection is closing");
        } else {
            error_set(&batch->error, ERROR_CONNECT, "the database is not connected");
        }
        db_batch_free_values(batch);
        db_batch_list_append(&conn->failed, batch);
        uv_idle_start(&conn->soon, on_soon);
        return;
    }
    conn->sent_ms = clock_ms();
    batch->due_ms = conn->sent_ms + batch->deadline_ms;
    db_pipeline_write(&conn->pipeline, batch);
    if (conn->state == STATE_UP) {
        timer_set(conn, batch->due_ms);
    }
}

void db_query(struct db_conn *conn, const struct db_statement *statement, int value_count, const char *const *values,
              unsigned deadline_ms, db_done *done, void *arg) {
    struct db_batch *batch = db_batch_begin(conn);
    db_batch_add(batch, statement, value_count, values);
    db_batch_send(batch, deadline_ms, done, arg);
}

static void on_lost(void *arg, const struct error *why) {
    conn_drop(arg, why);
}

static void on_stale(void *arg) {
    send_own(arg, "deallocate all", 0, nullptr);
}

static void on_notify(void *arg, const PGnotify *notify) {
    struct db_conn *conn = arg;
    if (conn->state == STATE_UP && conn->options.on_notify) {
        conn->options.on_notify(conn->options.arg, notify->relname, notify->extra);
    }
}

// ---- connecting and setting up

static void on_notice(void *arg, const PGresult *result) {
    struct db_conn *conn = arg;
    struct error notice;
    const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
    if (!severity) {
        return; // a notice from libpq itself
    }
    db_error_from_result(result, &notice);
    if (strcmp(severity, "FATAL") == 0 || strcmp(severity, "PANIC") == 0) {
        conn->pipeline.fatal_notice = notice;
    }
    log_debug("db_notice", LOG_TEXT("severity", severity), LOG_TEXT("sqlstate", notice.sqlstate),
              LOG_TEXT("text", notice.text));
}

// An error says nothing about the version: a restore may be under way.
static void on_version(void *arg, const struct db_reply *reply, const struct error *error) {
    const struct db_conn *conn = arg;
    struct error refusal;
    if (error || schema_version_check(reply->results[0], nullptr, &refusal)) {
        return;
    }
    for (struct db_conn *other = all_conns; other; other = other->next) {
        if (other->loop == conn->loop && other->options.schema_check != DB_CHECK_NOTHING) {
            conn_drop(other, &refusal);
        }
    }
}

// The check of the version takes the place of a ping. A busy session asks too, behind its batches.
static void on_keepalive(uv_timer_t *timer) {
    struct db_conn *conn = timer->data;
    uint64_t now = clock_ms(), every_ms = conn->options.keepalive_ms, idle_ms = now - conn->sent_ms;
    const struct db_batch *last = conn->pipeline.in_flight.last;
    uv_timer_start(timer, on_keepalive, idle_ms < every_ms ? every_ms - idle_ms : every_ms, 0);
    if (conn->options.schema_check != DB_CHECK_NOTHING && now >= version_due_ms) {
        unsigned ahead_ms = conn->pipeline.in_flight.first && last->due_ms > now ? (unsigned)(last->due_ms - now) : 0;
        version_due_ms = now + VERSION_MS;
        send_own(conn, db_setup_version_sql(&conn->setup), ahead_ms + PING_DEADLINE_MS, on_version);
    } else if (idle_ms >= every_ms && !conn->pipeline.in_flight.first) {
        ping(conn, PING_DEADLINE_MS);
    }
}

static void conn_up(struct db_conn *conn) {
    conn_move(conn, STATE_UP);
    uv_timer_stop(&conn->timer);
    conn->timer_due_ms = NEVER;
    conn->up_since_ms = clock_ms();
    conn->ever_up = true;
    set_lacks_slot(conn, false);
    conn->down_told = false;
    *conn->pipeline.refusal_told.text = '\0';
    uv_timer_start(&conn->keepalive, on_keepalive, conn->options.keepalive_ms, 0);
    log_info("db_connected", LOG_TEXT("application", conn->options.application_name),
             LOG_INT("backend_pid", PQbackendPID(conn->pipeline.pg)),
             LOG_INT("server_version", PQserverVersion(conn->pipeline.pg)));
    if (conn->options.on_up) {
        conn->options.on_up(conn->options.arg, conn);
    }
}

static db_done on_setup_answer;

static void setup_ask(struct db_conn *conn) {
    struct db_batch *batch = db_batch_begin(conn);
    batch->internal = true;
    db_setup_ask(&conn->setup, batch);
    db_batch_send(batch, SETUP_TIMEOUT_MS, on_setup_answer, conn);
}

static void on_witness_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    witness_end(conn->witness_of, 0);
}

static void witness_open(struct db_conn *conn) {
    conn->witness = db_conn_new(conn->loop, &(struct db_conn_options){
                                                .url = db_dial_place(conn->dial),
                                                .application_name = conn->options.application_name,
                                                .pooled = true,
                                                .schema_check = DB_CHECK_NOTHING,
                                                .on_down = on_witness_down,
                                            });
    conn->witness->witness_of = conn;
}

static void witness_close(struct db_conn *conn) {
    db_conn_close(conn->witness, nullptr, nullptr);
    conn->witness = nullptr;
}

static void setup_go_on(struct db_conn *conn, enum db_setup_next next, const struct error *failure) {
    if (next == DB_SETUP_FAILED) {
        conn_drop(conn, failure);
    } else if (next == DB_SETUP_ASK) {
        setup_ask(conn);
    } else if (next == DB_SETUP_OPEN_WITNESS) {
        witness_open(conn);
    } else if (conn->witness_of) {
        witness_end(conn->witness_of, conn->setup.server_pid);
    } else {
        conn_up(conn);
    }
}

static void witness_end(struct db_conn *conn, int pid) {
    struct error failure;
    witness_close(conn);
    setup_go_on(conn, db_setup_witnessed(&conn->setup, pid, &failure), &failure);
}

static void on_setup_answer(void *arg, const struct db_reply *reply, const struct error *error) {
    struct db_conn *conn = arg;
    struct error failure;
    enum db_setup_next next = db_setup_answer(&conn->setup, reply, error, &failure);
    siblings_check(conn);
    setup_go_on(conn, next, &failure);
}

static void on_dialed(void *arg, PGconn *pg, const struct error *error) {
    struct db_conn *conn = arg;
    if (error) {
        conn_drop(conn, error);
        return;
    }
    conn_move(conn, STATE_SETTING_UP);
    uv_timer_start(&conn->timer, on_timer, SETUP_TIMEOUT_MS, 0);
    if (db_pipeline_open(&conn->pipeline, pg)) {
        db_setup_init(&conn->setup, &conn->options, pg, db_dial_addresses(conn->dial));
        setup_ask(conn);
    }
}

static bool must_yield(const struct db_conn *conn) {
    for (const struct db_conn *other = all_conns; conn->options.yields && other; other = other->next) {
        if (other->lacks_slot && !other->options.yields) {
            return true;
        }
    }
    return false;
}

static void conn_start(struct db_conn *conn) {
    if (must_yield(conn)) {
        uv_timer_start(&conn->timer, on_timer, YIELD_MS, 0);
        return;
    }
    unsigned missed_ms = conn->missed_ms;
    conn->missed_ms = 0;
    conn_move(conn, STATE_CONNECTING);
    if (missed_ms) { // the hosts after a silent one come first
        db_dial_go_on(conn->dial, missed_ms);
    } else {
        db_dial_start(conn->dial);
    }
}

// ---- losing and closing

static void conn_free(void *arg) {
    struct db_conn *conn = arg;
    DL_DELETE(all_conns, conn);
    free((char *)conn->options.application_name);
    free(conn->pipeline.prepared.items);
    free(conn);
}

static void down_deliver(struct db_conn *conn) {
    if (!conn->down_owed || conn->state == STATE_CLOSING) {
        return;
    }
    conn->down_owed = false;
    if (conn->down_error.code == ERROR_OUTDATED && on_outdated) {
        on_outdated(outdated_arg, &conn->down_error);
    }
    if (conn->options.on_down && conn->state != STATE_CLOSING) {
        bool is_passing = conn->lacks_slot || conn->down_error.code == ERROR_EARLY;
        bool first = !conn->ever_up && !conn->resting && (conn->options.strict || !is_passing);
        conn->options.on_down(conn->options.arg, conn, &conn->down_error, first);
    }
}

static void on_soon(uv_idle_t *soon) {
    struct db_conn *conn = soon->data;
    uv_idle_stop(soon);
    // Batches that these callbacks send while the connection is down fail in the next loop iteration.
    struct db_batch_list failed = conn->failed;
    conn->failed = (struct db_batch_list){0};
    struct db_batch *batch;
    while ((batch = db_batch_list_take_first(&failed))) {
        db_batch_finish(batch);
    }
    down_deliver(conn);
    if (conn->state != STATE_CLOSING || conn->failed.first) {
        return;
    }
    struct closing *closing = closing_begin(conn_free, conn, conn->on_closed, conn->closed_arg);
    db_dial_close(conn->dial, closing_done, closing_add(closing));
    closing_handle(closing, &conn->timer);
    closing_handle(closing, &conn->keepalive);
    closing_handle(closing, &conn->linger);
    closing_handle(closing, &conn->soon);
    closing_done(closing);
}

// Closes the connection and schedules the callback of every batch in flight.
static void conn_disconnect(struct db_conn *conn, const struct error *error) {
    db_dial_cancel(conn->dial);
    witness_close(conn);
    db_setup_close(&conn->setup);
    db_pipeline_close(&conn->pipeline, error, &conn->failed);
    conn->timer_due_ms = NEVER;
    uv_timer_stop(&conn->timer);
    uv_timer_stop(&conn->keepalive);
    uv_idle_start(&conn->soon, on_soon);
}

static bool is_of_schema(const struct error *error) {
    return error->code == ERROR_SCHEMA || error->code == ERROR_EARLY || error->code == ERROR_OUTDATED;
}

// An outage is reported once, and again if the error changes to one that needs an operator.
static bool down_is_news(const struct db_conn *conn, const struct error *error) {
    if (!conn->down_told) {
        return true;
    }
    return error->code != conn->down_error.code && (error->code == ERROR_AUTH || is_of_schema(error) ||
                                                    error->code == ERROR_READ_ONLY || error->code == ERROR_USAGE);
}

// A startup error is written for the person who just typed the URL.
static void remedy_add(struct error *error) {
    const char *remedy = error->code == ERROR_CONNECT || error->code == ERROR_TIMEOUT
                             ? "is PostgreSQL running there? The address is that of --database-url"
                         : error->code == ERROR_AUTH ? "check user, password and database of --database-url"
                                                     : nullptr;
    size_t length = strlen(error->text);
    if (remedy) {
        snprintf(error->text + length, sizeof error->text - length, " (%s)", remedy);
    }
}

// The limits of the role, the database and the server share one SQLSTATE. The pooler test can do without a witness.
static void note_slot(struct db_conn *conn, struct error *error) {
    bool lacks = strcmp(error->sqlstate, "53300") == 0 && !conn->witness_of;
    if (lacks) {
        size_t length = strlen(error->text);
        snprintf(error->text + length, sizeof error->text - length,
                 " (raise that limit, or end other sessions: see docs/setup/connections.md)");
    }
    if (lacks && !conn->lacks_slot) {
        log_warn("too_many_connections", LOG_TEXT("application", conn->options.application_name),
                 LOG_TEXT("error", error->text));
    }
    set_lacks_slot(conn, lacks);
    for (struct db_conn *other = all_conns; lacks && other; other = other->next) {
        if (other != conn && must_yield(other)) {
            db_conn_reset(other, "too many connections, and more urgent work needs this one");
        }
    }
}

static void conn_drop(struct db_conn *conn, const struct error *why) {
    static const char *const doing[] = {
        [STATE_CONNECTING] = "connect to the database",
        [STATE_SETTING_UP] = "connect to the database",
        [STATE_UP] = "the connection to the database was lost",
    };
    struct error error = *why; // why may point into memory freed below
    if (conn->state == STATE_WAITING || conn->state == STATE_CLOSING) {
        return;
    }
    if (conn->state == STATE_UP && clock_ms() - conn->up_since_ms >= STEADY_MS) {
        backoff_reset(&conn->backoff);
    }
    if (error.code != ERROR_USAGE && !is_of_schema(&error) && error.code != conn->pipeline.refused.code) {
        error_wrap(&error, "%s", doing[conn->state]);
    }
    note_slot(conn, &error);
    if (!conn->ever_up && !conn->lacks_slot) {
        remedy_add(&error);
    }
    conn_move(conn, STATE_WAITING);
    conn_disconnect(conn, &error);
    bool is_away = !conn->lacks_slot && (error.code == ERROR_CONNECT || error.code == ERROR_TIMEOUT ||
                                         error.code == ERROR_READ_ONLY || error.code == ERROR_EARLY);
    conn->backoff.most_ms = is_away && conn->backoff.failures < FAILOVER_TRIES ? FAILOVER_BACKOFF_MS : BACKOFF_MOST_MS;
    uint64_t retry_ms = backoff_next_ms(&conn->backoff, random_unit());
    bool news = down_is_news(conn, &error);
    // An owner with on_down logs the error itself.
    log_write(news && !conn->options.on_down && conn->ever_up ? LOG_WARN : LOG_DEBUG, "db_disconnected",
              LOG_FIELDS(LOG_TEXT("application", conn->options.application_name), LOG_TEXT("reason", error.text),
                         LOG_INT("retry_ms", retry_ms)));
    if (news) {
        conn->down_owed = true;
        conn->down_told = true;
        conn->down_error = error;
    }
    uv_timer_start(&conn->timer, on_timer, retry_ms, 0);
}

void db_conn_reset(struct db_conn *conn, const char *reason) {
    struct error error;
    error_set(&error, ERROR_CONNECT, "reset: %s", reason);
    conn_drop(conn, &error);
}

void db_conn_close(struct db_conn *conn, void (*on_closed)(void *arg), void *arg) {
    if (!conn) {
        if (on_closed) {
            on_closed(arg);
        }
        return;
    }
    struct error error;
    error_set(&error, ERROR_CANCELLED, "the database connection is closing");
    conn_move(conn, STATE_CLOSING);
    set_lacks_slot(conn, false);
    uv_timer_stop(&conn->linger);
    conn->on_closed = on_closed;
    conn->closed_arg = arg;
    conn_disconnect(conn, &error);
}

// ---- on demand

static void on_lingered(uv_timer_t *timer) {
    struct db_conn *conn = timer->data;
    if (conn->state != STATE_WAITING) {
        conn_move(conn, STATE_WAITING);
    }
    error_set(&conn->down_error, ERROR_CANCELLED, "the database connection has no work");
    conn_disconnect(conn, &conn->down_error);
    set_lacks_slot(conn, false);
    backoff_reset(&conn->backoff);
    conn->missed_ms = 0;
    conn->resting = conn->down_owed = true;
    conn->ever_up = conn->down_told = false;
}

void db_conn_want(struct db_conn *conn) {
    if (conn->state == STATE_CLOSING) {
        return;
    }
    uv_timer_stop(&conn->linger);
    if (conn->resting) {
        conn->resting = false;
        conn_start(conn);
    }
}

void db_conn_release(struct db_conn *conn, unsigned after_ms) {
    if (conn->state != STATE_CLOSING && !conn->resting && !uv_is_active((uv_handle_t *)&conn->linger)) {
        uv_timer_start(&conn->linger, on_lingered, after_ms, 0);
    }
}

// ---- creation

struct db_conn *db_conn_new(uv_loop_t *loop, const struct db_conn_options *options) {
    struct db_conn *conn = memory_alloc(sizeof *conn);
    const char *direct_url = options->direct_url, *name = options->application_name;
    conn->loop = loop;
    conn->options = *options;
    conn->options.session = options->session || options->channels;
    conn->options.pooled = options->pooled || (direct_url && !conn->options.session);
    assert(!(conn->options.pooled && conn->options.session)); // a transaction pooler swallows LISTEN
    const char *url = direct_url && conn->options.session ? direct_url : options->url;
    conn->options.url = nullptr;
    conn->options.application_name = memory_copy_text(name ? name : "rowbell");
    if (!options->statement_timeout_ms) {
        conn->options.statement_timeout_ms = STATEMENT_TIMEOUT_MS;
    }
    if (!options->keepalive_ms) {
        conn->options.keepalive_ms = KEEPALIVE_MS;
    }
    DL_APPEND(all_conns, conn);
    conn->dial = db_dial_new(
        loop, &(struct db_dial_options){.url = url, .arg = conn, .on_notice = on_notice, .done = on_dialed});
    conn->pipeline = (struct db_pipeline){.options = &conn->options,
                                          .setup = &conn->setup,
                                          .arg = conn,
                                          .on_lost = on_lost,
                                          .on_stale = on_stale,
                                          .on_notify = on_notify};
    db_pipeline_init(&conn->pipeline, loop);
    conn->backoff = (struct backoff){.first_ms = BACKOFF_FIRST_MS, .most_ms = BACKOFF_MOST_MS};
    conn->timer_due_ms = NEVER;
    uv_timer_init(loop, &conn->timer);
    uv_timer_init(loop, &conn->keepalive);
    uv_idle_init(loop, &conn->soon);
    uv_timer_init(loop, &conn->linger);
    conn->timer.data = conn->keepalive.data = conn->soon.data = conn->linger.data = conn;
    conn->resting = options->on_demand;
    if (!conn->resting) {
        conn_start(conn);
    }
    return conn;
}

void db_conn_on_outdated(void (*report)(void *arg, const struct error *error), void *arg) {
    on_outdated = report;
    outdated_arg = arg;
}

bool db_conn_is_resting(const struct db_conn *conn) {
    return conn->resting;
}

bool db_conn_lacks_slot(const struct db_conn *conn) {
    return conn->lacks_slot;
}

const char *db_conn_shortage(void) {
    return slots_lacking > 0 ? "database: too many connections" : nullptr;
}

bool db_conn_is_read_only(void) {
    for (const struct db_conn *conn = all_conns; conn; conn = conn->next) {
        if (conn->state != STATE_UP && conn->down_error.code == ERROR_READ_ONLY) {
            return true;
        }
    }
    return false;
}

bool db_conn_is_up(const struct db_conn *conn) {
    return conn->state == STATE_UP;
}

bool db_conn_is_pooled(const struct db_conn *conn) {
    return conn->state == STATE_UP && conn->setup.pooled;
}

bool db_conn_is_starting(const struct db_conn *conn) {
    return !conn->resting && !conn->ever_up && !conn->down_told;
}

const char *db_conn_addresses(const struct db_conn *conn) {
    return db_dial_addresses(conn->dial);
}

uint64_t db_conn_answered_ms(const struct db_conn *conn) {
    return conn->pipeline.answered_ms;
}

int db_conn_backend_pid(const struct db_conn *conn) {
    return conn->state == STATE_UP ? PQbackendPID(conn->pipeline.pg) : 0;
}
