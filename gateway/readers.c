#include "gateway/readers.h"
#include "common/base/log.h"

static void on_up(void *arg, struct db_conn *conn) {
    const struct readers *readers = arg;
    readers->on_up(readers->arg);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    const struct readers *readers = arg;
    if (error->code == ERROR_CANCELLED) {
        return;
    }
    if (conn == readers->primary && readers->last_use == READER_RECEIPTS) {
        log_warn("receipts_database_lost", LOG_TEXT("error", error->text));
    } else {
        log_warn("replay_database_lost", LOG_TEXT("error", error->text));
    }
}

struct process_conns readers_count(const struct config_common *config) {
    return (struct process_conns){.direct = 1, .other = config->direct_database_url ? 1 : 0};
}

void readers_init(struct readers *readers, uv_loop_t *loop, const struct config_common *config) {
    struct db_conn_options options = {.url = config->database_url,
                                      .direct_url = config->direct_database_url,
                                      .application_name = "rowbell-gateway reads",
                                      .on_demand = true,
                                      .yields = true,
                                      .avoids_sorts = true,
                                      .arg = readers,
                                      .on_down = on_down};
    *readers = (struct readers){.other = readers_count(config).other ? db_conn_new(loop, &options) : nullptr};
    options.session = true; // to the primary, which has the newest jobs
    options.on_up = on_up;
    readers->primary = db_conn_new(loop, &options);
}

struct db_conn *readers_use(struct readers *readers, enum reader_use use) {
    struct db_conn *conn = use == READER_REPLAY && readers->other ? readers->other : readers->primary;
    if (conn == readers->primary) {
        readers->last_use = use;
    }
    db_conn_want(conn);
    db_conn_release(conn, DB_LINGER_MS);
    return conn;
}

void readers_close(struct readers *readers) {
    readers->on_fanned = nullptr;
    db_conn_close(readers->primary, nullptr, nullptr);
    db_conn_close(readers->other, nullptr, nullptr);
}
