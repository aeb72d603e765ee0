// sink_broker: sends deliveries to any kind of broker (common/broker/broker.h). The deliveries of a subscription
// that arrive in one turn of the loop, or while its previous batch runs, become one batch. Each batch runs on a thread,
// so a slow broker delays neither the loop nor another broker. Silent destinations have a line of their own
// (destinations.h), except with a fence, which admits one writer.
//
// The lane sends one job of a subject at a time, so the order within a batch does not matter.
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include "common/broker/broker.h"
#include "common/rules/jobs.h"
#include "dispatcher/broker/destinations.h"
#include "dispatcher/broker/errand.h"
#include "dispatcher/sink/sinks.h"
#include <stdlib.h>
#include <utlist.h>

constexpr int WATCH_MS = 500;
constexpr int GRACE_MS = 1000; // after its deadline, a batch's thread is given up
constexpr int IDLE_MS = 600000;
constexpr int CLOSE_MS = 2000;

struct send {
    struct broker_message message;
    enum route route;
    sink_done *done;
    void *done_arg;
};

// Its thread owns `broker` and the messages while it runs.
struct batch {
    struct line *line;
    struct broker broker;
    struct buffer sends;
    uint64_t began_ms; // of its first send
    uint64_t took_ms;  // on its thread
};

enum : int { LINE_MAIN, LINE_ASIDE, LINES };

// A connection, on which one batch runs at a time.
struct line {
    struct outlet *outlet;
    struct broker broker; // its client is with the running batch, if there is one
    struct batch *gathering, *running;
    uint64_t used_ms;
};

// One version of a subscription.
struct outlet {
    struct outlet *prev, *next;
    struct brokers *brokers; // NULL after the sink is closed
    int references;          // the lane's, and one for each batch
    struct broker_target target;
    struct line lines[LINES];
    struct destinations destinations;
};

struct brokers {
    struct broker_rules rules;
    struct seal_keys keys;
    const struct database_clock *clock;
    struct errands *errands;
    struct outlet *outlets;
    uv_idle_t soon;   // starts the gathered batches
    uv_timer_t watch; // runs while a line has a client or a batch
};

static size_t count_of(const struct batch *batch) {
    return batch->sends.length / sizeof(struct send);
}

static struct send *sends_of(const struct batch *batch) {
    return (void *)batch->sends.bytes;
}

static void outlet_release(struct outlet *outlet) {
    if (--outlet->references > 0) {
        return;
    }
    if (outlet->brokers) {
        DL_DELETE(outlet->brokers->outlets, outlet);
    }
    destinations_close(&outlet->destinations);
    broker_target_close(&outlet->target);
    free(outlet);
}

// ---- batches

static struct batch *batch_new(struct line *line) {
    struct batch *batch = memory_alloc(sizeof *batch);
    *batch = (struct batch){.line = line, .began_ms = clock_ms()};
    line->outlet->references++;
    return batch;
}

static void batch_free(void *arg) {
    struct batch *batch = arg;
    for (size_t i = 0; i < count_of(batch); i++) {
        broker_message_close(&sends_of(batch)[i].message);
    }
    buffer_free(&batch->sends);
    outlet_release(batch->line->outlet);
    free(batch);
}

// With a fault, the messages are not read, because their thread may still run.
static void batch_answer(const struct batch *batch, const struct broker_fault *fault) {
    static const enum verdict verdicts[] = {[BROKER_OPEN] = VERDICT_RETRY,
                                            [BROKER_STORED] = VERDICT_DELIVERED,
                                            [BROKER_FAILED] = VERDICT_RETRY,
                                            [BROKER_REFUSED] = VERDICT_REJECTED,
                                            [BROKER_DROPPED] = VERDICT_DELIVERED};
    struct destinations *destinations = &batch->line->outlet->destinations;
    uint64_t now_ms = clock_ms();
    destinations_review(destinations, now_ms);
    struct attempt_outcome outcome = {.total_ms = (double)(now_ms - batch->began_ms)};
    outcome.dns_ms = outcome.connect_ms = outcome.tls_ms = outcome.first_byte_ms = -1;
    for (const struct send *send = sends_of(batch); send && send < sends_of(batch) + count_of(batch); send++) {
        enum broker_result result = fault ? BROKER_FAILED : send->message.result;
        const struct broker_fault *why = fault ? fault : send->message.fault;
        outcome.verdict = verdicts[result];
        outcome.unsent = result == BROKER_OPEN;
        outcome.class = why ? why->class : CLASS_DELIVERED;
        outcome.code = why ? why->code : result == BROKER_DROPPED ? CODE_UNROUTED : nullptr;
        if (result == BROKER_STORED && send->message.replicas_unknown) {
            outcome.code = CODE_REPLICAS_UNKNOWN;
        }
        outcome.error = why ? why->text : nullptr;
        outcome.of_destination = why && why->of_destination;
        outcome.within_ms = why ? why->ends_in_ms : 0;
        outcome.after_ms =
            fault ? 0 : destinations_learn(destinations, &send->message, send->route, batch->took_ms, now_ms);
        send->done(send->done_arg, &outcome);
    }
}

