// The happy path is: the request is admitted and its receipt is checked at once. It is checked again when NOTIFY
// rowbell_fanned names a number in its range. Polling finds what has no NOTIFY: a finished index job or a rollback. The
// failure modes are: the database is down (503), the receipt is invalid (404), the wait ends (200 with the state).
#include "gateway/http/receipts_route.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include "common/db/db_conn.h"
#include "common/db/db_row.h"
#include "gateway/http/parameter_name.h"
#include "gateway/sql.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int TOKEN_MOST_BYTES = 200;
constexpr int EVENT_ID_BYTES = 36;
constexpr int POLL_INDEX_MS = 20;
constexpr int POLL_FANOUT_MS = 250; // for a lost NOTIFY, and for a rollback
constexpr int NOTIFY_PAUSE_MS = 10; // between checks that NOTIFY causes, because any login can send one
constexpr int CONNECT_WAIT_MS = 5000;
constexpr int WAIT_MOST_MS = 30000;
constexpr int REQUESTS_MOST = 256;        // further requests get 503
constexpr int WAITERS_MOST = 64;          // further requests are checked once and do not wait
constexpr int WAITERS_PER_USER_MOST = 32; // likewise
// The columns of receipt_status.sql.
enum : int { STATE, EVENTS, PENDING, POISONED, OPEN_WEBHOOK, OPEN_INDEX, OPEN_SSE, FANNED_OUT, INDEXED, FIRST_SEQ };

static const char not_a_receipt[] = "this is not a receipt of this installation, nor the id of a committed event";

struct waiter {
    struct route_request route;
    struct waiter *prev, *next;
    const char *token;   // view into the request
    int64_t first, last; // numbers of the transaction's events; first is 0 until a check finds it
    long wait_ms;
    uint64_t until_ms, due_ms, checked_ms;
    bool one_event; // the token is an event's id
    bool for_index;
    bool in_query;
    bool notified;   // since that query was sent
    bool fanned_out; // at the last check
};

struct receipts_route {
    struct readers *readers;
    struct waiter *waiters;
    size_t waiter_count, in_auth;
    bool querying, closing;
    uv_timer_t timer;
};

static void check_due(struct receipts_route *receipts);

static void waiter_remove(struct receipts_route *receipts, struct waiter *waiter) {
    DL_DELETE(receipts->waiters, waiter);
    receipts->waiter_count--;
    route_request_free(&waiter->route);
}

// ---- checks ----

static void respond_state(const struct waiter *waiter, const PGresult *rows, int row) {
    struct buffer body = {0};
    buffer_format(&body,
                  "{\"state\":\"%s\",\"events\":%" PRId64 ",\"pending\":%" PRId64 ",\"poisoned\":%" PRId64
                  ",\"fanned_out\":%s,\"indexed\":%s,"
                  "\"open\":{\"webhook\":%" PRId64 ",\"index\":%" PRId64 ",\"sse\":%" PRId64 "}}\n",
                  PQgetvalue(rows, row, STATE), db_int64(rows, row, EVENTS), db_int64(rows, row, PENDING),
                  db_int64(rows, row, POISONED), waiter->fanned_out ? "true" : "false",
                  db_bool(rows, row, INDEXED) ? "true" : "false", db_int64(rows, row, OPEN_WEBHOOK),
                  db_int64(rows, row, OPEN_INDEX), db_int64(rows, row, OPEN_SSE));
    route_respond(&waiter->route, 200, "application/json", "Cache-Control: no-store\r\n", body.bytes, body.length);
    buffer_free(&body);
}

static void on_state(struct receipts_route *receipts, struct waiter *waiter, const PGresult *rows, int row) {
    const char *state = PQgetvalue(rows, row, STATE);
    uint64_t now = clock_ms();
    waiter->fanned_out = db_bool(rows, row, FANNED_OUT);
    waiter->first = db_int64(rows, row, FIRST_SEQ);
    if (waiter->one_event) {
        waiter->last = waiter->first;
    }
    bool reached = strcmp(state, "aborted") == 0 || db_bool(rows, row, waiter->for_index ? INDEXED : FANNED_OUT);
    if (strcmp(state, "unknown") == 0) {
        route_fail(&waiter->route, 404, not_a_receipt);
        waiter_remove(receipts, waiter);
    } else if (reached || now >= waiter->until_ms) {
        respond_state(waiter, rows, row);
        waiter_remove(receipts, waiter);
    } else if (waiter->notified) {
        waiter->due_ms = waiter->checked_ms + NOTIFY_PAUSE_MS;
    } else {
        waiter->due_ms = MIN(now + (waiter->fanned_out ? POLL_INDEX_MS : POLL_FANOUT_MS), waiter->until_ms);
    }
}

