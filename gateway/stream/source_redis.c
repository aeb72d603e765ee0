// The happy path is: the log reports its channel and keys, we subscribe to the channel, and entries are pushed as they
// arrive. The failure modes are a link that is down (redis_conn reconnects) and a link that is up but delivers nothing,
// for example after a Redis failover. While reads find entries that Redis did not deliver, the log is polled. If that
// continues, the link is reopened.
//
// Redis is not trusted. A message without a valid signature is counted and dropped. It does not count as a hint, so a
// forged message costs one hash and no read.
#include "gateway/stream/source_redis.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/redis/redis_conn.h"
#include "gateway/metrics.h"
#include "gateway/stream/stream.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The link counts as dead after MISSES_MOST misses in a row. A dispatcher without --redis-url looks the same, so the
// link is reopened at most once per REOPEN_MS.
constexpr int MISSES_MOST = 3;
constexpr int REOPEN_MS = 30000;

// A new key signs 30 s after it was made (rowbell.stream_signing_key), so that it is known here by then.
constexpr int KEYS_MS = 5000;
constexpr int REJECTED_LOG_MS = 60000;

struct source_redis {
    struct stream_source log; // owned
    struct stream_listener listener;
    uv_loop_t *loop;
    const char *url, *ca_file;
    struct redis_conn *conn; // NULL until the channel is known
    struct buffer message;   // messages are read in place
    unsigned misses;         // in a row
    uint64_t reopened_ms;    // 0: never
    char channel[STREAM_CHANNEL_SIZE];
    struct stream_keys keys;
    bool asking_keys;
    uv_timer_t keys_timer;
    uint64_t rejected; // since it was logged
    uint64_t rejected_logged_ms;
};

static void report_change(struct source_redis *source) {
    source->listener.on_change(source->listener.arg);
}

// ---- the link ----

static void reject(struct source_redis *source, enum stream_message_fault fault) {
    uint64_t now = clock_ms();
    metric_add(METRIC_STREAM_REJECTED, stream_message_fault_name(fault), nullptr, 1);
    source->rejected++;
    if (source->rejected_logged_ms == 0 || now - source->rejected_logged_ms >= REJECTED_LOG_MS) {
        log_warn("redis_message_rejected", LOG_TEXT("reason", stream_message_fault_name(fault)),
                 LOG_INT("count", source->rejected));
        source->rejected_logged_ms = now;
        source->rejected = 0;
    }
}

static void on_message(void *arg, const char *bytes, size_t length) {
    struct source_redis *source = arg;
    buffer_clear(&source->message);
    buffer_text(&source->message, "");
    buffer_append(&source->message, bytes,
                  length < STREAM_MESSAGE_MAX_BYTES + 1 ? length : STREAM_MESSAGE_MAX_BYTES + 1);
    enum stream_message_fault fault =
        stream_message_read(source->message.bytes, source->message.length, &source->keys, source->channel,
                            source->listener.on_entry, source->listener.arg);
    if (fault != STREAM_MESSAGE_GOOD) {
        reject(source, fault);
        return;
    }
    bool delivers_again = source->misses > 0;
    source->misses = 0;
    if (delivers_again) {
        report_change(source);
    }
}

static void on_redis_up(void *arg) {
    struct source_redis *source = arg;
    source->misses = 0;
    metric_set(METRIC_REDIS_CONNECTED, nullptr, nullptr, 1);
    report_change(source);
}

static void on_redis_down(void *arg, const struct error *error) {
    struct source_redis *source = arg;
    metric_set(METRIC_REDIS_CONNECTED, nullptr, nullptr, 0);
    report_change(source);
}

static void feed_overlooked(void *arg, size_t count) {
    struct source_redis *source = arg;
    metric_add(METRIC_STREAM_GAP_FILLS, nullptr, nullptr, (double)count);
    if (!source->conn || !redis_conn_is_up(source->conn)) {
        return;
    }
    uint64_t now = clock_ms();
    if (source->misses++ == 0) {
        report_change(source);
    }
    if (source->misses < MISSES_MOST || (source->reopened_ms != 0 && now - source->reopened_ms < REOPEN_MS)) {
        return;
    }
    source->reopened_ms = now;
    log_warn("redis_silent");
    redis_conn_reset(source->conn, "delivers nothing");
}

// ---- the log behind it ----

