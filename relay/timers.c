#include "relay/timers.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/db/db_conn.h"
#include "common/db/db_error.h"
#include "common/db/db_row.h"
#include "relay/metrics.h"
#include "relay/sql.h"
#include <sys/param.h>

// A pass waits for the step before it, and a schedule costs several timers. So the size follows the duration.
constexpr int STEP_MS = 5;
constexpr int STEP_LEAST = 12;
constexpr int STEP_MOST = 100;
constexpr int DEADLINE_MS = 0; // outlasts the statement's timeout, after which a step still sets its timer aside
constexpr int IDLE_REST_MS = 100;
constexpr int FAILED_REST_MS = 2000;
// In a backlog, the rest is a multiple of the step's duration. Delivering an event costs more than firing it.
constexpr int BUSY_REST_FACTOR = 5;
constexpr int BUSY_REST_LEAST_MS = 25;
constexpr int BUSY_REST_MOST_MS = 250;
// Thorough rounds take a twentieth of the time.
constexpr int THOROUGH_FACTOR = 20;
// Rounds cover these last seconds again, because their timers may not be committed yet.
constexpr int COMMIT_S = 2;
constexpr int SWEEP_STEP_MOST_S = 1800;
constexpr int SWEEP_FIRST_S = 86400;
constexpr int WAIT_MOST_MS = 3600000;

// The columns of timers_fire.sql.
enum : int { FIRED, FAILED, LAST_ERROR, RESUME_AT, FIRST_SECOND, SEEK_MS, ENTRIES, NOW_S, WORK_MS };

static void step(struct timers *timers);

static void on_timer(uv_timer_t *timer) {
    step(timer->data);
}

static void rest(struct timers *timers, uint64_t least_ms, uint64_t most_ms) {
    timers->rests_until_ms = clock_ms() + least_ms;
    uv_timer_start(&timers->timer, on_timer, most_ms, 0);
}

static void on_failed(struct timers *timers, const struct error *error) {
    if (error->code == ERROR_CANCELLED) {
        return;
    }
    if (db_error_is_statement_timeout(error)) {
        queue_scan_timed_out(&timers->scan);
    }
    timers->resume = 0;
    if (db_conn_is_up(timers->conn)) {
        log_warn("timers_failed", LOG_TEXT("error", error->text), LOG_TEXT("sqlstate", error->sqlstate));
        metric_add(METRIC_TIMER_ERRORS, nullptr, nullptr, 1);
        rest(timers, FAILED_REST_MS, FAILED_REST_MS);
    }
}

// True if the step ended with a timeout that counts against no timer.
static bool has_stalled(const PGresult *row) {
    return db_int(row, 0, FAILED) == 0 && !PQgetisnull(row, 0, LAST_ERROR);
}

static void account(const PGresult *row) {
    metric_add(METRIC_TIMERS_FIRED, nullptr, nullptr, db_double(row, 0, FIRED));
    if (db_int(row, 0, FAILED) > 0) {
        metric_add(METRIC_TIMER_ERRORS, nullptr, nullptr, db_double(row, 0, FAILED));
        log_error("timers_not_fired", LOG_INT("timers", db_int(row, 0, FAILED)),
                  LOG_TEXT("error", PQgetvalue(row, 0, LAST_ERROR)));
    } else if (has_stalled(row)) {
        log_warn("timers_failed", LOG_TEXT("error", PQgetvalue(row, 0, LAST_ERROR)), LOG_TEXT("sqlstate", "57014"));
    }
}

// The start of the gauges passes only seconds that a round has found empty.
static void follow_oldest(struct timers *timers) {
    struct scan_range range = timers->scan.range;
    int64_t next = timers->round.next;
    if (timers->gauges_from >= range.lowest && timers->gauges_from <= range.highest) {
        timers->gauges_from = next <= range.highest ? next : range.highest + 1;
    } else {
        timers->gauges_from = MIN(timers->gauges_from, next);
    }
}

static void follow_round(struct timers *timers, const PGresult *row) {
    if (timers->resume == 0) {
        int64_t settled = (int64_t)db_double(row, 0, NOW_S) - COMMIT_S;
        int64_t first = PQgetisnull(row, 0, FIRST_SECOND) ? settled : db_int64(row, 0, FIRST_SECOND);
        timers->round = (struct scan_result){.next = MIN(first, settled),
                                             .took_ms = (uint64_t)MAX(db_double(row, 0, SEEK_MS), 0),
                                             .cost.newest = settled - 1};
        follow_oldest(timers);
    }
    timers->round.cost.entries += db_int64(row, 0, ENTRIES);
    timers->resume = PQgetisnull(row, 0, RESUME_AT) ? 0 : db_int64(row, 0, RESUME_AT);
    int handled = db_int(row, 0, FIRED) + db_int(row, 0, FAILED);
    if (handled > 0 || has_stalled(row)) {
        double fitting = handled * STEP_MS / MAX(db_double(row, 0, WORK_MS), 0.001);
        timers->step_size = (int)MIN(MAX(fitting, STEP_LEAST), STEP_MOST);
        timers->round.more = true;
    }
    if (timers->resume == 0) {
        queue_scan_done(&timers->scan, &timers->round, clock_ms());
    }
}

