// rowbell-dispatcher: delivers jobs: webhooks, search documents, messages to brokers, and row changes into the stream.
#include "common/base/clock.h"
#include "common/base/closing.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/daemon/admin_endpoint.h"
#include "common/daemon/process_check.h"
#include "common/daemon/supervisor.h"
#include "common/net/egress.h"
#include "common/redis/redis_conn.h"
#include "dispatcher/config.h"
#include "dispatcher/housekeeper.h"
#include "dispatcher/lane_runner.h"
#include "dispatcher/lane_texts.h"
#include "dispatcher/lanes.h"
#include "dispatcher/metrics.h"
#include "dispatcher/sink/sink_discard.h"
#include "dispatcher/sink/sinks.h"
#include "dispatcher/store/clock_watch.h"
#include "dispatcher/stream/stream_append.h"
#include <string.h>

static const struct config_option options[] = {
#define OPTION(kind, field, flag, fallback, argument, help)                                                            \
    {CONFIG_##kind, offsetof(struct dispatcher_config, field), flag, fallback, argument, help},
#include "dispatcher/config.def"
#undef OPTION
};

static const struct config_program program = {
    .name = "rowbell-dispatcher",
    .summary = "Delivers jobs: webhooks, search indexes, brokers, the stream of row changes. Run any number.",
    .options = options,
    .option_count = sizeof options / sizeof *options,
};

static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
};

static sink_init *const sink_inits[LEASED_LANES] = {
#define SINK(id, name, ...) [LANE_##id] = sink_##name##_init,
#include "common/rules/kinds.def"
};

enum { READY_CHECK_MS = 1000, LOOK_AGAIN_MS = 30000 };

// The database session of one lane.
struct session {
    struct dispatcher *dispatcher;
    enum lane_kind lane;
    enum { SESSION_UNUSED, SESSION_DOWN, SESSION_UP } state;
    bool drained; // with --once
    bool dormant; // it is wanted, but its kind has had no subscription yet
    bool woken;   // it was dormant, so its first failure must not end the other lanes
};

struct dispatcher {
    struct process process;
    struct dispatcher_config config;
    struct lanes lanes;
    struct egress_policy egress;
    struct http_proxy proxy;
    struct clock_watch clock;
    struct session sessions[LANE_COUNT];
    struct sink sinks[LEASED_LANES];
    struct lane_runner runners[LEASED_LANES];
    struct stream_append *stream;    // NULL without the sse lane
    struct housekeeper *housekeeper; // NULL with --once
    bool started;
    enum lane_kind listener; // its session hears of the jobs of lanes without a direct session
    uint64_t looked_ms;      // when it last looked for the subscriptions of dormant lanes
    uv_timer_t ready_timer;
};

// ---- readiness

static bool is_connected(const struct dispatcher *dispatcher) {
    for (int i = 0; i < LANE_COUNT; i++) {
        if (dispatcher->sessions[i].state == SESSION_DOWN) {
            return false;
        }
    }
    return true;
}

static void update_readiness(struct dispatcher *dispatcher) {
    const char *reason = is_connected(dispatcher) ? NULL : "database: not connected";
    for (int i = 0; i < LEASED_LANES && !reason; i++) {
        reason = dispatcher->runners[i].lane ? lane_unready(dispatcher->runners[i].lane, clock_ms()) : NULL;
    }
    if (!reason && dispatcher->stream) {
        reason = stream_append_unready(dispatcher->stream);
    }
    if (dispatcher->process.admin) {
        admin_endpoint_set_ready(dispatcher->process.admin, reason);
    }
}

// A hint wakes a dormant lane sooner. This covers the start, and hints that were missed.
static void look_for_dormant(struct dispatcher *dispatcher) {
    if (dispatcher->sessions[dispatcher->listener].state != SESSION_UP) {
        return;
    }
    dispatcher->looked_ms = clock_ms();
    for (enum lane_kind lane = 0; lane < LEASED_LANES; lane++) {
        if (dispatcher->sessions[lane].dormant) {
            job_store_pg_look_for(dispatcher->runners[dispatcher->listener].store, lane_name(lane));
        }
    }
}

static void on_ready_timer(uv_timer_t *timer) {
    struct dispatcher *dispatcher = timer->data;
    update_readiness(dispatcher);
    if (clock_ms() > dispatcher->looked_ms + LOOK_AGAIN_MS) {
        look_for_dormant(dispatcher);
    }
}

