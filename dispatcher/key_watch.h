// key_watch: finds out whether this dispatcher has none of the sealing keys that its lanes need, as after a deploy with
// a wrong ROWBELL_SECRET_KEY. schema/secrets/dispatcher_keys.sql has the rule.
//
// The answer decides only readiness and --check. The lanes go on delivering whatever needs no key.
#pragma once
#include "common/base/buffer.h"
#include "common/db/db_conn.h"
#include "common/secrets/seal.h"
#include "dispatcher/lanes.h"

struct key_watch {
    struct buffer kinds; // an SQL array
    char key_ids[SEAL_KEY_IDS_BYTES];
    bool has_keys;
    char *snapshot; // of the last answer on this session; owned; may be NULL
    uint64_t due_ms;
    bool asking;
    enum { KEYS_SUFFICE, KEYS_LACK_FOR_TENANT, KEYS_LACK } state;
    struct error lack; // in the last two states: what is missing, and what to do
};

// secret_key is the text of ROWBELL_SECRET_KEY, and may be NULL.
void key_watch_init(struct key_watch *watch, kind_set kinds, const char *secret_key);
void key_watch_close(struct key_watch *watch); // after the connection has closed

// Both ask the database, and log a change. Call the first for each new session. The second asks only when that is due.
void key_watch_begin(struct key_watch *watch, struct db_conn *conn);
void key_watch_poll(struct key_watch *watch, struct db_conn *conn);
const char *key_watch_unready(const struct key_watch *watch); // a static reason, or NULL

// For --check: the question, and the reader of its answer, which logs nothing.
void key_watch_ask(const struct key_watch *watch, struct db_conn *conn, db_done *done, void *arg);
void key_watch_read(struct key_watch *watch, const struct db_reply *reply);
