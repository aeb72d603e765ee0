// readers: the database connections for what clients ask: replays and receipts. They are apart from the one that
// follows the log, so that many reconnecting clients do not delay live events. Each opens on demand, and closes when
// idle.
#pragma once
#include "common/daemon/process_check.h"
#include "common/db/db_conn.h"

constexpr int READERS_DEADLINE_MS = 10000; // of every statement, because they wait for each other

enum reader_use { READER_REPLAY, READER_REPLAY_ON_PRIMARY, READER_RECEIPTS };

struct readers {
    // The receipts set these. They hear of the primary's connection, and of rowbell_fanned from the stream's session.
    void *arg;
    void (*on_up)(void *arg);
    void (*on_fanned)(void *arg, const char *payload);

    struct db_conn *primary;
    struct db_conn *other;    // to a pooler or a standby; NULL without a direct URL
    enum reader_use last_use; // of primary
};

// The memory must live until the loop ends.
void readers_init(struct readers *readers, uv_loop_t *loop, const struct config_common *config);
struct process_conns readers_count(const struct config_common *config);
// Returns a view. If the connection was resting, statements fail with ERROR_CONNECT until it is up.
struct db_conn *readers_use(struct readers *readers, enum reader_use use);
void readers_close(struct readers *readers); // no use may follow
