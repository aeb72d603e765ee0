// The way of a request:
//
//   known token ------------------------+--> the customer's queue --> pool --> answer
//   other token --> lookup --valid------+            |
//                     `--not valid--> held <---------' over the rate, or the queue is full
//
// Only the first request of each queue is in the pool, so customers take turns. Tokens that are not known yet are
// looked up together, by one statement at a time. Made-up tokens thus occupy one connection at most, and a new link
// waits for two such statements at most. No limit depends on the client's address, which a proxy may hide.
//
// A poll of a pull endpoint that finds no event is parked, and joins its queue again when there may be one. A poll over
// the rate is parked too, and not refused: a client that keeps up then gets more events in each answer.
//
// A refusal is held for a moment. A client that repeats at once would otherwise take all of the loop's time.
#include "portal/api.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/db/db_error.h"
#include "common/db/db_row.h"
#include "portal/customers.h"
#include "portal/input.h"
#include "portal/metrics.h"
#include "portal/sql.h"
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int TOKENS_MOST = 65536;
constexpr int QUEUE_MOST = 32;                            // requests of one customer, and also its parked polls
constexpr int UNIDENTIFIED_MOST = PORTAL_CONNECTIONS / 2; // requests in a lookup, or waiting for one
constexpr int HELD_MOST = PORTAL_CONNECTIONS / 4;         // further refusals are sent at once
constexpr int HOLD_MS = 250;
constexpr int PACE_MS = 50;
constexpr int PACE_MOST_MS = 1000;
constexpr int FAILURE_LOG_MS = 1000;

struct api_request {
    struct api *api;
    const struct route *route;
    struct reply reply;
    const char *token; // view
    uint64_t arrived_ns;
    struct input input;
    struct customer *customer; // referenced while the request is in its queue, or parked
    struct pool_call call;
    int refusal; // the status, while the request is held
    bool is_poll;
    unsigned empty_answers; // of the database to this poll
    char *empty_answer;     // owned; the last of them, which also tells of a gap
    uint64_t mark;          // see job_watch_mark
    uint64_t ends_ms;       // of its wait; 0 before the first answer
    struct api_request *prev, *next;
};

struct api {
    uv_loop_t *loop;
    struct pool *pool;
    struct job_watch *watch;
    struct customers customers;
    struct api_request *before_lookup, *in_lookup;
    struct pool_call lookup;
    struct buffer lookup_tokens;
    size_t open_count, unidentified_count, held_count, parked_count, parked_most;
    bool is_stopping;
    uint64_t next_failure_log_ms;
};

// ---- the end of a request ----

// Frees the request, and returns where its answer goes.
static struct reply request_end(struct api_request *request, int status) {
    struct reply reply = request->reply;
    const char status_class[] = {(char)('0' + status / 100), 'x', 'x', '\0'};
    metric_add(METRIC_PORTAL_REQUESTS, request->route->operation, status_class, 1);
    metric_set(METRIC_PORTAL_OPEN, nullptr, nullptr, (double)--request->api->open_count);
    buffer_free(&request->input.parameters);
    free(request->empty_answer);
    free(request);
    return reply;
}

static void request_fail(struct api_request *request, int status, const char *detail) {
    if (status == 401 && request->is_poll) {
        detail = "Send the present key of the pull endpoint in the header Authorization: Bearer KEY.";
    }
    struct reply reply = request_end(request, status);
    reply_problem(&reply, status, detail);
}

static void request_fail_in_database(struct api_request *request, const struct error *error) {
    if (strcmp(error->sqlstate, "22P05") == 0) { // the database's encoding lacks a character
        request_fail(request, 400, "The request has a character that cannot be stored.");
        return;
    }
    bool is_system = db_error_is_system(error);
    if (clock_ms() >= request->api->next_failure_log_ms) {
        request->api->next_failure_log_ms = clock_ms() + FAILURE_LOG_MS;
        // An error about a value quotes that value, which may be a secret.
        log_warn("portal_request_failed", LOG_TEXT("operation", request->route->operation),
                 LOG_TEXT("sqlstate", error->sqlstate),
                 LOG_TEXT("error", is_system ? error->text : "see PostgreSQL's log"));
    }
    request_fail(request, is_system ? 503 : 500, nullptr);
}

static void on_timer_closed(uv_handle_t *timer) {
    free(timer);
}

static void on_hold_over(uv_timer_t *timer) {
    struct api_request *request = timer->data;
    uv_close((uv_handle_t *)timer, on_timer_closed);
    request->api->held_count--;
    request_fail(request, request->refusal, nullptr);
}

static void request_refuse(struct api_request *request, int status, const char *reason) {
    struct api *api = request->api;
    metric_add(METRIC_PORTAL_REFUSED, reason, nullptr, 1);
    if (api->held_count == HELD_MOST) {
        request_fail(request, status, nullptr);
        return;
    }
    api->held_count++;
    request->refusal = status;
    uv_timer_t *timer = memory_alloc(sizeof *timer);
    uv_timer_init(api->loop, timer);
    timer->data = request;
    uv_timer_start(timer, on_hold_over, HOLD_MS, 0);
}