// The channel changes when the database's server restarts or fails over.
static void subscribe(struct source_redis *source, const char *channel) {
    if (strcmp(channel, source->channel) == 0) {
        return;
    }
    snprintf(source->channel, sizeof source->channel, "%s", channel);
    if (source->conn) {
        redis_conn_close(source->conn, nullptr, nullptr);
        source->conn = nullptr;
        on_redis_down(source, nullptr);
    }
    source->conn = redis_conn_new(source->loop, &(struct redis_conn_options){
                                                    .url = source->url,
                                                    .ca_file = source->ca_file,
                                                    .channel = source->channel,
                                                    .arg = source,
                                                    .on_up = on_redis_up,
                                                    .on_down = on_redis_down,
                                                    .on_message = on_message,
                                                });
}

static void on_keys(void *arg, const char *channel, const struct stream_keys *keys, const struct error *error) {
    struct source_redis *source = arg;
    source->asking_keys = false;
    if (!error) {
        source->keys = *keys;
        subscribe(source, channel);
    } else if (error->code != ERROR_CANCELLED && source->conn) {
        log_warn("stream_keys_unknown", LOG_TEXT("error", error->text)); // the known keys stay valid
    } else if (error->code != ERROR_CANCELLED) {
        log_warn("installation_unknown", LOG_TEXT("error", error->text));
    }
}

static void ask_keys(struct source_redis *source) {
    if (!source->asking_keys && source->log.read_keys) {
        source->asking_keys = true;
        source->log.read_keys(source->log.arg, on_keys, source);
    }
}

static void on_keys_due(uv_timer_t *timer) {
    struct source_redis *source = timer->data;
    if (source->log.is_up(source->log.feed)) {
        ask_keys(source);
    }
}

static void on_log_up(void *arg) {
    struct source_redis *source = arg;
    uv_timer_start(&source->keys_timer, on_keys_due, KEYS_MS, KEYS_MS);
    ask_keys(source);
    source->listener.on_up(source->listener.arg);
}

static void on_log_down(void *arg, const struct error *error, bool first) {
    struct source_redis *source = arg;
    source->listener.on_down(source->listener.arg, error, first);
}

static void on_log_change(void *arg) {
    struct source_redis *source = arg;
    source->listener.on_change(source->listener.arg);
}

static void on_log_news(void *arg, int64_t newest) {
    struct source_redis *source = arg;
    source->listener.on_news(source->listener.arg, newest);
}

static void on_log_lag(void *arg, double seconds) {
    struct source_redis *source = arg;
    source->listener.on_lag(source->listener.arg, seconds);
}

static void feed_start(void *arg, const struct stream_listener *listener) {
    struct source_redis *source = arg;
    source->listener = *listener;
    source->log.start(source->log.feed, &(struct stream_listener){
                                            .arg = source,
                                            .on_up = on_log_up,
                                            .on_down = on_log_down,
                                            .on_change = on_log_change,
                                            .on_news = on_log_news,
                                            .on_lag = on_log_lag,
                                        });
}

// ---- the feed ----

static unsigned feed_check_ms(void *arg) {
    const struct source_redis *source = arg;
    bool delivers = source->conn && redis_conn_is_up(source->conn) && source->misses == 0;
    return delivers ? STREAM_CHECK_MS : STREAM_POLL_MS;
}

static void source_free(void *arg) {
    struct source_redis *source = arg;
    stream_keys_clear(&source->keys);
    buffer_free(&source->message);
    free(source);
}

static void feed_close(void *arg) {
    struct source_redis *source = arg;
    struct closing *closing = closing_begin(source_free, source, nullptr, nullptr);
    source->log.close(source->log.feed);
    redis_conn_close(source->conn, closing_done, closing_add(closing));
    closing_handle(closing, &source->keys_timer);
    closing_done(closing);
}

struct stream_source source_redis_new(uv_loop_t *loop, const char *url, const char *ca_file, struct stream_source log) {
    struct source_redis *source = memory_alloc(sizeof *source);
    *source = (struct source_redis){.log = log, .loop = loop, .url = url, .ca_file = ca_file};
    uv_timer_init(loop, &source->keys_timer);
    source->keys_timer.data = source;
    struct stream_source port = log; // reads are the log's
    port.feed = source;
    port.start = feed_start;
    port.overlooked = feed_overlooked;
    port.is_up = nullptr;
    port.check_ms = feed_check_ms;
    port.close = feed_close;
    return port;
}
