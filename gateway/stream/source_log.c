// The happy path is: connect, LISTEN, ask for NOTIFY if needed, then on_up. If a connection is lost, its reads fail
// and the core repeats them.
//
// One connection follows the log. What clients missed is read on those of readers.h.
//
// The log is empty unless the stream is on. A read that finds it empty tries to turn the stream on, and then fails.
#include "gateway/stream/source_log.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include "common/db/db_conn.h"
#include "common/db/db_row.h"
#include "common/rules/channels.h"
#include "gateway/sql.h"
#include "gateway/stream/lag_probe.h"
#include <stdlib.h>
#include <string.h>

constexpr int READ_DEADLINE_MS = 10000;
constexpr int ROWS_LOOKED_AT_MOST = 50000;

struct source_log {
    struct stream_listener listener;
    uv_loop_t *loop;
    const char *url;
    const char *direct_url; // NULL: url leads to the primary
    bool needs_notify;
    struct db_conn *follow;
    struct readers *readers;
    struct heartbeat heartbeat;
    struct heartbeat_report report;
    struct lag_probe lag;
    int start_calls; // since a read last found entries
};

struct pending_read {
    struct source_log *source;
    stream_read_done *done;
    stream_keys_done *keys_done;
    void *arg;
};

// ---- connections ----

static void on_notify_requested(void *arg, const struct db_reply *reply, const struct error *error) {
    struct source_log *source = arg;
    if (!error) {
        source->listener.on_up(source->listener.arg);
    } else if (db_conn_is_up(source->follow)) {
        db_conn_reset(source->follow, error->text); // tries again, with the connection's backoff
    }
}

static void on_follow_up(void *arg, struct db_conn *conn) {
    struct source_log *source = arg;
    db_query(conn, &sql_presence, 0, nullptr, READ_DEADLINE_MS, nullptr, nullptr);
    lag_probe_ask(&source->lag); // before the first read, so that the first client is told
    if (source->needs_notify) {
        db_query(conn, &sql_request_notify, 0, nullptr, READ_DEADLINE_MS, on_notify_requested, arg);
    } else {
        source->listener.on_up(source->listener.arg);
    }
}

static void on_follow_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct source_log *source = arg;
    source->listener.on_down(source->listener.arg, error, first);
}

static void on_notify(void *arg, const char *channel, const char *payload) {
    struct source_log *source = arg;
    if (strcmp(channel, CHANNEL_FANNED) != 0) {
        source->listener.on_news(source->listener.arg, strtoll(payload, nullptr, 10));
    } else if (source->readers->on_fanned) {
        source->readers->on_fanned(source->readers->arg, payload);
    }
}

static void feed_start(void *arg, const struct stream_listener *listener) {
    static const char *const with_redis[] = {CHANNEL_STREAM, CHANNEL_FANNED, nullptr};
    static const char *const without_redis[] = {CHANNEL_STREAM, CHANNEL_STREAM_NO_REDIS, CHANNEL_FANNED, nullptr};
    struct source_log *source = arg;
    source->listener = *listener;
    source->follow = db_conn_new(source->loop, &(struct db_conn_options){
                                                   .url = source->url,
                                                   .direct_url = source->direct_url,
                                                   .application_name = "rowbell-gateway",
                                                   .avoids_sorts = true,
                                                   .channels = source->needs_notify ? without_redis : with_redis,
                                                   .arg = source,
                                                   .on_up = on_follow_up,
                                                   .on_down = on_follow_down,
                                                   .on_notify = on_notify,
                                               });
    heartbeat_start(&source->heartbeat, source->loop, source->follow, "rowbell-gateway");
    source->heartbeat.report = source->report;
    lag_probe_init(&source->lag, source->loop, source->follow, &source->listener);
}

static bool feed_is_up(void *arg) {
    const struct source_log *source = arg;
    return db_conn_is_up(source->follow);
}

static void feed_close(void *arg) {
    struct source_log *source = arg;
    struct closing *closing = closing_begin(free, source, nullptr, nullptr);
    heartbeat_close(&source->heartbeat, closing);
    lag_probe_close(&source->lag, closing);
    db_conn_close(source->follow, closing_done, closing_add(closing));
    closing_done(closing);
}

// ---- reads ----

static uint64_t port_now_ms(void *arg) {
    return clock_ms();
}

static void on_keys(void *arg, const struct db_reply *reply, const struct error *error) {
    struct pending_read *pending = arg;
    struct stream_keys keys = {0};
    const char *channel = "";
    for (int row = 0; !error && row < PQntuples(reply->results[0]); row++) {
        channel = PQgetvalue(reply->results[0], row, 0);
        stream_keys_add(&keys, PQgetvalue(reply->results[0], row, 1), PQgetvalue(reply->results[0], row, 2));
    }
    pending->keys_done(pending->arg, channel, error ? nullptr : &keys, error);
    stream_keys_clear(&keys);
    free(pending);
}

