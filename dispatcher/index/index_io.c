#include "dispatcher/index/index_io.h"
#include "common/base/clock.h"
#include <utlist.h>

constexpr int CONNECT_MS = 5000;
constexpr int HEARTBEAT_MS = 1000;
constexpr int STALL_MS = 5000;   // without a heartbeat
constexpr int SILENCE_MS = 7000; // without an answer from the database, which ends idle sessions after 10 s
// An engine with versions remembers a deletion for 60 s (index.gc_deletes). A request can take INDEX_DEADLINE_MS.
constexpr int READING_MS = 30000;

static void on_wait_timer(uv_timer_t *timer) {
    index_io_fire_waits(timer->data);
}

void index_io_fire_waits(struct index_io *io) {
    uint64_t now = clock_ms();
    struct index_wait *wait, *next, *due = nullptr;
    DL_FOREACH_SAFE(io->waits, wait, next) {
        if (wait->due_ms <= now || io->state == INDEX_CLOSING) {
            DL_DELETE(io->waits, wait);
            DL_APPEND(due, wait);
        }
    }
    DL_FOREACH_SAFE(due, wait, next) {
        wait->fire(wait->arg);
    }
    uint64_t soonest = UINT64_MAX;
    DL_FOREACH(io->waits, wait) {
        soonest = wait->due_ms < soonest ? wait->due_ms : soonest;
    }
    now = clock_ms();
    if (io->waits) {
        uv_timer_start(&io->wait_timer, on_wait_timer, soonest > now ? soonest - now : 0, 0);
    }
}

void index_io_wait(struct index_io *io, struct index_wait *wait, uint64_t delay_ms, void (*fire)(void *arg),
                   void *arg) {
    *wait = (struct index_wait){.due_ms = clock_ms() + delay_ms, .fire = fire, .arg = arg};
    DL_APPEND(io->waits, wait);
    if (!uv_is_active((uv_handle_t *)&io->wait_timer) || uv_timer_get_due_in(&io->wait_timer) > delay_ms) {
        uv_update_time(io->wait_timer.loop);
        uv_timer_start(&io->wait_timer, on_wait_timer, delay_ms, 0);
    }
}

// True if, since the epoch was noted, this process has not stalled and the database has kept answering. Then no other
// process can have taken over the subscription and written newer documents.
static bool epoch_holds(const struct index_io *io, int64_t ownership_epoch) {
    uint64_t now = clock_ms();
    return ownership_epoch == io->ownership_epoch && now <= io->heartbeat_ms + STALL_MS &&
           now <= db_conn_answered_ms(io->conn) + SILENCE_MS;
}

struct index_reading index_io_begin_reading(const struct index_io *io) {
    return (struct index_reading){.began_ms = clock_ms(), .ownership_epoch = io->ownership_epoch};
}

bool index_io_reading_holds(const struct index_io *io, const struct index_engine *engine,
                            struct index_reading reading) {
    return engine->serial ? epoch_holds(io, reading.ownership_epoch) : clock_ms() <= reading.began_ms + READING_MS;
}

static void on_heartbeat(uv_timer_t *timer) {
    struct index_io *io = timer->data;
    if (!epoch_holds(io, io->ownership_epoch)) {
        io->ownership_epoch++;
    }
    io->heartbeat_ms = clock_ms();
}

void index_io_start(struct index_io *io, uv_loop_t *loop) {
    uv_timer_init(loop, &io->wait_timer);
    uv_timer_init(loop, &io->heartbeat);
    io->wait_timer.data = io->heartbeat.data = io;
    io->heartbeat_ms = clock_ms();
    uv_timer_start(&io->heartbeat, on_heartbeat, HEARTBEAT_MS, HEARTBEAT_MS);
}

bool index_io_send(struct index_io *io, const struct index_target *target, struct index_request *request,
                   http_done *done, void *arg) {
    bool open = io->state != INDEX_CLOSING;
    struct buffer url = {0};
    buffer_format(&url, "%s%s", target->url, request->path.bytes);
    const char *headers[] = {target->authorization, request->content_type, nullptr};
    if (open) {
        http_client_send(io->http,
                         &(struct http_call){.url = url.bytes,
                                             .headers = target->authorization ? headers : headers + 1,
                                             .body = buffer_cstr(&request->body),
                                             .body_length = request->body.length,
                                             .deadline_ms = INDEX_DEADLINE_MS,
                                             .connect_ms = CONNECT_MS,
                                             .allow_http = target->allow_http,
                                             .get = request->get,
                                             .put = request->put,
                                             .answer_max_bytes = INDEX_ANSWER_BYTES},
                         done, arg);
    }
    buffer_free(&url);
    buffer_free(&request->path);
    buffer_free(&request->body);
    return open;
}