static void batch_disconnect(void *arg) {
    struct batch *batch = arg;
    broker_disconnect(&batch->broker);
}

// Frees the batch after its client is closed, which can block too.
static void batch_retire(struct batch *batch, struct errands *errands) {
    if (!batch->broker.client || !errand_start(errands, batch_disconnect, batch_free, batch)) {
        batch_disconnect(batch);
        batch_free(batch);
    }
}

static void batch_take_client(struct batch *batch) {
    batch->broker = batch->line->broker;
    batch->line->broker.client = nullptr;
}

static void batch_publish(void *arg) {
    struct batch *batch = arg;
    size_t count = count_of(batch);
    struct broker_message **messages = (struct broker_message **)memory_resize(nullptr, count, sizeof *messages);
    for (size_t i = 0; i < count; i++) {
        messages[i] = &sends_of(batch)[i].message;
    }
    uint64_t started_ms = clock_ms();
    broker_publish(&batch->broker, messages, count, batch->began_ms + BROKER_DEADLINE_MS);
    batch->took_ms = clock_ms() - started_ms;
    free((void *)messages);
}

static void on_soon(uv_idle_t *soon);

static void batch_published(void *arg) {
    struct batch *batch = arg;
    struct line *line = batch->line;
    struct brokers *brokers = line->outlet->brokers;
    if (line->running == batch) { // else it was given up
        line->running = nullptr;
        line->used_ms = clock_ms();
        line->broker = batch->broker;
        batch->broker.client = nullptr;
        uv_idle_start(&brokers->soon, on_soon);
        batch_answer(batch, nullptr);
    }
    batch_retire(batch, brokers->errands);
}

// ---- lines

static void line_disconnect(struct line *line) {
    struct batch *last = batch_new(line);
    batch_take_client(last);
    batch_retire(last, line->outlet->brokers->errands);
}

static void line_give_up(struct line *line, enum attempt_class class, const char *why) {
    struct batch *batch = line->running;
    struct broker_fault fault;
    broker_fault_set(&fault, class, "%s", why);
    line->running = nullptr;
    batch_answer(batch, &fault);
}

// Starts the gathered batch, unless one runs.
static void line_start(struct line *line) {
    if (!line->gathering || line->running) {
        return;
    }
    struct errands *errands = line->outlet->brokers->errands;
    struct batch *batch = line->running = line->gathering;
    line->gathering = nullptr;
    batch_take_client(batch);
    if (!errand_start(errands, batch_publish, batch_published, batch)) {
        line_give_up(line, CLASS_CONNECT, "this dispatcher cannot start another thread");
        batch_retire(batch, errands);
    }
}

// Gives up a batch that is overdue, and a connection that is idle.
static void line_watch(struct line *line) {
    if (line->running && clock_ms() > line->running->began_ms + BROKER_DEADLINE_MS + GRACE_MS) {
        uv_idle_start(&line->outlet->brokers->soon, on_soon);
        line_give_up(line, CLASS_TIMEOUT, "the broker or its name server did not answer in time");
    } else if (line->broker.client && clock_ms() > line->used_ms + IDLE_MS) {
        line_disconnect(line);
    }
}

// Answers all its sends as lost, and disconnects.
static void line_stop(struct line *line) {
    static const struct broker_fault stopped = {.class = CLASS_LOST, .text = "the dispatcher stops"};
    if (line->running) {
        line_give_up(line, stopped.class, stopped.text);
    }
    if (line->gathering) {
        batch_answer(line->gathering, &stopped);
        batch_free(line->gathering);
        line->gathering = nullptr;
    }
    line_disconnect(line);
}

// Runs a step for each line. Returns true if one has a client or a batch afterwards.
static bool each_line(struct brokers *brokers, void (*step)(struct line *line)) {
    struct outlet *outlet, *next;
    bool busy = false;
    DL_FOREACH_SAFE(brokers->outlets, outlet, next) {
        outlet->references++; // an answer may make the lane forget it
        for (struct line *line = outlet->lines; line < outlet->lines + LINES; line++) {
            step(line);
            busy = busy || line->running || line->broker.client;
        }
        outlet_release(outlet);
    }
    return busy;
}

