#include "dispatcher/sealer.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/db/db_row.h"
#include "common/secrets/reseal.h"
#include "dispatcher/sql.h"

constexpr int EVERY_MS = 2000;
constexpr int PAUSE_MS = 20;      // between two steps of a pass
constexpr int REFUSED_MS = 20000; // after a refusal of the keys, for which all subscriptions are read
constexpr int WARNING_MS = 60000;

static void on_timer(uv_timer_t *timer);

static void report(struct sealer *sealer, const struct error *error) {
    if (error->code != ERROR_CANCELLED && clock_ms() >= sealer->quiet_until_ms) {
        sealer->quiet_until_ms = clock_ms() + WARNING_MS;
        log_warn("sealing_failed", LOG_TEXT("error", error->text));
    }
}

static void on_stored(void *arg, const struct db_reply *reply, const struct error *error) {
    struct sealer *sealer = arg;
    sealer->in_flight = false;
    if (!reply) {
        report(sealer, error);
    } else if (PQntuples(reply->results[0]) > 0) {
        log_info("secrets_sealed", LOG_INT("count", PQntuples(reply->results[0])));
    }
    if (sealer->conn) {
        uv_timer_start(&sealer->timer, on_timer, PAUSE_MS, EVERY_MS);
    }
}

static void seal_rows(struct sealer *sealer, const PGresult *rows) {
    struct buffer swaps = {0};
    buffer_char(&swaps, '[');
    for (int row = 0; row < PQntuples(rows); row++) {
        int id = db_int(rows, row, 0);
        const char *before = db_text(rows, row, 2);
        struct buffer after = {0};
        struct error error = {0};
        if (!reseal_secrets(&sealer->keys, RESEAL_PLAIN, db_text(rows, row, 1), before, &after, &error)) {
            error_wrap(&error, "subscription %d", id);
            report(sealer, &error);
        } else if (after.length > 0) {
            buffer_format(&swaps, "%s{\"id\": %d, \"digest\": \"%s\", \"after\": %s}", swaps.length > 1 ? "," : "", id,
                          db_text(rows, row, 3), after.bytes);
        }
        buffer_free(&after);
        sealer->after_id = id;
    }
    buffer_char(&swaps, ']');
    db_query(sealer->conn, &sql_sealing_store, DB_VALUES(swaps.bytes), 0, on_stored, sealer);
    buffer_free(&swaps);
}

static void on_checked(void *arg, const struct db_reply *reply, const struct error *error) {
    struct sealer *sealer = arg;
    const char *problem = reply ? db_text(reply->results[0], 0, 0) : nullptr;
    sealer->in_flight = false;
    sealer->may_seal = reply && !problem;
    if (!reply) {
        report(sealer, error);
        return;
    }
    if (problem) {
        struct error refusal = {0};
        error_set(&refusal, ERROR_KEY, "%s", problem);
        report(sealer, &refusal);
    }
    if (sealer->conn) {
        uv_timer_start(&sealer->timer, on_timer, problem ? REFUSED_MS : 0, EVERY_MS);
    }
}

static void on_listed(void *arg, const struct db_reply *reply, const struct error *error) {
    struct sealer *sealer = arg;
    if (!reply) {
        report(sealer, error);
    } else if (sealer->conn && PQntuples(reply->results[0]) > 0) {
        if (sealer->may_seal) {
            seal_rows(sealer, reply->results[0]);
        } else {
            db_query(sealer->conn, &sql_sealing_problem, DB_VALUES(SEAL_KEY_IDS(&sealer->keys)), 0, on_checked, sealer);
        }
        return;
    }
    sealer->in_flight = false;
    sealer->may_seal = false;
    sealer->after_id = 0;
}

static void on_timer(uv_timer_t *timer) {
    struct sealer *sealer = timer->data;
    if (!sealer->in_flight && db_conn_is_up(sealer->conn)) {
        sealer->in_flight = true;
        db_query(sealer->conn, &sql_sealing_due, DB_VALUES(DB_INT(sealer->after_id)), 0, on_listed, sealer);
    }
}

void sealer_start(struct sealer *sealer, uv_loop_t *loop, struct db_conn *conn, const char *secret_key) {
    *sealer = (struct sealer){0};
    if (seal_keys_init(&sealer->keys, secret_key, &(struct error){0}) && sealer->keys.count > 0) {
        sealer->conn = conn;
        uv_timer_init(loop, &sealer->timer);
        sealer->timer.data = sealer;
        uv_timer_start(&sealer->timer, on_timer, EVERY_MS, EVERY_MS);
    }
}

void sealer_close(struct sealer *sealer, struct closing *closing) {
    if (sealer->conn) {
        closing_handle(closing, &sealer->timer);
    }
    sealer->conn = nullptr;
    seal_keys_close(&sealer->keys);
}