static void on_scrape(void *arg) {
    struct dispatcher *dispatcher = arg;
    update_readiness(dispatcher);
    metric_set(METRIC_DATABASE_CONNECTED, NULL, NULL, is_connected(dispatcher));
    metric_set(METRIC_CLOCK_OFFSET_SECONDS, NULL, NULL, clock_watch_offset_s(&dispatcher->clock));
    for (int i = 0; i < LEASED_LANES; i++) {
        if (dispatcher->runners[i].lane) {
            metric_set(METRIC_JOBS, dispatcher->runners[i].name, "running",
                       lane_in_flight(dispatcher->runners[i].lane));
        }
    }
}

// ---- what the lanes report

static void log_started(const struct dispatcher *dispatcher) {
    struct log_field fields[LANE_COUNT + 3] = {LOG_TEXT("admin", admin_endpoint_address(dispatcher->process.admin))};
    for (enum lane_kind lane = 0; lane < LANE_COUNT; lane++) {
        fields[1 + lane] = LOG_BOOL(lane_name(lane), dispatcher->lanes.wanted[lane]);
    }
    fields[1 + LANE_COUNT] = LOG_INT("lease_ms", dispatcher->config.lease_ms);
    log_write(LOG_INFO, "dispatcher_started", fields);
}

static void on_up(void *arg) {
    struct session *session = arg;
    struct dispatcher *dispatcher = session->dispatcher;
    session->state = SESSION_UP;
    if (session->lane == dispatcher->listener) {
        look_for_dormant(dispatcher);
    }
    if (dispatcher->process.stopping || !is_connected(dispatcher)) {
        return;
    }
    if (dispatcher->started) {
        log_info("database_connected");
        return;
    }
    dispatcher->started = true;
    supervisor_notify("READY=1");
    log_started(dispatcher);
}

static void on_down(void *arg, const struct error *error, bool first) {
    struct session *session = arg;
    struct dispatcher *dispatcher = session->dispatcher;
    session->state = SESSION_DOWN;
    if (dispatcher->process.stopping) {
        return;
    }
    update_readiness(dispatcher);
    // With --once, only a lost connection is worth waiting for. Other errors need an operator.
    bool lost = error->code == ERROR_CONNECT || error->code == ERROR_TIMEOUT;
    if ((first && !session->woken) || (dispatcher->config.once && !lost)) {
        process_fail(&dispatcher->process, error);
    } else {
        log_warn("database_lost", LOG_TEXT("session", lane_name(session->lane)), LOG_TEXT("error", error->text));
    }
}

static void start_runner(struct dispatcher *dispatcher, enum lane_kind lane);

static void on_other_jobs(void *arg, const char *name, int64_t lowest) {
    struct dispatcher *dispatcher = ((const struct session *)arg)->dispatcher;
    if (dispatcher->stream && strcmp(name, lane_name(LANE_SSE)) == 0) {
        stream_append_wake(dispatcher->stream, lowest);
    }
    for (enum lane_kind lane = 0; lane < LEASED_LANES && !dispatcher->process.stopping; lane++) {
        if (dispatcher->sessions[lane].dormant && strcmp(name, lane_name(lane)) == 0) {
            start_runner(dispatcher, lane);
            dispatcher->sessions[lane].woken = true;
        }
    }
}

static void on_stream_duty(void *arg, bool in_reserve) {
    const struct session *session = arg;
    if (session->dispatcher->stream) {
        stream_append_set_reserve(session->dispatcher->stream, in_reserve);
    }
}

static void on_drained(void *arg) {
    struct session *session = arg;
    struct dispatcher *dispatcher = session->dispatcher;
    session->drained = true;
    for (int i = 0; i < LANE_COUNT; i++) {
        if (dispatcher->lanes.wanted[i] && !dispatcher->sessions[i].drained) {
            return;
        }
    }
    process_stop(&dispatcher->process);
}

// ---- the end: all lanes stop, then everything is closed

static void on_stopped(void *arg) {
    struct dispatcher *dispatcher = arg;
    uv_close((uv_handle_t *)&dispatcher->ready_timer, NULL);
    stream_append_close(dispatcher->stream, NULL, NULL);
    dispatcher->stream = NULL;
    housekeeper_close(dispatcher->housekeeper, NULL, NULL);
    for (int i = 0; i < LEASED_LANES; i++) {
        if (dispatcher->sessions[i].state != SESSION_UNUSED) {
            lane_runner_close(&dispatcher->runners[i]);
        } else if (dispatcher->sessions[i].dormant) {
            dispatcher->sinks[i].close(dispatcher->sinks[i].arg, NULL, NULL);
        }
    }
}

