#include "portal/job_watch.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/db/db_conn.h"
#include "common/rules/channels.h"
#include "common/rules/shards.h"
#include "portal/pool.h"
#include "portal/sql.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int BELL_COUNT = 256 * SHARD_COUNT; // so all endpoints of a bell are in one shard
constexpr int DEAF_WAIT_MS = 2000;

struct waiter {
    uv_timer_t timer; // first, so that the waiter is freed with it
    struct poll_wait wait;
    struct bell *bell;
    struct waiter *prev, *next;
};

struct bell {
    uint64_t rung; // the number of its last hint
    struct waiter *waiters;
};

struct job_watch {
    uv_loop_t *loop;
    const struct portal_config *config;
    struct db_conn *conn;
    bool is_refused; // the direct URL has a login with rights, so it is not used again
    uint64_t hint_count;
    struct bell bells[BELL_COUNT];
};

static void on_closed(uv_handle_t *timer) {
    free(timer);
}

static void on_due(uv_timer_t *timer) {
    struct waiter *waiter = (struct waiter *)timer;
    DL_DELETE(waiter->bell->waiters, waiter);
    uv_close((uv_handle_t *)timer, on_closed);
    waiter->wait.on_end(waiter->wait.arg);
}

static void end_at(struct waiter *waiter, uint64_t due_ms) {
    uint64_t now_ms = clock_ms();
    uv_timer_start(&waiter->timer, on_due, MAX(MIN(due_ms, waiter->wait.latest_ms), now_ms) - now_ms, 0);
}

static void ring(struct job_watch *watch, unsigned long endpoint_id) {
    struct bell *bell = &watch->bells[endpoint_id % BELL_COUNT];
    bell->rung = ++watch->hint_count;
    for (struct waiter *waiter = bell->waiters; waiter; waiter = waiter->next) {
        end_at(waiter, waiter->wait.soonest_ms);
    }
}

static void ring_each(struct job_watch *watch, unsigned long first, unsigned long step) {
    for (unsigned long id = first; id < BELL_COUNT; id += step) {
        ring(watch, id);
    }
}

// The payload is "pull SHARD SEQ", repeated, and then perhaps a list of ids such as "/67,131". A requeue needs no bell:
// a dispatcher makes its jobs ready, and then sends such a hint.
static void on_notify(void *arg, const char *channel, const char *payload) {
    static const char kind[] = "pull ";
    const char *part = strstr(payload, kind), *list = strchr(payload, '/');
    if (part && list) {
        for (const char *id = list; id; id = strchr(id + 1, ',')) {
            ring(arg, strtoul(id + 1, nullptr, 10));
        }
    } else {
        for (; part; part = strstr(part + 1, kind)) {
            ring_each(arg, strtoul(part + strlen(kind), nullptr, 10) % SHARD_COUNT, SHARD_COUNT);
        }
    }
}

static void on_login_checked(void *arg, const struct db_reply *reply, const struct error *error) {
    struct job_watch *watch = arg;
    struct error refusal;
    if (!error && !pool_login_passes(watch->config, reply->results[0], &refusal) && refusal.code == ERROR_USAGE) {
        log_warn("polls_are_slower", LOG_TEXT("error", refusal.text));
        watch->is_refused = true;
        db_conn_want(watch->conn); // cancels the later release
        db_conn_release(watch->conn, 0);
    }
}

static void on_up(void *arg, struct db_conn *conn) {
    db_query(conn, &sql_login_check, 0, nullptr, 0, on_login_checked, arg);
    job_watch_ring_all(arg);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    if (error->code != ERROR_CANCELLED) {
        log_warn("polls_are_slower", LOG_TEXT("error", error->text));
    }
    job_watch_ring_all(arg); // so that they wait without counting on hints
}

struct job_watch *job_watch_new(uv_loop_t *loop, const struct portal_config *config) {
    static const char *const channels[] = {CHANNEL_JOBS, nullptr};
    struct job_watch *watch = memory_alloc(sizeof *watch);
    struct db_conn_options options = {
        .url = config->common.database_url,
        .direct_url = config->common.direct_database_url,
        .application_name = portal_program.name,
        .writes = true, // a standby cannot listen
        .on_demand = true,
        .schema_check = DB_CHECK_NOTHING,
        .channels = channels,
        .arg = watch,
        .on_up = on_up,
        .on_down = on_down,
        .on_notify = on_notify,
    };
    watch->loop = loop;
    watch->config = config;
    watch->conn = db_conn_new(loop, &options);
    return watch;
}

uint64_t job_watch_mark(struct job_watch *watch) {
    if (!watch->is_refused) {
        db_conn_want(watch->conn);
        db_conn_release(watch->conn, DB_LINGER_MS);
    }
    return watch->hint_count;
}

void job_watch_wait(struct job_watch *watch, const struct poll_wait *wait) {
    struct waiter *waiter = memory_alloc(sizeof *waiter);
    *waiter = (struct waiter){.wait = *wait, .bell = &watch->bells[wait->endpoint_id % BELL_COUNT]};
    uv_timer_init(watch->loop, &waiter->timer);
    DL_APPEND(waiter->bell->waiters, waiter);
    end_at(waiter, waiter->bell->rung > wait->mark ? wait->soonest_ms
                   : db_conn_is_up(watch->conn)    ? wait->latest_ms
                                                   : clock_ms() + DEAF_WAIT_MS);
}

void job_watch_ring_all(struct job_watch *watch) {
    ring_each(watch, 0, 1);
}

void job_watch_close(struct job_watch *watch) {
    db_conn_close(watch->conn, free, watch);
}
