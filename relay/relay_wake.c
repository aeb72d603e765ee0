#include "relay/relay_wake.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/metrics.h"
#include "common/base/random.h"
#include "common/daemon/duty.h"
#include "common/db/db_conn.h"
#include "common/db/db_row.h"
#include "common/rules/channels.h"
#include "relay/metrics.h"
#include "relay/sql.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int DEADLINE_MS = 10000;
constexpr int PROBE_ANSWER_MS = 5000;
constexpr int FORWARD_MS = 200;
constexpr int FORWARD_IDLE_MS = 5000;
constexpr int IDLE_SESSION_MS = 10000; // a relay that is silent for this long loses its duty, and is no longer awake

static const char *const channels[] = {CHANNEL_EVENTS, nullptr};

struct relay_wake {
    struct relay_wake_options options;
    struct db_conn *conn;
    struct db_conn *sender;
    struct duty duty;
    uv_timer_t probe_timer; // the next probe, or the deadline of this one
    uv_timer_t forward_timer;
    char nonce[40]; // "probe ..."; empty while no probe is in flight
    bool working;
    bool logged; // whether `working` was logged
    bool awake;
};

static void on_asleep(void *arg, const struct db_reply *reply, const struct error *error) {
    struct relay_wake *wake = arg;
    (void)reply;
    if (!error || error->code != ERROR_CANCELLED) {
        wake->options.on_asleep(wake->options.arg);
    }
}

void relay_wake_set_awake(struct relay_wake *wake, bool awake) {
    wake->awake = awake;
    if (!awake) {
        db_query(wake->conn, &sql_asleep, 0, nullptr, DEADLINE_MS, on_asleep, wake);
    } else if (wake->working) {
        db_query(wake->conn, &sql_awake, 0, nullptr, DEADLINE_MS, nullptr, nullptr);
    }
}

static void set_working(struct relay_wake *wake, bool working) {
    if (working && !wake->working && wake->awake) {
        db_query(wake->conn, &sql_awake, 0, nullptr, DEADLINE_MS, nullptr, nullptr);
    }
    if (!wake->logged || wake->working != working) {
        if (working) {
            log_info("listen_working");
        } else {
            log_warn("listen_not_working",
                     LOG_TEXT("remedy", "give --direct-database-url, past the transaction pooler; polling "
                                        "meanwhile"));
        }
    }
    wake->logged = true;
    wake->working = working;
    metric_set(METRIC_LISTEN_WORKING, nullptr, nullptr, working ? 1 : 0);
}

static void on_probe_timer(uv_timer_t *timer);

static void probe(struct relay_wake *wake) {
    static unsigned long long probes;
    if (!wake->sender || !db_conn_is_up(wake->sender) || !db_conn_is_up(wake->conn)) {
        uv_timer_start(&wake->probe_timer, on_probe_timer, 1000, 0);
        return;
    }
    snprintf(wake->nonce, sizeof wake->nonce, "probe %d.%llu.%06x", db_conn_backend_pid(wake->conn), ++probes,
             (unsigned)(random_unit() * 0xffffff));
    db_query(wake->sender, &sql_probe, DB_VALUES(wake->nonce), 0, nullptr, nullptr); // it may wait behind a long pass
    uv_timer_start(&wake->probe_timer, on_probe_timer, PROBE_ANSWER_MS, 0);
}

static void on_probe_timer(uv_timer_t *timer) {
    struct relay_wake *wake = timer->data;
    if (wake->nonce[0] && db_conn_is_up(wake->sender) && db_conn_is_up(wake->conn)) {
        set_working(wake, false);
    }
    bool answered = !wake->nonce[0];
    wake->nonce[0] = '\0';
    if (answered) {
        probe(wake);
    } else {
        uv_timer_start(timer, on_probe_timer, wake->options.probe_every_ms, 0);
    }
}

static void on_forward_timer(uv_timer_t *timer);