static void on_states(void *arg, const struct db_reply *reply, const struct error *error) {
    struct receipts_route *receipts = arg;
    struct waiter *waiter, *next;
    uint64_t now = clock_ms();
    int row = 0;
    DL_FOREACH_SAFE(receipts->waiters, waiter, next) {
        if (!waiter->in_query) {
            continue;
        }
        waiter->in_query = false;
        if (!error) {
            on_state(receipts, waiter, reply->results[0], row++);
        } else if (now >= waiter->until_ms) {
            route_fail(&waiter->route, 503, "the database is not reachable now");
            waiter_remove(receipts, waiter);
        } else {
            waiter->due_ms = MIN(now + POLL_FANOUT_MS, waiter->until_ms);
        }
    }
    if (error && error->code != ERROR_CANCELLED) {
        log_warn("receipts_unknown", LOG_TEXT("error", error->text));
    }
    receipts->querying = false;
    check_due(receipts);
}

static void on_timer(uv_timer_t *timer) {
    check_due(timer->data);
}

// Sends one query for all waiters that are due, or else sets the timer.
static void check_due(struct receipts_route *receipts) {
    uint64_t now = clock_ms(), soonest = UINT64_MAX;
    struct buffer tokens = {0};
    struct waiter *waiter;
    if (receipts->querying || receipts->closing || !receipts->waiters) {
        return;
    }
    db_array_begin(&tokens);
    DL_FOREACH(receipts->waiters, waiter) {
        soonest = MIN(soonest, waiter->due_ms);
        if (waiter->due_ms <= now) {
            waiter->in_query = true;
            waiter->checked_ms = now;
            waiter->notified = false;
            db_array_text(&tokens, waiter->token);
        }
    }
    if (soonest <= now) {
        receipts->querying = true;
        db_query(readers_use(receipts->readers, READER_RECEIPTS), &sql_receipt_status, DB_VALUES(db_array_end(&tokens)),
                 READERS_DEADLINE_MS, on_states, receipts);
    } else {
        uv_update_time(receipts->timer.loop);
        uv_timer_start(&receipts->timer, on_timer, soonest - now, 0);
    }
    buffer_free(&tokens);
}

// ---- the connection ----

// The payload lists event numbers, separated by spaces. Only their range is used, so a forged payload costs little.
static void on_fanned(void *arg, const char *payload) {
    struct receipts_route *receipts = arg;
    struct waiter *waiter;
    int64_t least = INT64_MAX, greatest = INT64_MIN;
    for (char *end; *payload; payload = end) {
        int64_t seq = strtoll(payload, &end, 10);
        if (end == payload) {
            break;
        }
        least = MIN(seq, least);
        greatest = MAX(seq, greatest);
    }
    DL_FOREACH(receipts->waiters, waiter) {
        if (greatest >= waiter->first && least <= waiter->last && !waiter->fanned_out) {
            waiter->notified = true;
            waiter->due_ms = MIN(waiter->due_ms, waiter->checked_ms + NOTIFY_PAUSE_MS);
        }
    }
    check_due(receipts);
}

static void on_conn_up(void *arg) {
    struct receipts_route *receipts = arg;
    struct waiter *waiter;
    DL_FOREACH(receipts->waiters, waiter) {
        waiter->due_ms = 0;
    }
    check_due(receipts);
}

// ---- the request ----

[[nodiscard]] static bool take_parameter(struct route_request *route, const char *name, const char *value,
                                         struct error *ret_error) {
    struct waiter *waiter = (struct waiter *)route;
    if (strcmp(name, "wait") == 0) {
        return (config_parse_duration_ms(value, &waiter->wait_ms, nullptr) && waiter->wait_ms >= 0) ||
               error_set(ret_error, ERROR_USAGE, "query parameter wait takes a duration such as 2s or 500ms");
    }
    if (strcmp(name, "for") == 0) {
        waiter->for_index = strcmp(value, "index") == 0;
        return waiter->for_index || strcmp(value, "fanout") == 0 ||
               error_set(ret_error, ERROR_USAGE, "query parameter for takes fanout or index");
    }
    // Parameters of other tools are ignored. A misspelling of ours is refused, or the answer would come too soon.
    return !(parameter_name_near(name, "wait") || parameter_name_near(name, "for")) ||
           error_set(ret_error, ERROR_USAGE, "unknown query parameter; expected one of wait, for and ticket");
}