static void port_read_keys(void *arg, stream_keys_done *done, void *done_arg) {
    struct source_log *source = arg;
    struct pending_read *pending = memory_alloc(sizeof *pending);
    *pending = (struct pending_read){.keys_done = done, .arg = done_arg};
    db_query(source->follow, &sql_stream_keys, DB_VALUES(DB_INT(STREAM_ID)), READ_DEADLINE_MS, on_keys, pending);
}

enum : int { HOLDS, OLDEST, NEWEST, OVER_BUDGET, HOLDS_HEAD, PRIMARY, ALL_FACTS };

// A result is one position, or it has facts about the log and then the columns of an entry. Only the statements of
// READ_MISSED have all the facts. entries has room for every row.
static struct stream_page page_of(const PGresult *result, struct stream_entry *entries) {
    enum : int { POSITION, PREV, SCOPE, NAME, KEY, OP, ENTRY_COLUMNS };
    if (PQnfields(result) == 1) {
        return (struct stream_page){.position = db_int64(result, 0, 0)};
    }
    int facts = PQnfields(result) - ENTRY_COLUMNS;
    struct stream_page page = {
        .holds = db_bool(result, 0, HOLDS),
        .oldest = db_int64(result, 0, OLDEST),
        .newest = db_int64(result, 0, NEWEST),
        .over_budget = facts == ALL_FACTS && db_bool(result, 0, OVER_BUDGET),
        .holds_head = facts == ALL_FACTS && db_bool(result, 0, HOLDS_HEAD),
        .primary = facts == ALL_FACTS && db_bool(result, 0, PRIMARY),
        .entries = entries,
    };
    for (int row = 0; row < PQntuples(result) && !PQgetisnull(result, row, facts + POSITION); row++) {
        entries[page.count++] = (struct stream_entry){
            .position = db_int64(result, row, facts + POSITION),
            .prev = db_int64(result, row, facts + PREV),
            .scope = db_text(result, row, facts + SCOPE),
            .name = PQgetvalue(result, row, facts + NAME),
            .key = db_text(result, row, facts + KEY),
            .op = PQgetvalue(result, row, facts + OP),
        };
    }
    return page;
}

static void on_read(void *arg, const struct db_reply *reply, const struct error *error) {
    struct pending_read *pending = arg;
    if (error) {
        pending->done(pending->arg, nullptr, error);
    } else {
        struct stream_entry *entries = memory_array((size_t)PQntuples(reply->results[0]), sizeof *entries);
        struct stream_page page = page_of(reply->results[0], entries);
        pending->done(pending->arg, &page, nullptr);
        free(entries);
    }
    free(pending);
}

// ---- turning the stream on ----

constexpr int START_STEPS = 2;
constexpr int FIRST_WARNED_CALL = 4;
constexpr int WARN_EVERY_CALLS = 30;

static const char *start_obstacle(const char *state) {
    if (strcmp(state, "off") == 0) {
        return "an open transaction publishes a table or declares a type";
    }
    return strcmp(state, "starting") == 0 ? "an open transaction is making jobs" : nullptr;
}

// A start usually takes START_STEPS calls, so their reads are repeated at once. Later ones wait for the next check.
static void on_start_step(void *arg, const struct db_reply *reply, const struct error *error) {
    struct pending_read *pending = arg;
    struct source_log *source = pending->source;
    struct error not_on;
    error_set(&not_on, ERROR_CONNECT, "the stream is not on yet");
    if (!error || error->code != ERROR_CANCELLED) {
        const char *obstacle = error ? error->text : start_obstacle(PQgetvalue(reply->results[0], 0, 0));
        if (++source->start_calls <= START_STEPS) {
            source->listener.on_change(source->listener.arg);
        } else if (source->start_calls % WARN_EVERY_CALLS == FIRST_WARNED_CALL && obstacle) {
            log_warn("stream_start_delayed", LOG_TEXT("reason", obstacle));
        }
    }
    pending->done(pending->arg, nullptr, &not_on);
    free(pending);
}

// For READ_BEGIN and READ_AFTER. The former has no position if the log is empty, and the latter no oldest one.
static void on_follow_read(void *arg, const struct db_reply *reply, const struct error *error) {
    struct pending_read *pending = arg;
    struct source_log *source = pending->source;
    if (error) {
        on_read(pending, reply, error);
    } else if (PQgetisnull(reply->results[0], 0, PQnfields(reply->results[0]) == 1 ? 0 : OLDEST)) {
        if (source->start_calls == 0) {
            log_info("stream_starting");
        }
        db_query(source->follow, &sql_stream_start, 0, nullptr, READ_DEADLINE_MS, on_start_step, pending);
    } else {
        source->start_calls = 0;
        on_read(pending, reply, nullptr);
    }
}

// ---- sending reads ----

// The text[] parameters of a replay.
enum : int { TABLES, SCOPES, ROWS, RULE_KINDS, RULE_SCOPES, RULE_SUBJECTS, ARRAY_COUNT };