static void on_forwarded(void *arg, const struct db_reply *reply, const struct error *error) {
    if (error && error->code == ERROR_CANCELLED) {
        return; // the relay stops, and `arg` may be gone
    }
    struct relay_wake *wake = arg;
    bool synchronous = reply && db_bool(reply->results[0], 0, 0);
    if (db_conn_is_up(wake->sender)) { // otherwise relay_wake_probe_from starts again
        uv_timer_start(&wake->forward_timer, on_forward_timer, synchronous ? FORWARD_MS : FORWARD_IDLE_MS, 0);
    }
    if (reply) {
        wake->options.on_synchronous(wake->options.arg, synchronous);
    }
}

static void on_forward_timer(uv_timer_t *timer) {
    struct relay_wake *wake = timer->data;
    db_query(wake->sender, &sql_hints_forward, 0, nullptr, 0, on_forwarded, wake);
}

void relay_wake_probe_from(struct relay_wake *wake, struct db_conn *sender) {
    wake->sender = sender;
    uv_timer_start(&wake->forward_timer, on_forward_timer, 0, 0);
    wake->nonce[0] = '\0';
    probe(wake);
}

static void on_notify(void *arg, const char *channel, const char *payload) {
    struct relay_wake *wake = arg;
    (void)channel;
    if (strncmp(payload, "probe ", 6) != 0) {
        wake->options.on_wake(wake->options.arg);
    } else if (strcmp(payload, wake->nonce) == 0) {
        wake->nonce[0] = '\0';
        set_working(wake, true);
        uv_timer_start(&wake->probe_timer, on_probe_timer, wake->options.probe_every_ms, 0);
    }
}

static void on_up(void *arg, struct db_conn *conn) {
    struct relay_wake *wake = arg;
    wake->conn = conn;
    // A pass finds the events that were committed while we did not listen.
    wake->options.on_wake(wake->options.arg);
    wake->nonce[0] = '\0';
    probe(wake);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct relay_wake *wake = arg;
    (void)conn;
    bool pooler = error->code == ERROR_USAGE;
    if (pooler && wake->options.direct_url && first) {
        wake->options.on_refused(wake->options.arg, error);
    } else if (pooler) {
        set_working(wake, false);
    } else if (first) {
        log_warn("listen_lost", LOG_TEXT("error", error->text));
    }
    wake->working = false;
    wake->logged = pooler;
    wake->nonce[0] = '\0';
    metric_set(METRIC_LISTEN_WORKING, nullptr, nullptr, 0);
}

struct relay_wake *relay_wake_new(uv_loop_t *loop, const struct relay_wake_options *options) {
    struct relay_wake *wake = memory_alloc(sizeof *wake);
    wake->options = *options;
    uv_timer_init(loop, &wake->probe_timer);
    uv_timer_init(loop, &wake->forward_timer);
    wake->probe_timer.data = wake->forward_timer.data = wake;
    wake->conn = db_conn_new(loop, &(struct db_conn_options){
                                       .url = options->url,
                                       .direct_url = options->direct_url,
                                       .application_name = "rowbell-relay-listen",
                                       .idle_session_timeout_ms = IDLE_SESSION_MS,
                                       .channels = channels,
                                       .yields = true, // it can poll
                                       .arg = wake,
                                       .on_up = on_up,
                                       .on_down = on_down,
                                       .on_notify = on_notify,
                                   });
    if (options->on_duty) {
        wake->duty = (struct duty){.kind = DUTY_RELAY, .on_change = options->on_duty, .arg = options->arg};
        duty_start(&wake->duty, loop, wake->conn);
    }
    return wake;
}

void relay_wake_close(struct relay_wake *wake, void (*on_closed)(void *arg), void *arg) {
    struct closing *closing = closing_begin(free, wake, on_closed, arg);
    closing_handle(closing, &wake->probe_timer);
    closing_handle(closing, &wake->forward_timer);
    duty_close(&wake->duty, closing);
    db_conn_close(wake->conn, closing_done, closing);
}
