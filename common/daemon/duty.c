#include "common/daemon/duty.h"
#include "common/base/log.h"
#include "common/db/db_conn.h"
#include "common/db/db_row.h"
#include "common/rules/locks.h"

constexpr int TICK_MS = 1000;

static const struct db_statement sql_duty = {"duty", "select pg_try_advisory_lock($1::int, $2::int)"};

static void set_reserve(struct duty *duty, bool in_reserve) {
    if (duty->in_reserve == in_reserve) {
        return;
    }
    duty->in_reserve = in_reserve;
    log_info("duty_changed", LOG_BOOL("in_reserve", in_reserve));
    duty->on_change(duty->arg, in_reserve);
}

static void on_tried(void *arg, const struct db_reply *reply, const struct error *error) {
    struct duty *duty = arg;
    duty->in_flight = false;
    if (!error) {
        bool taken = db_bool(reply->results[0], 0, 0);
        duty->holding_pid = taken ? db_conn_backend_pid(duty->conn) : 0;
        set_reserve(duty, !taken);
    }
}

static void on_tick(uv_timer_t *timer) {
    struct duty *duty = timer->data;
    if (!db_conn_is_up(duty->conn)) {
        duty->holding_pid = 0;
        set_reserve(duty, false);
    } else if (!duty->in_flight && duty->holding_pid != db_conn_backend_pid(duty->conn)) {
        duty->in_flight = true;
        db_query(duty->conn, &sql_duty, DB_VALUES(DB_INT(LOCK_DUTY), DB_INT(duty->kind)), 0, on_tried, duty);
    }
}

void duty_start(struct duty *duty, uv_loop_t *loop, struct db_conn *conn) {
    duty->conn = conn;
    uv_timer_init(loop, &duty->timer);
    duty->timer.data = duty;
    uv_timer_start(&duty->timer, on_tick, TICK_MS, TICK_MS);
}

void duty_close(struct duty *duty, struct closing *closing) {
    if (duty->conn) {
        closing_handle(closing, &duty->timer);
    }
}
