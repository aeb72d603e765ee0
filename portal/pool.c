#include "portal/pool.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/daemon/installation.h"
#include "common/db/db_row.h"
#include "portal/sql.h"
#include <utlist.h>

constexpr int STATEMENT_TIMEOUT_MS = 10000;
constexpr int WAIT_MOST_MS = 10000;

struct slot {
    struct pool *pool;
    struct db_conn *conn;
    bool usable;            // connected, and the login has passed
    struct pool_call *call; // NULL: idle
};

struct pool {
    const struct portal_config *config;
    struct pool_listener listener;
    uv_idle_t soon;               // starts waiting calls
    struct pool_call *waiting[2]; // by is_poll
    bool is_turn_of_polls;
    bool was_usable;
    size_t usable_count, slot_count;
    struct slot slots[];
};

// ---- calls ----

static void on_soon(uv_idle_t *soon);

static void on_call_done(void *arg, const struct db_reply *reply, const struct error *error) {
    struct slot *slot = arg;
    const struct pool_call *call = slot->call;
    slot->call = nullptr;
    uv_idle_start(&slot->pool->soon, on_soon);
    call->done(call->arg, reply, error);
}

static struct slot *idle_slot(struct pool *pool) {
    for (size_t i = 0; i < pool->slot_count; i++) {
        if (pool->slots[i].usable && !pool->slots[i].call && db_conn_is_up(pool->slots[i].conn)) {
            return &pool->slots[i];
        }
    }
    return nullptr;
}

static void keep_open(const struct slot *slot) {
    if (slot != slot->pool->slots) {
        db_conn_want(slot->conn);
        db_conn_release(slot->conn, DB_LINGER_MS);
    }
}

static void grow(struct pool *pool) {
    for (const struct slot *slot = pool->slots; slot < pool->slots + pool->slot_count; slot++) {
        if (db_conn_is_resting(slot->conn)) {
            keep_open(slot);
            return;
        }
    }
}

static void on_soon(uv_idle_t *soon) {
    static const struct error down = {.code = ERROR_CONNECT, .text = "the database is not connected"};
    static const struct error late = {.code = ERROR_TIMEOUT, .text = "the request waited too long for its turn"};
    struct pool *pool = soon->data;
    uv_idle_stop(soon);
    while (pool->waiting[false] || pool->waiting[true]) {
        bool line = pool->waiting[pool->is_turn_of_polls] ? pool->is_turn_of_polls : !pool->is_turn_of_polls;
        struct pool_call *call = pool->waiting[line];
        struct slot *slot = idle_slot(pool);
        if (!slot && pool->usable_count > 0) {
            grow(pool);
            return;
        }
        DL_DELETE(pool->waiting[line], call);
        pool->is_turn_of_polls = !line;
        if (!slot) {
            call->done(call->arg, nullptr, &down);
        } else if (clock_ms() > call->asked_ms + WAIT_MOST_MS) {
            call->done(call->arg, nullptr, &late);
        } else {
            slot->call = call;
            keep_open(slot);
            db_query(slot->conn, call->statement, call->value_count, call->values, 0, on_call_done, slot);
        }
    }
}

void pool_run(struct pool *pool, struct pool_call *call) {
    DL_APPEND(pool->waiting[call->is_poll], call);
    uv_idle_start(&pool->soon, on_soon);
}

// ---- connections ----

static void slot_set_usable(struct slot *slot, bool usable) {
    struct pool *pool = slot->pool;
    if (slot->usable == usable) {
        return;
    }
    slot->usable = usable;
    pool->was_usable = true;
    pool->usable_count = usable ? pool->usable_count + 1 : pool->usable_count - 1;
    uv_idle_start(&pool->soon, on_soon);
    pool->listener.on_change(pool->listener.arg, pool->usable_count);
}

bool pool_login_passes(const struct portal_config *config, const PGresult *result, struct error *ret_error) {
    enum : int { LOGIN, CALLABLE, EXCESS };
    const char *login = db_text(result, 0, LOGIN), *excess = db_text(result, 0, EXCESS);
    if (excess && !config->allow_privileged_login) {
        return error_set(
            ret_error, ERROR_USAGE,
            "the login %s %s, and the portal faces the internet: create a login without any role or "
            "grant (create role portal login password '...'), and name it in --database-url. After a restore, run `rowbell migrate`",
            login, excess);
    }
    return db_bool(result, 0, CALLABLE) ||
           error_set(ret_error, ERROR_SCHEMA,
                     "the login %s may not call rowbell.portal_request: grant usage on schema rowbell to %s; "
                     "`rowbell migrate` restores the right to the function",
                     login, login);
}

static void on_login_checked(void *arg, const struct db_reply *reply, const struct error *error) {
    struct slot *slot = arg;
    const struct pool *pool = slot->pool;
    struct error refusal;
    if (error) {
        db_conn_reset(slot->conn, error->text);
    } else if (pool_login_passes(pool->config, reply->results[0], &refusal)) {
        installation_ask(slot->conn);
        slot_set_usable(slot, true);
    } else if (refusal.code == ERROR_SCHEMA && pool->was_usable) {
        db_conn_reset(slot->conn, refusal.text); // a restore may be under way
    } else {
        pool->listener.on_fatal(pool->listener.arg, &refusal);
    }
}

static void on_up(void *arg, struct db_conn *conn) {
    db_query(conn, &sql_login_check, 0, nullptr, 0, on_login_checked, arg);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct slot *slot = arg;
    const struct pool *pool = slot->pool;
    // At the start, it waits only for a free slot or a migration.
    if (pool->config->common.check || (!pool->was_usable && !db_conn_lacks_slot(conn) && error->code != ERROR_EARLY)) {
        pool->listener.on_fatal(pool->listener.arg, error);
        return;
    }
    if (error->code != ERROR_CANCELLED) {
        log_warn("database_lost", LOG_TEXT("error", error->text));
    }
    slot_set_usable(slot, false);
}

struct pool *pool_new(uv_loop_t *loop, const struct portal_config *config, struct pool_listener listener) {
    size_t count = (size_t)config->database_connections;
    struct pool *pool = memory_with_array(sizeof *pool, count, sizeof *pool->slots);
    *pool = (struct pool){.config = config, .listener = listener, .slot_count = count};
    uv_idle_init(loop, &pool->soon);
    pool->soon.data = pool;
    for (struct slot *slot = pool->slots; slot < pool->slots + count; slot++) {
        struct db_conn_options options = {
            .url = config->common.database_url,
            .direct_url = config->common.direct_database_url,
            .application_name = portal_program.name,
            .writes = true,
            .on_demand = slot != pool->slots,
            .schema_check = DB_CHECK_VERSION,
            .statement_timeout_ms = STATEMENT_TIMEOUT_MS,
            .arg = slot,
            .on_up = on_up,
            .on_down = on_down,
        };
        *slot = (struct slot){.pool = pool, .conn = db_conn_new(loop, &options)};
    }
    return pool;
}

struct db_conn *pool_first_conn(struct pool *pool) {
    return pool->slots[0].conn;
}

void pool_close(struct pool *pool) {
    struct closing *closing = closing_begin(free, pool, nullptr, nullptr);
    for (size_t i = 0; i < pool->slot_count; i++) {
        db_conn_close(pool->slots[i].conn, closing_done, closing_add(closing));
    }
    closing_handle(closing, &pool->soon);
    closing_done(closing);
}