static void on_stop(void *arg) {
    struct dispatcher *dispatcher = arg;
    struct closing *stopping = closing_begin(NULL, NULL, on_stopped, dispatcher);
    for (int i = 0; i < LEASED_LANES; i++) {
        lane_runner_stop(&dispatcher->runners[i], closing_done, closing_add(stopping));
    }
    if (dispatcher->stream) {
        stream_append_stop(dispatcher->stream, closing_done, closing_add(stopping));
    }
    closing_done(stopping);
}

// ---- the start

static bool check_config(struct dispatcher *dispatcher, struct error *ret_error) {
    const struct dispatcher_config *config = &dispatcher->config;
    if (!lanes_read(&config->lanes, &config->concurrency, &dispatcher->lanes, ret_error)) {
        return false;
    }
    if (strcmp(config->sink, "discard") == 0 && !config->allow_discard) {
        return error_set(ret_error, ERROR_USAGE,
                         "--sink discard throws deliveries away; add --allow-discard if that is meant");
    }
    if (config->redis_url && !redis_url_check(config->redis_url, ret_error)) {
        return error_wrap(ret_error, "--redis-url");
    }
    if (config->lease_ms > 600000) {
        return error_set(ret_error, ERROR_USAGE, "--lease: at most 10m");
    }
    if (config->pace_ms > 500) {
        return error_set(ret_error, ERROR_USAGE, "--pace: must be 0s to 500ms");
    }
    if (!egress_policy_init(&dispatcher->egress, &config->allow_egress, ret_error)) {
        return error_wrap(ret_error, "--allow-egress");
    }
    if (config->ca_only && !(config->ca_file && *config->ca_file)) {
        return error_set(ret_error, ERROR_USAGE, "--ca-only needs --ca-file, the authorities to trust");
    }
    if (!http_proxy_init(&dispatcher->proxy, config->proxy_url, &config->proxy_bypass, config->proxy_resolves,
                         ret_error)) {
        return false;
    }
    http_proxy_log(&dispatcher->proxy);
    return true;
}

static bool open_sink(struct dispatcher *dispatcher, enum lane_kind lane, struct sink *ret_sink,
                      struct error *ret_error) {
    const struct dispatcher_config *config = &dispatcher->config;
    if (lane == LANE_WEBHOOK && strcmp(config->sink, "discard") == 0) {
        sink_discard_init(ret_sink, &dispatcher->process.loop);
        return true;
    }
    struct sink_options offered = {.url = config->common.database_url,
                                   .direct_url = config->common.direct_database_url,
                                   .egress = &dispatcher->egress,
                                   .clock = &dispatcher->clock.clock,
                                   .ca_file = config->ca_file,
                                   .ca_only = config->ca_only,
                                   .proxy = &dispatcher->proxy,
                                   .secret_key = config->secret_key};
    return sink_inits[lane](ret_sink, &dispatcher->process.loop, &offered, ret_error);
}

static bool open_sinks(struct dispatcher *dispatcher, struct error *ret_error) {
    for (enum lane_kind i = 0; i < LEASED_LANES; i++) {
        struct sink sink;
        if (!dispatcher->lanes.wanted[i]) {
            continue;
        }
        if (!open_sink(dispatcher, i, &sink, ret_error)) {
            return false;
        }
        dispatcher->sinks[i] = sink;
        unsigned least_ms = sink.deadline_ms + JOB_LEASE_MARGIN_MS;
        if (dispatcher->config.lease_ms < (long)least_ms) {
            return error_set(ret_error, ERROR_USAGE, "--lease: at least %ums: the request deadline (%ums) and %ds more",
                             least_ms, sink.deadline_ms, JOB_LEASE_MARGIN_MS / 1000);
        }
    }
    return true;
}

static void close_sinks(struct dispatcher *dispatcher) {
    for (int i = 0; i < LEASED_LANES; i++) {
        if (dispatcher->sinks[i].close) {
            dispatcher->sinks[i].close(dispatcher->sinks[i].arg, NULL, NULL);
        }
    }
}

static struct session *session_begin(struct dispatcher *dispatcher, enum lane_kind lane) {
    dispatcher->sessions[lane] = (struct session){.dispatcher = dispatcher, .lane = lane, .state = SESSION_DOWN};
    return &dispatcher->sessions[lane];
}

