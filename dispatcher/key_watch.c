#include "dispatcher/key_watch.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "dispatcher/sql.h"
#include <stdlib.h>

constexpr int EVERY_MS = 5000;
enum : int { SNAPSHOT, KEY_ID, SUBSCRIPTION, OF_ONE_TENANT }; // the columns of key_survey.sql

void key_watch_init(struct key_watch *watch, kind_set kinds, const char *secret_key) {
    *watch = (struct key_watch){0};
    db_array_begin(&watch->kinds);
    for (enum lane_kind lane = 0; lane < LEASED_LANES; lane++) {
        if (kinds & 1u << lane) {
            db_array_text(&watch->kinds, lane_name(lane));
        }
    }
    db_array_end(&watch->kinds);
    struct seal_keys keys;
    watch->has_keys = seal_keys_init(&keys, secret_key, nullptr) && keys.count > 0;
    seal_key_ids(&keys, watch->key_ids);
    seal_keys_close(&keys);
}

void key_watch_close(struct key_watch *watch) {
    buffer_free(&watch->kinds);
    free(watch->snapshot);
}

void key_watch_ask(const struct key_watch *watch, struct db_conn *conn, db_done *done, void *arg) {
    db_query(conn, &sql_key_survey, DB_VALUES(watch->snapshot, watch->kinds.bytes, watch->key_ids), 0, done, arg);
}

void key_watch_read(struct key_watch *watch, const struct db_reply *reply) {
    const PGresult *row = reply->results[0];
    if (PQntuples(row) == 0) {
        return;
    }
    free(watch->snapshot);
    watch->snapshot = memory_copy_text(db_text(row, 0, SNAPSHOT));
    if (!db_text(row, 0, KEY_ID)) {
        watch->state = KEYS_SUFFICE;
        return;
    }
    watch->state = db_bool(row, 0, OF_ONE_TENANT) ? KEYS_LACK_FOR_TENANT : KEYS_LACK;
    error_set(&watch->lack, ERROR_KEY,
              "ROWBELL_SECRET_KEY %s, so nothing is sent for subscriptions with sealed secrets, such as %s (key %s): "
              "set it to the key that sealed them. If that is lost, see docs/setup/secrets.md",
              watch->has_keys ? "has none of the keys in use" : "is not set", db_text(row, 0, SUBSCRIPTION),
              db_text(row, 0, KEY_ID));
}

static void on_answer(void *arg, const struct db_reply *reply, const struct error *error) {
    struct key_watch *watch = arg;
    bool lacked = watch->state == KEYS_LACK;
    watch->asking = false;
    watch->due_ms = clock_ms() + EVERY_MS;
    if (reply) {
        key_watch_read(watch, reply);
    } else if (error->code == ERROR_SQL) { // the session's owner reports the others
        log_warn("keys_unknown", LOG_TEXT("error", error->text));
    }
    if (watch->state == KEYS_LACK && !lacked) {
        log_error("keys_missing", LOG_TEXT("error", watch->lack.text));
    }
}

void key_watch_poll(struct key_watch *watch, struct db_conn *conn) {
    if (!watch->asking && clock_ms() >= watch->due_ms && db_conn_is_up(conn)) {
        watch->asking = true;
        key_watch_ask(watch, conn, on_answer, watch);
    }
}

void key_watch_begin(struct key_watch *watch, struct db_conn *conn) {
    free(watch->snapshot);
    watch->snapshot = nullptr; // it may be of another server
    watch->due_ms = 0;
    key_watch_poll(watch, conn);
}

const char *key_watch_unready(const struct key_watch *watch) {
    return watch->state == KEYS_LACK ? "ROWBELL_SECRET_KEY: it has none of the keys that the subscriptions need"
                                     : nullptr;
}