static void array_add_subject(struct buffer *array, const struct subject *subject) {
    struct buffer text = {0};
    if (subject->key) {
        buffer_format(&text, "%s/%s", subject->table, subject->key);
    }
    db_array_text(array, subject->key ? text.bytes : subject->table);
    buffer_free(&text);
}

// Begins all arrays, and fills those of the filter and the rules. Returns true if there are rows or rules.
[[nodiscard]] static bool arrays_fill(const struct stream_read *read, struct buffer arrays[ARRAY_COUNT]) {
    size_t rule_count;
    const struct grant_rule *rules = scope_rights_rules(read->rights, &rule_count);
    for (size_t i = 0; i < ARRAY_COUNT; i++) {
        db_array_begin(&arrays[i]);
    }
    for (size_t i = 0; read->filter && i < read->filter->count; i++) {
        const struct subject *entry = &read->filter->entries[i];
        array_add_subject(&arrays[entry->key ? ROWS : TABLES], entry);
    }
    for (size_t i = 0; i < rule_count; i++) {
        db_array_text(&arrays[RULE_KINDS], grant_rule_names[rules[i].kind]);
        db_array_text(&arrays[RULE_SCOPES], rules[i].scope);
        array_add_subject(&arrays[RULE_SUBJECTS], &rules[i].subject);
    }
    return rule_count > 0 || (read->filter && read->filter->row_count > 0);
}

static void read_missed(struct source_log *source, const struct stream_read *read, struct pending_read *pending) {
    struct buffer arrays[ARRAY_COUNT] = {0};
    struct db_conn *conn = readers_use(source->readers, read->primary ? READER_REPLAY_ON_PRIMARY : READER_REPLAY);
    bool by_rows = arrays_fill(read, arrays);
    const char *scopes = scope_rights_array(read->rights, &arrays[SCOPES]);
    const char *unscoped = scope_rights_see_whole(read->rights, nullptr) ? "t" : "f";
    const char *values[] = {
        DB_INT(STREAM_ID),
        DB_INT(read->after),
        DB_INT(read->head),
        DB_INT(read->limit),
        read->filter ? db_array_end(&arrays[TABLES]) : nullptr,
        DB_INT(ROWS_LOOKED_AT_MOST),
        scopes || by_rows ? scopes : unscoped, // replay.sql has no parameter for scopes
        unscoped,
        db_array_end(&arrays[ROWS]),
        db_array_end(&arrays[RULE_KINDS]),
        db_array_end(&arrays[RULE_SCOPES]),
        db_array_end(&arrays[RULE_SUBJECTS]),
    };
    if (by_rows) {
        db_query(conn, &sql_replay_rows, 12, values, READERS_DEADLINE_MS, on_read, pending);
    } else if (scopes) {
        db_query(conn, &sql_replay_scoped, 8, values, READERS_DEADLINE_MS, on_read, pending);
    } else {
        db_query(conn, &sql_replay, 7, values, READERS_DEADLINE_MS, on_read, pending);
    }
    for (size_t i = 0; i < ARRAY_COUNT; i++) {
        buffer_free(&arrays[i]);
    }
}

static void port_read(void *arg, const struct stream_read *read, stream_read_done *done, void *done_arg) {
    struct source_log *source = arg;
    struct pending_read *pending = memory_alloc(sizeof *pending);
    *pending = (struct pending_read){.source = source, .done = done, .arg = done_arg};
    if (read->kind == READ_MISSED) {
        read_missed(source, read, pending);
    } else if (read->kind == READ_AFTER) {
        db_query(source->follow, &sql_log_after,
                 DB_VALUES(DB_INT(STREAM_ID), DB_INT(read->after), DB_INT(read->limit), DB_INT(read->since)),
                 READ_DEADLINE_MS, on_follow_read, pending);
    } else if (read->kind == READ_BEGIN) {
        db_query(source->follow, &sql_log_begin, DB_VALUES(DB_INT(STREAM_ID), DB_INT(read->limit)), READ_DEADLINE_MS,
                 on_follow_read, pending);
    } else {
        struct buffer positions = {0};
        db_array_begin(&positions);
        for (size_t i = 0; i < read->limit; i++) {
            db_array_int(&positions, read->positions[i]);
        }
        db_query(source->follow, &sql_log_newest_held, DB_VALUES(DB_INT(STREAM_ID), db_array_end(&positions)),
                 READ_DEADLINE_MS, on_read, pending);
        buffer_free(&positions);
    }
}

struct stream_source source_log_new(uv_loop_t *loop, const char *url, const char *direct_url, struct readers *readers,
                                    bool needs_notify, struct heartbeat_report report) {
    struct source_log *source = memory_alloc(sizeof *source);
    *source = (struct source_log){.loop = loop,
                                  .url = url,
                                  .direct_url = direct_url,
                                  .readers = readers,
                                  .needs_notify = needs_notify,
                                  .report = report};
    return (struct stream_source){
        .arg = source,
        .now_ms = port_now_ms,
        .read = port_read,
        .read_keys = port_read_keys,
        .feed = source,
        .start = feed_start,
        .is_up = feed_is_up,
        .close = feed_close,
    };
}
