#include "gateway/stream/lag_probe.h"
#include "common/base/clock.h"
#include "common/db/db_row.h"
#include "gateway/sql.h"
#include <stdio.h>

// While there is a lag, the probe hurries, so that clients learn soon when it passes the limit and when it is over.
constexpr int EVERY_MS = 5000;
constexpr int HURRIED_MS = 1000;
constexpr int DEADLINE_MS = 10000;

static void on_due(uv_timer_t *timer) {
    lag_probe_ask(timer->data);
}

static void on_answer(void *arg, const struct db_reply *reply, const struct error *error) {
    struct lag_probe *probe = arg;
    uint64_t asked_ms = probe->asked_ms;
    probe->asked_ms = 0;
    if (uv_is_closing((uv_handle_t *)&probe->timer)) {
        return;
    }
    if (!error && db_text(reply->results[0], 0, 0)) {
        probe->seconds = db_double(reply->results[0], 0, 0);
        probe->measured_ms = asked_ms;
        probe->listener->on_lag(probe->listener->arg, probe->seconds);
    }
    uv_timer_start(&probe->timer, on_due, probe->seconds * 1000 > EVERY_MS ? HURRIED_MS : EVERY_MS, 0);
}

void lag_probe_ask(struct lag_probe *probe) {
    if (probe->asked_ms > 0 || !db_conn_is_up(probe->conn)) {
        return;
    }
    char at_most[32];
    probe->asked_ms = clock_ms();
    snprintf(at_most, sizeof at_most, "%.3f", probe->seconds + (double)(probe->asked_ms - probe->measured_ms) / 1000);
    db_query(probe->conn, &sql_stream_lag, DB_VALUES(probe->measured_ms > 0 ? at_most : nullptr), DEADLINE_MS,
             on_answer, probe);
}

void lag_probe_init(struct lag_probe *probe, uv_loop_t *loop, struct db_conn *conn,
                    const struct stream_listener *listener) {
    *probe = (struct lag_probe){.conn = conn, .listener = listener};
    uv_timer_init(loop, &probe->timer);
    probe->timer.data = probe;
}

void lag_probe_close(struct lag_probe *probe, struct closing *closing) {
    if (probe->conn) {
        closing_handle(closing, &probe->timer);
    }
}