static void plan_next_step(struct timers *timers, const PGresult *row) {
    bool more = timers->round.more || timers->resume != 0;
    uint64_t rest_ms = MIN(BUSY_REST_FACTOR * (clock_ms() - timers->began_ms), BUSY_REST_MOST_MS);
    if (timers->on_drained && !more) {
        timers->on_drained(timers->arg);
    } else if (timers->on_drained) {
        rest(timers, 0, 0);
    } else if (more) {
        rest(timers, MAX(rest_ms, BUSY_REST_LEAST_MS), MAX(rest_ms, BUSY_REST_LEAST_MS));
    } else if (queue_scan_due_ms(&timers->scan) == 0) {
        rest(timers, rest_ms, rest_ms);
    } else {
        // Not above 0: that second has begun, and its timers are locked or a moment ahead.
        double wait_ms = PQgetisnull(row, 0, FIRST_SECOND)
                             ? WAIT_MOST_MS
                             : 1000 * (db_double(row, 0, FIRST_SECOND) - db_double(row, 0, NOW_S));
        rest(timers, IDLE_REST_MS, wait_ms > 0 ? (uint64_t)MIN(wait_ms + 1, WAIT_MOST_MS) : IDLE_REST_MS);
    }
}

static void on_step(void *arg, const struct db_reply *reply, const struct error *error) {
    struct timers *timers = arg;
    timers->in_flight = false;
    if (timers->thorough) {
        uint64_t rest_ms = THOROUGH_FACTOR * (clock_ms() - timers->began_ms);
        uint64_t at_ms = MAX(timers->thorough_at_ms, timers->began_ms) + rest_ms;
        timers->thorough_at_ms = MIN(at_ms, clock_ms() + SCAN_REST_MOST_MS);
    }
    if (error) {
        on_failed(timers, error);
        return;
    }
    const PGresult *row = reply->results[0];
    account(row);
    follow_round(timers, row);
    plan_next_step(timers, row);
    if (db_int(row, 0, FIRED) > 0) {
        timers->on_fired(timers->arg);
    }
}

static void step(struct timers *timers) {
    if (timers->in_flight || !db_conn_is_up(timers->conn)) {
        return;
    }
    timers->in_flight = true;
    timers->began_ms = clock_ms();
    if (timers->resume == 0) {
        queue_scan_next(&timers->scan, timers->began_ms);
        // A sweep limits its own time, and does not come back soon.
        timers->thorough =
            timers->on_drained || timers->scan.kind == SCAN_STEP || timers->began_ms >= timers->thorough_at_ms;
    }
    struct scan_range range = timers->on_drained ? (struct scan_range){0, INT64_MAX} : timers->scan.range;
    db_query(timers->conn, &sql_timers_fire,
             DB_VALUES(DB_INT(range.lowest), DB_INT(range.highest), timers->resume ? DB_INT(timers->resume) : nullptr,
                       DB_INT(timers->step_size), timers->thorough ? "t" : "f"),
             DEADLINE_MS, on_step, timers);
}

void timers_init(struct timers *timers, uv_loop_t *loop, struct db_conn *conn) {
    timers->conn = conn;
    timers->step_size = STEP_LEAST;
    timers->scan = (struct queue_scan){.most_width = SWEEP_STEP_MOST_S, .most_seqs = SWEEP_FIRST_S};
    uv_timer_init(loop, &timers->timer);
    timers->timer.data = timers;
}

void timers_on_pass(struct timers *timers) {
    if (!timers->on_drained && clock_ms() >= timers->rests_until_ms) {
        step(timers);
    }
}

void timers_drain(struct timers *timers) {
    step(timers);
}

static void on_measured(void *arg, const struct db_reply *reply, const struct error *error) {
    if (!error) {
        metric_set(METRIC_TIMERS_DUE, nullptr, nullptr, db_double(reply->results[0], 0, 0));
        metric_set(METRIC_TIMERS_OVERDUE, nullptr, nullptr, db_double(reply->results[0], 0, 1));
        metric_set(METRIC_TIMERS_FAILING, nullptr, nullptr, db_double(reply->results[0], 0, 2));
    }
}

void timers_measure(struct timers *timers) {
    db_query(timers->conn, &sql_timers_backlog, DB_VALUES(DB_INT(timers->gauges_from)), DEADLINE_MS, on_measured,
             timers);
}

void timers_close(struct timers *timers, struct closing *closing) {
    closing_handle(closing, &timers->timer);
}