static void start_runner(struct dispatcher *dispatcher, enum lane_kind lane) {
    const struct dispatcher_config *config = &dispatcher->config;
    bool listens = lane == dispatcher->listener;
    bool appends = listens && dispatcher->lanes.wanted[LANE_SSE] && !config->once;
    dispatcher->runners[lane] = (struct lane_runner){.arg = session_begin(dispatcher, lane),
                                                     .on_up = on_up,
                                                     .on_down = on_down,
                                                     .on_other_jobs = listens ? on_other_jobs : NULL,
                                                     .on_stream_duty = appends ? on_stream_duty : NULL,
                                                     .on_drained = config->once ? on_drained : NULL};
    struct job_store_pg_options store = {.url = config->common.database_url,
                                         .direct_url = config->common.direct_database_url,
                                         .once = config->once,
                                         .only_listens = !dispatcher->lanes.wanted[lane],
                                         .lock_offset = kind_table[lane].lock_offset,
                                         .clock = &dispatcher->clock};
    struct lane_options core = {.name = lane_name(lane),
                                .sink = &dispatcher->sinks[lane],
                                .concurrency = dispatcher->lanes.concurrency[lane] * kind_table[lane].jobs_each,
                                .gather_ms = (unsigned)config->pace_ms / 5,
                                .lease_ms = (unsigned)config->lease_ms,
                                .throttle_grace_ms = (uint64_t)config->throttle_grace_ms};
    lane_runner_start(&dispatcher->runners[lane], &dispatcher->process.loop, store, core);
}

// The sse lane may be behind a pooler, so a direct session listens for it. That session exists even without a lane.
static enum lane_kind stream_listener(const struct lanes *lanes) {
    for (enum lane_kind lane = 0; lane < LEASED_LANES; lane++) {
        if (lanes->wanted[lane]) {
            return lane;
        }
    }
    return LANE_WEBHOOK;
}

static void start(struct dispatcher *dispatcher) {
    const struct dispatcher_config *config = &dispatcher->config;
    const bool *wanted = dispatcher->lanes.wanted;
    uv_loop_t *loop = &dispatcher->process.loop;
    dispatcher->listener = stream_listener(&dispatcher->lanes);
    for (enum lane_kind lane = 0; lane < LEASED_LANES; lane++) {
        bool listens = lane == dispatcher->listener;
        dispatcher->sessions[lane].dormant = wanted[lane] && kind_table[lane].on_demand && !listens && !config->once;
        if ((wanted[lane] || listens) && !dispatcher->sessions[lane].dormant) {
            start_runner(dispatcher, lane);
        }
    }
    if (!config->once) {
        struct housekeeper_options housekeeper = {.url = config->common.database_url,
                                                  .direct_url = config->common.direct_database_url,
                                                  .keep_events_ms = config->keep_events_ms,
                                                  .keep_attempts_ms = config->keep_attempts_ms,
                                                  .keep_stream_ms = config->keep_stream_ms};
        // The key of another lane's dispatcher may be one that those who send webhooks do not have.
        housekeeper.secret_key = wanted[LANE_WEBHOOK] ? config->secret_key : NULL;
        dispatcher->housekeeper = housekeeper_new(loop, &housekeeper);
    }
    if (wanted[LANE_SSE]) {
        struct stream_append_options stream = {.url = config->common.database_url,
                                               .direct_url = config->common.direct_database_url,
                                               .redis_url = config->redis_url,
                                               .redis_ca = config->redis_ca,
                                               .arg = session_begin(dispatcher, LANE_SSE),
                                               .on_up = on_up,
                                               .on_down = on_down,
                                               .on_drained = config->once ? on_drained : NULL};
        dispatcher->stream = stream_append_new(loop, &stream);
    }
    if (!wanted[LANE_SSE] || !config->redis_url) {
        metric_remove(METRIC_REDIS_CONNECTED);
    }
    admin_endpoint_on_scrape(dispatcher->process.admin, on_scrape, dispatcher);
    uv_timer_init(loop, &dispatcher->ready_timer);
    dispatcher->ready_timer.data = dispatcher;
    uv_timer_start(&dispatcher->ready_timer, on_ready_timer, READY_CHECK_MS, READY_CHECK_MS);
    dispatcher->process.on_stop = on_stop;
    dispatcher->process.stop_arg = dispatcher;
}

int main(int argc, char **argv) {
    static struct dispatcher dispatcher;
    if (!process_init(&dispatcher.process, &program, argc, argv, &dispatcher.config)) {
        return dispatcher.process.exit_status;
    }
    metrics_init(metrics, METRIC_COUNT);
    struct error error;
    if (!check_config(&dispatcher, &error) || !open_sinks(&dispatcher, &error)) {
        process_fail(&dispatcher.process, &error);
        close_sinks(&dispatcher);
    } else if (dispatcher.config.common.check) {
        process_check(&dispatcher.process, (struct process_needs){.writes = true, .session = true});
        close_sinks(&dispatcher);
    } else {
        start(&dispatcher);
    }
    int status = process_run(&dispatcher.process);
    egress_policy_close(&dispatcher.egress);
    return status;
}