// ---- polls that wait ----

static void queue_join(struct api_request *request, struct customer *customer);

// The margin saves a last query for a timer that is a little early.
static bool poll_is_over(const struct api_request *request) {
    return request->ends_ms > 0 && (clock_ms() + PACE_MS >= request->ends_ms || request->api->is_stopping);
}

static void on_parked_over(void *arg) {
    struct api_request *request = arg;
    struct api *api = request->api;
    struct customer *customer = request->customer;
    customer->parked_count--;
    metric_set(METRIC_PORTAL_PARKED, nullptr, nullptr, (double)--api->parked_count);
    // Events that are leased to a client that has gone would reach its successor only when the lease ends.
    if (poll_is_over(request) || http_exchange_is_abandoned(request->reply.exchange)) {
        char *answer = request->empty_answer; // a poll without one has ended because its client has gone
        request->empty_answer = nullptr;
        struct reply reply = request_end(request, 200);
        reply_json(&reply, 200, answer ? answer : "{\"data\":[]}");
        free(answer);
    } else {
        queue_join(request, customer);
    }
    customers_unref(&api->customers, customer);
}

static void poll_park(struct api_request *request, struct customer *customer, struct poll_wait wait) {
    struct api *api = request->api;
    if (customer->parked_count == QUEUE_MOST) {
        request_refuse(request, 429, "queue");
    } else if (api->parked_count == api->parked_most) {
        request_refuse(request, 503, "busy");
    } else {
        request->customer = customers_ref(customer);
        customer->parked_count++;
        metric_set(METRIC_PORTAL_PARKED, nullptr, nullptr, (double)++api->parked_count);
        wait.on_end = on_parked_over;
        wait.arg = request;
        job_watch_wait(api->watch, &wait);
    }
}

// Any login can send hints, so each one that was in vain delays the next.
static struct poll_wait wait_for_job(struct api_request *request, int endpoint_id, int retry_after_s) {
    uint64_t now_ms = clock_ms(), pace_ms = (uint64_t)request->empty_answers++ * PACE_MS;
    return (struct poll_wait){
        .endpoint_id = endpoint_id,
        .mark = request->mark,
        .soonest_ms = request->call.asked_ms + MIN(pace_ms, PACE_MOST_MS),
        .latest_ms =
            retry_after_s > 0 ? MIN(request->ends_ms, now_ms + 1000 * (uint64_t)retry_after_s) : request->ends_ms,
    };
}

// ---- a customer's queue ----

static void queue_leave(struct api_request *request) {
    struct customer *customer = request->customer;
    DL_DELETE(customer->queue, request);
    customer->queue_length--;
    if (customer->queue) {
        pool_run(request->api->pool, &customer->queue->call);
    }
    customers_unref(&request->api->customers, customer);
}

static void on_answer(void *arg, const struct db_reply *answer, const struct error *error) {
    enum : int { STATUS, BODY, RETRY_AFTER, REASON, WAIT_SECONDS, AWAITED };
    struct api_request *request = arg;
    const char *operation = request->route->operation;
    if (request->ends_ms == 0) {
        metric_observe(METRIC_PORTAL_SECONDS, operation, (double)(clock_ns() - request->arrived_ns) / 1e9);
    }
    if (!error && db_text(answer->results[0], 0, WAIT_SECONDS)) {
        const PGresult *empty = answer->results[0];
        request->ends_ms = request->arrived_ns / 1000000 + 1000 * (uint64_t)db_int(empty, 0, WAIT_SECONDS);
        if (!poll_is_over(request)) {
            free(request->empty_answer);
            request->empty_answer = memory_copy_text(db_text(empty, 0, BODY));
            struct customer *customer = customers_ref(request->customer);
            struct customers *customers = &request->api->customers;
            queue_leave(request);
            poll_park(request, customer,
                      wait_for_job(request, db_int(empty, 0, AWAITED), db_int(empty, 0, RETRY_AFTER)));
            customers_unref(customers, customer);
            return;
        }
    }
    queue_leave(request);
    if (error) {
        request_fail_in_database(request, error);
        return;
    }
    const PGresult *result = answer->results[0];
    int status = db_int(result, 0, STATUS);
    if (db_text(result, 0, REASON)) {
        log_info("portal_request_refused", LOG_TEXT("operation", operation), LOG_INT("status", status),
                 LOG_TEXT("reason", db_text(result, 0, REASON)));
    }
    if (status == 401) {
        // The holder of a revoked token must not use up the customer's rate.
        customers_forget(&request->api->customers, request->token);
        request_refuse(request, 401, "token");
        return;
    }
    struct reply reply = request_end(request, status);
    reply.retry_after_s = db_int(result, 0, RETRY_AFTER);
    reply_json(&reply, status, db_text(result, 0, BODY));
}