static void on_watch(uv_timer_t *watch) {
    if (!each_line(watch->data, line_watch)) {
        uv_timer_stop(watch);
    }
}

static void on_soon(uv_idle_t *soon) {
    struct brokers *brokers = soon->data;
    uv_idle_stop(soon);
    if (!uv_is_active((uv_handle_t *)&brokers->watch)) {
        uv_timer_start(&brokers->watch, on_watch, WATCH_MS, WATCH_MS);
    }
    each_line(brokers, line_start);
}

// ---- the port

[[nodiscard]] static bool brokers_prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    struct brokers *brokers = arg;
    struct outlet *outlet = memory_alloc(sizeof *outlet);
    *outlet = (struct outlet){.brokers = brokers, .references = 1};
    for (int i = 0; i < LINES; i++) {
        outlet->lines[i] = (struct line){.outlet = outlet, .broker.target = &outlet->target};
    }
    DL_APPEND(brokers->outlets, outlet);
    struct broker_stored stored = {.settings = subscription->settings,
                                   .secret = subscription->secret_count > 0 ? subscription->secrets[0] : nullptr,
                                   .seal_id = subscription->seal_id,
                                   .source = subscription->source,
                                   .of_operator = subscription->of_operator,
                                   .types = subscription->types};
    if (!broker_target_init(&outlet->target, &stored, &brokers->keys, &brokers->rules, ret_error) ||
        !broker_is_built(outlet->target.url.kind, ret_error)) {
        outlet_release(outlet);
        return false;
    }
    outlet->destinations.shares_line = outlet->target.values.fence;
    subscription->sink_state = outlet;
    return true;
}

static void brokers_forget(void *arg, struct subscription *subscription) {
    struct outlet *outlet = subscription->sink_state;
    for (int i = 0; i < LINES && outlet->brokers; i++) {
        line_disconnect(&outlet->lines[i]);
    }
    outlet_release(outlet);
    subscription->sink_state = nullptr;
}

static void brokers_send(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg) {
    struct brokers *brokers = arg;
    struct outlet *outlet = delivery->subscription->sink_state;
    struct send send = {.done = done, .done_arg = done_arg};
    struct webhook_event event = delivery_as_event(delivery);
    broker_message_init(&send.message, &outlet->target, &event, delivery->event_seq);
    send.message.is_requested = delivery->is_requested;
    send.message.made_s = database_clock_now_s(brokers->clock);
    send.route = destinations_route(&outlet->destinations, &send.message, clock_ms());
    bool aside = (send.route == ROUTE_ASIDE || send.route == ROUTE_PROBE) && !outlet->destinations.shares_line;
    struct line *line = &outlet->lines[aside ? LINE_ASIDE : LINE_MAIN];
    line->gathering = line->gathering ? line->gathering : batch_new(line);
    buffer_append(&line->gathering->sends, &send, sizeof send);
    uv_idle_start(&brokers->soon, on_soon);
}

static void brokers_free(void *arg) {
    struct brokers *brokers = arg;
    for (struct outlet *outlet = brokers->outlets; outlet; outlet = outlet->next) {
        outlet->brokers = nullptr; // the lane forgets them later
    }
    seal_keys_close(&brokers->keys);
    free(brokers);
}

static void brokers_close(void *arg, void (*on_closed)(void *closed_arg), void *closed_arg) {
    struct brokers *brokers = arg;
    each_line(brokers, line_stop);
    struct closing *closing = closing_begin(brokers_free, brokers, on_closed, closed_arg);
    closing_handle(closing, &brokers->soon);
    closing_handle(closing, &brokers->watch);
    errands_close(brokers->errands, CLOSE_MS, closing_done, closing);
}

bool sink_broker_init(struct sink *ret_sink, uv_loop_t *loop, const struct sink_options *options,
                      struct error *ret_error) {
    struct brokers *brokers = memory_alloc(sizeof *brokers);
    if (!seal_keys_init(&brokers->keys, options->secret_key, ret_error)) {
        free(brokers);
        return false;
    }
    brokers->rules = (struct broker_rules){options->egress, options->ca_file, options->ca_only};
    brokers->clock = options->clock;
    brokers->errands = errands_new(loop);
    uv_idle_init(loop, &brokers->soon);
    uv_timer_init(loop, &brokers->watch);
    brokers->soon.data = brokers->watch.data = brokers;
    *ret_sink = (struct sink){
        .deadline_ms = BROKER_DEADLINE_MS + GRACE_MS + 2 * WATCH_MS,
        .batch = JOB_BROKER_BATCH,
        .arg = brokers,
        .prepare = brokers_prepare,
        .forget = brokers_forget,
        .send = brokers_send,
        .close = brokers_close,
    };
    return true;
}
