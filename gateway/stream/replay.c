// A request's state is the list that it is in:
//
//   QUEUED --a read is free--> READING --answer--> done
//     ^                          | the log is down, lags, or has another history
//     +--------RETRY_MS------ DELAYED
//
// A request beyond the head begins as DELAYED. After LAG_MS a request goes to the primary. After PATIENCE_MS it ends
// with an error.
#include "gateway/stream/replay.h"
#include "common/base/memory.h"
#include "gateway/metrics.h"
#include "gateway/stream/frame.h"
#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

constexpr int IN_FLIGHT_MOST = 8;
constexpr int RETRY_MS = 100;
constexpr int LAG_MS = 5000;
constexpr int PATIENCE_MS = 10000;
enum request_state { QUEUED, READING, DELAYED, STATE_COUNT };

struct replay_request {
    struct replay *replay;
    struct replay_request *prev, *next;
    enum request_state state;
    struct stream_read read;
    uint64_t started_ms;
    replay_done *done; // NULL: cancelled while READING
    void *arg;
};

struct replay {
    struct stream_source source;
    size_t max_replay;
    size_t in_flight;
    struct replay_request *requests[STATE_COUNT];
    uint64_t retry_due_ms;
    bool log_down; // the queue waits until retry_due_ms
};

static void send_queued(struct replay *replay);

static uint64_t now_ms(const struct replay *replay) {
    return replay->source.now_ms(replay->source.arg);
}

static uint64_t waited_ms(const struct replay_request *request) {
    return now_ms(request->replay) - request->started_ms;
}

static void move_to(struct replay_request *request, enum request_state state) {
    DL_DELETE(request->replay->requests[request->state], request);
    request->state = state;
    DL_APPEND(request->replay->requests[state], request);
}

static void finish(struct replay_request *request, const struct replay_answer *answer, const struct error *error) {
    DL_DELETE(request->replay->requests[request->state], request);
    if (request->done) {
        metric_observe(METRIC_REPLAY_SECONDS, nullptr, (double)waited_ms(request) / 1000);
        request->done(request->arg, answer, error);
    }
    free(request);
}

static void apply_deadlines(struct replay_request *request, const struct error *error) {
    request->read.primary |= waited_ms(request) > LAG_MS;
    if (waited_ms(request) > PATIENCE_MS) {
        finish(request, nullptr, error);
    }
}

static void retry_later(struct replay_request *request, const struct error *error) {
    struct replay *replay = request->replay;
    // The tick is needed even if this request ends now, because it restarts the queue.
    if (replay->retry_due_ms == UINT64_MAX) {
        replay->retry_due_ms = now_ms(replay) + RETRY_MS;
    }
    move_to(request, DELAYED);
    apply_deadlines(request, error);
}

static void decide(struct replay_request *request, const struct stream_page *page) {
    static const struct error lagging = {.code = ERROR_TIMEOUT, .text = "the database lacks the end of the stream"};
    struct stream_read *read = &request->read;
    struct replay_answer answer = {.log_oldest = page->oldest};
    struct resume_facts facts = {
        .primary = page->primary,
        .holds_head = page->holds_head,
        .holds = page->holds,
        .oldest = page->oldest,
        .newest = page->newest,
        .missed = page->count, // before the filter: a full page may be incomplete
        .over_budget = page->over_budget,
    };
    answer.decision = resume_decide(read->after, read->head, request->replay->max_replay, &facts);
    if (answer.decision.kind == RESUME_LAGGING) {
        // If a standby has reached our head and still cannot decide, waiting for it does not help.
        read->primary |= !page->primary && page->newest >= read->head;
        retry_later(request, &lagging);
        return;
    }
    for (size_t i = 0; i < page->count; i++) {
        // Isolation (G7) does not depend on the source's filter.
        struct frame *frame = frame_new(&page->entries[i]);
        if (event_filter_holds(read->filter, &frame->address) && scope_rights_see(read->rights, &frame->address)) {
            buffer_append(&answer.frames, frame->bytes, frame->length);
            answer.newest_found = frame->position;
        }
        frame_free(frame);
    }
    finish(request, &answer, nullptr);
    buffer_free(&answer.frames);
}

static void on_read(void *arg, const struct stream_page *page, const struct error *error) {
    struct replay_request *request = arg;
    struct replay *replay = request->replay;
    replay->in_flight--;
    if (!request->done || (error && error->code != ERROR_CONNECT)) {
        finish(request, nullptr, error);
    } else if (error) {
        replay->log_down = true;
        retry_later(request, error);
    } else {
        replay->log_down = false;
        decide(request, page);
    }
    send_queued(replay);
}

static void send_queued(struct replay *replay) {
    while (replay->requests[QUEUED] && replay->in_flight < IN_FLIGHT_MOST && !replay->log_down) {
        struct replay_request *request = replay->requests[QUEUED];
        move_to(request, READING);
        replay->in_flight++;
        replay->source.read(replay->source.arg, &request->read, on_read, request);
    }
}

uint64_t replay_due_ms(const struct replay *replay) {
    return replay->retry_due_ms;
}

void replay_tick(struct replay *replay) {
    static const struct error down = {.code = ERROR_CONNECT, .text = "the log is not reachable"};
    struct replay_request *request, *following;
    if (now_ms(replay) < replay->retry_due_ms) {
        return;
    }
    replay->retry_due_ms = UINT64_MAX;
    while (replay->requests[DELAYED]) {
        move_to(replay->requests[DELAYED], QUEUED);
    }
    if (replay->log_down) {
        DL_FOREACH_SAFE(replay->requests[QUEUED], request, following) {
            apply_deadlines(request, &down);
        }
    }
    replay->log_down = false;
    send_queued(replay);
}

struct replay *replay_new(const struct stream_source *source, size_t max_replay) {
    struct replay *replay = memory_alloc(sizeof *replay);
    *replay = (struct replay){.source = *source, .max_replay = max_replay, .retry_due_ms = UINT64_MAX};
    return replay;
}

void replay_free(struct replay *replay) {
    assert(!replay || (!replay->requests[QUEUED] && !replay->requests[DELAYED]));
    free(replay);
}

struct replay_request *replay_start(struct replay *replay, int64_t after, int64_t head,
                                    const struct event_filter *filter, const struct scope_rights *rights,
                                    replay_done *done, void *arg) {
    struct replay_request *request = memory_alloc(sizeof *request);
    *request = (struct replay_request){
        .replay = replay,
        .read = {READ_MISSED, replay->max_replay + 1, .after = after, .head = head, .filter = filter, .rights = rights},
        .started_ms = now_ms(replay),
        .done = done,
        .arg = arg,
    };
    DL_APPEND(replay->requests[QUEUED], request);
    if (after > head) {
        retry_later(request, nullptr); // gives the ring time to get there, since the caller asks again until it has
    }
    send_queued(replay);
    return request;
}

void replay_cancel(struct replay_request *request) {
    if (request) {
        request->done = nullptr;
        if (request->state != READING) {
            finish(request, nullptr, nullptr);
        }
    }
}