// An event's id, or r2.<installation>.<transaction>.<began>.<last>.<hash>. The database checks whether it is genuine.
[[nodiscard]] static bool read_token(struct waiter *waiter, const char *token) {
    size_t length = strlen(token);
    waiter->token = token;
    if (length == EVENT_ID_BYTES && strspn(token, "0123456789abcdefABCDEF-") == length) {
        waiter->one_event = true;
        waiter->last = INT64_MAX; // until the first check
        return true;
    }
    return length <= TOKEN_MOST_BYTES && strspn(token, "abcdefghijklmnopqrstuvwxyz0123456789.") == length &&
           sscanf(token, "r2.%*[0-9a-f].%*[0-9].%*[0-9].%19" SCNd64 ".", &waiter->last) == 1;
}

static void refuse(struct waiter *waiter, int status, const char *problem) {
    route_fail(&waiter->route, status, problem);
    route_request_free(&waiter->route);
}

static void on_auth(struct auth_request *auth, const struct auth_answer *answer) {
    struct waiter *waiter = (struct waiter *)auth;
    struct routes *routes = waiter->route.routes;
    struct receipts_route *receipts = routes->receipts;
    receipts->in_auth--;
    if (answer->verdict != AUTH_ADMITTED || receipts->closing) {
        bool refused = answer->verdict == AUTH_REFUSED;
        refuse(waiter, refused ? answer->status : 503, refused ? answer->problem : "try again later");
        return;
    }
    struct client_address client = route_client(&waiter->route);
    bool may_wait =
        admission_wait(routes->admission, answer->grant, &client, WAITERS_PER_USER_MOST, &waiter->route.place) &&
        receipts->waiter_count < WAITERS_MOST;
    const struct db_conn *conn = readers_use(receipts->readers, READER_RECEIPTS);
    // Even a request without `wait` waits for the connection.
    uint64_t now = clock_ms(), wait_ms = may_wait ? (uint64_t)MIN(waiter->wait_ms, WAIT_MOST_MS) : 0;
    waiter->due_ms = db_conn_is_up(conn) ? 0 : now + CONNECT_WAIT_MS;
    waiter->until_ms = MAX(now + wait_ms, waiter->due_ms);
    DL_APPEND(receipts->waiters, waiter);
    receipts->waiter_count++;
    check_due(receipts);
}

void receipts_route_get(const struct route_request *incoming) {
    struct receipts_route *receipts = incoming->routes->receipts;
    struct waiter *waiter = route_request_keep(incoming, sizeof *waiter);
    if (!route_read_query(&waiter->route, take_parameter)) {
        route_request_free(&waiter->route);
    } else if (!read_token(waiter, incoming->auth.http->path + strlen(RECEIPTS_PATH))) {
        refuse(waiter, 404, not_a_receipt);
    } else if (receipts->in_auth + receipts->waiter_count >= REQUESTS_MOST || receipts->closing) {
        refuse(waiter, 503, "too many requests at once");
    } else {
        receipts->in_auth++;
        waiter->route.auth.done = on_auth;
        auth_check(incoming->routes->auth, &waiter->route.auth);
    }
}

struct receipts_route *receipts_route_new(uv_loop_t *loop, struct readers *readers) {
    struct receipts_route *receipts = memory_alloc(sizeof *receipts);
    receipts->readers = readers;
    readers->arg = receipts;
    readers->on_up = on_conn_up;
    readers->on_fanned = on_fanned;
    uv_timer_init(loop, &receipts->timer);
    receipts->timer.data = receipts;
    return receipts;
}

void receipts_route_close(struct receipts_route *receipts) {
    struct waiter *waiter, *next;
    receipts->closing = true;
    DL_FOREACH_SAFE(receipts->waiters, waiter, next) {
        route_fail(&waiter->route, 503, "the gateway is restarting");
        waiter_remove(receipts, waiter);
    }
    uv_close((uv_handle_t *)&receipts->timer, nullptr);
}

void receipts_route_free(struct receipts_route *receipts) {
    free(receipts);
}