static void queue_join(struct api_request *request, struct customer *customer) {
    struct input *input = &request->input;
    struct error error;
    if (customer->queue_length == QUEUE_MOST) {
        request_refuse(request, 429, "queue");
        return;
    }
    if (!customers_admit(&request->api->customers, customer, clock_ns())) {
        uint64_t due_ms = clock_ms() + PACE_MS;
        if (request->is_poll) {
            poll_park(request, customer, (struct poll_wait){.soonest_ms = due_ms, .latest_ms = due_ms});
        } else {
            request_refuse(request, 429, "rate");
        }
        return;
    }
    if (!request->call.statement &&
        !input_read(input, request->route, request->reply.path, request->reply.request, &error)) {
        request_fail(request, 400, error.text);
        return;
    }
    request->call = (struct pool_call){
        .statement = &sql_request,
        .value_count = 5,
        .values = {request->token, request->route->operation, input->parameters.bytes, input->body,
                   input->idempotency_key},
        .asked_ms = clock_ms(),
        .is_poll = request->is_poll,
        .done = on_answer,
        .arg = request,
    };
    request->mark = request->is_poll ? job_watch_mark(request->api->watch) : 0;
    request->customer = customers_ref(customer);
    DL_APPEND(customer->queue, request);
    if (++customer->queue_length == 1) {
        pool_run(request->api->pool, &request->call);
    }
}

// ---- tokens that are not known yet ----

static db_done on_looked_up;

static void lookup_start_if_idle(struct api *api) {
    if (api->in_lookup || !api->before_lookup) {
        return;
    }
    api->in_lookup = api->before_lookup;
    api->before_lookup = nullptr;
    buffer_clear(&api->lookup_tokens);
    for (const struct api_request *request = api->in_lookup; request; request = request->next) {
        buffer_format(&api->lookup_tokens, "%s%s", request->token, request->next ? " " : "");
    }
    api->lookup = (struct pool_call){
        .statement = &sql_identify,
        .value_count = 1,
        .values = {api->lookup_tokens.bytes},
        .asked_ms = clock_ms(),
        .done = on_looked_up,
        .arg = api,
    };
    pool_run(api->pool, &api->lookup);
}

static void on_looked_up(void *arg, const struct db_reply *answer, const struct error *error) {
    struct api *api = arg;
    struct api_request *requests = api->in_lookup;
    api->in_lookup = nullptr;
    for (int row = 0; requests; row++) {
        struct api_request *request = requests;
        DL_DELETE(requests, request);
        api->unidentified_count--;
        const char *key = error ? nullptr : db_text(answer->results[0], row, 0);
        if (error) {
            request_fail_in_database(request, error);
        } else if (key) {
            queue_join(request, customers_learn(&api->customers, request->token, key));
        } else {
            request_refuse(request, 401, "token");
        }
    }
    lookup_start_if_idle(api);
}

// ---- the API ----

void api_handle(struct api *api, const struct route *route, const struct reply *reply) {
    const char *token = input_token(reply->request);
    struct customer *customer = token ? customers_find(&api->customers, token) : nullptr;
    struct api_request *request = memory_alloc(sizeof *request);
    *request =
        (struct api_request){.api = api, .route = route, .reply = *reply, .token = token, .arrived_ns = clock_ns()};
    request->is_poll = strcmp(route->operation, PORTAL_POLL) == 0;
    metric_set(METRIC_PORTAL_OPEN, nullptr, nullptr, (double)++api->open_count);
    if (!http_request_header(reply->request, "authorization")) {
        request_fail(request, 401, "Send the token of your link in the header Authorization: Bearer TOKEN.");
    } else if (!token) {
        request_refuse(request, 401, "token");
    } else if (customer) {
        queue_join(request, customer);
    } else if (api->unidentified_count == UNIDENTIFIED_MOST) {
        request_refuse(request, 503, "busy");
    } else {
        api->unidentified_count++;
        DL_APPEND(api->before_lookup, request);
        lookup_start_if_idle(api);
    }
}

struct api *api_new(uv_loop_t *loop, struct pool *pool, struct job_watch *watch, long customer_rate) {
    struct api *api = memory_alloc(sizeof *api);
    *api = (struct api){.loop = loop, .pool = pool, .customers = {.most_tokens = TOKENS_MOST, .rate = customer_rate}};
    api->watch = watch;
    api->parked_most = portal_requests_most() / 2;
    return api;
}

void api_stop(struct api *api) {
    api->is_stopping = true;
    job_watch_ring_all(api->watch);
}

void api_free(struct api *api) {
    if (api) {
        customers_close(&api->customers);
        buffer_free(&api->lookup_tokens);
        free(api);
    }
}
