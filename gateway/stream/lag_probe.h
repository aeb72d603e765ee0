// lag_probe: asks the database every few seconds how far the log is behind the committed changes. Failures are ignored:
// the owner of the connection reports them.
#pragma once
#include "common/base/closing.h"
#include "common/db/db_conn.h"
#include "gateway/stream/stream_source.h"

struct lag_probe {
    uv_timer_t timer;
    struct db_conn *conn;
    const struct stream_listener *listener;
    double seconds;       // the last result
    uint64_t measured_ms; // when that was asked for; 0: never
    uint64_t asked_ms;    // 0: no question is in flight
};

// Borrows conn and listener. The probe's memory must live until conn has closed.
void lag_probe_init(struct lag_probe *probe, uv_loop_t *loop, struct db_conn *conn,
                    const struct stream_listener *listener);
void lag_probe_ask(struct lag_probe *probe);                            // call whenever conn has come up
void lag_probe_close(struct lag_probe *probe, struct closing *closing); // call before closing the connection
