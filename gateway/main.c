// rowbell-gateway: runs the core (core.h) on a libuv loop, with real sources and sockets.
//
// New frames are flushed before and after each poll for I/O. One timer follows the core's due time.
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/daemon/admin_endpoint.h"
#include "common/daemon/process_check.h"
#include "common/daemon/supervisor.h"
#include "common/http/portal_http.h"
#include "gateway/auth/auth_health.h"
#include "gateway/config.h"
#include "gateway/core.h"
#include "gateway/http/portal_route.h"
#include "gateway/http/receipts_route.h"
#include "gateway/http/router.h"
#include "gateway/metrics.h"
#include "gateway/report.h"
#include "gateway/stream/source_log.h"
#include "gateway/stream/source_redis.h"
#include <stdlib.h>
#include <string.h>

// Connections that are not streams yet. When many clients return over slow links, thousands have not sent their
// request. Beyond this limit, each new connection closes the oldest one of the address that holds the most.
constexpr int SPARE_CONNECTIONS = 4000;
constexpr int STALL_MS = 30000;
constexpr int DRAIN_MARGIN_MS = 2000;

struct gateway {
    struct core core; // first, so that on_stream_ready can cast
    struct process process;
    struct gateway_config config;
    struct routes routes;
    struct readers readers;
    struct report report;
    struct http_server *server;
    uv_prepare_t before_poll;
    uv_check_t after_poll;
    uv_timer_t timer;
    uint64_t armed_ms;
    bool stopping;
};

// ---- the loop ----

static void shut_down(struct gateway *gateway) {
    if (gateway->process.exit_status == 0) {
        log_info("gateway_drained");
    }
    http_server_close(gateway->server, nullptr, nullptr);
    gateway->server = nullptr;
    auth_close(gateway->routes.auth);
    receipts_route_close(gateway->routes.receipts);
    gateway->core.source.close(gateway->core.source.feed);
    readers_close(&gateway->readers);
    uv_close((uv_handle_t *)&gateway->before_poll, nullptr);
    uv_close((uv_handle_t *)&gateway->after_poll, nullptr);
    uv_close((uv_handle_t *)&gateway->timer, nullptr);
}

static void on_due(uv_timer_t *timer) {
    struct gateway *gateway = timer->data;
    uint64_t subscribers_due = subscribers_due_ms(gateway->core.subscribers);
    core_tick(&gateway->core);
    if (clock_ms() >= subscribers_due) {
        stream_sockets_close_stalled(&gateway->routes.sockets, clock_ms());
    }
    if (gateway->stopping && subscribers_count(gateway->core.subscribers) == 0) {
        shut_down(gateway);
    }
}

static void on_before_poll(uv_prepare_t *prepare) {
    struct gateway *gateway = prepare->data;
    subscribers_flush(gateway->core.subscribers);
    uint64_t due = core_due_ms(&gateway->core);
    if (due != gateway->armed_ms || !uv_is_active((uv_handle_t *)&gateway->timer)) {
        uint64_t now = clock_ms();
        gateway->armed_ms = due;
        uv_update_time(&gateway->process.loop);
        uv_timer_start(&gateway->timer, on_due, due > now ? due - now : 0, 0);
    }
}

static void on_after_poll(uv_check_t *check) {
    struct gateway *gateway = check->data;
    subscribers_flush(gateway->core.subscribers);
}

// ---- where entries come from ----

// A gateway stays ready while the database is away. It tells clients when to retry, whereas the 503 of an ingress
// without ready gateways would end each EventSource for good.
static void become_ready(struct gateway *gateway) {
    const struct gateway_config *config = &gateway->config;
    gateway->routes.open = true;
    admin_endpoint_set_ready(gateway->process.admin, nullptr);
    supervisor_notify_listening(http_server_address(gateway->server));
    log_info("gateway_started", LOG_TEXT("listen", http_server_address(gateway->server)),
             LOG_TEXT("admin", admin_endpoint_address(gateway->process.admin)),
             LOG_INT("max_connections", config->max_connections), LOG_BOOL("redis", config->redis_url != nullptr),
             LOG_TEXT("auth", config->auth));
}

static void on_source_up(void *arg) {
    struct gateway *gateway = arg;
    log_info("database_connected");
    metric_set(METRIC_DATABASE_CONNECTED, nullptr, nullptr, 1);
    stream_wake(gateway->core.stream);
}

static void on_source_down(void *arg, const struct error *error, bool first) {
    struct gateway *gateway = arg;
    if (gateway->stopping) {
        return;
    }
    if (first) {
        process_fail(&gateway->process, error);
        return;
    }
    log_warn("database_lost", LOG_TEXT("error", error->text));
    metric_set(METRIC_DATABASE_CONNECTED, nullptr, nullptr, 0);
    stream_wake(gateway->core.stream); // --outage-grace begins with a read that fails
}

// Entries that were published while the feed was down are read from the log.
static void on_source_change(void *arg) {
    struct gateway *gateway = arg;
    if (gateway->core.source.check_ms) {
        stream_set_check_ms(gateway->core.stream, gateway->core.source.check_ms(gateway->core.source.feed));
    }
    stream_wake(gateway->core.stream);
}

static void on_source_news(void *arg, int64_t newest) {
    struct gateway *gateway = arg;
    stream_hint(gateway->core.stream, newest);
}

static void on_source_entry(void *arg, const struct stream_entry *entry) {
    struct gateway *gateway = arg;
    stream_offer(gateway->core.stream, entry);
}

static void on_source_lag(void *arg, double seconds) {
    struct gateway *gateway = arg;
    metric_set(METRIC_STREAM_LAG, nullptr, nullptr, seconds);
    subscribers_set_lag(gateway->core.subscribers, seconds);
}

static void on_stream_ready(void *arg) {
    struct gateway *gateway = arg;
    log_info("stream_ready", LOG_INT("position", ring_head(gateway->core.ring)),
             LOG_INT("entries", ring_end(gateway->core.ring) - ring_begin(gateway->core.ring)));
    if (!gateway->stopping && !gateway->routes.open) {
        become_ready(gateway);
    }
}

// ---- --check ----

static void on_check_stopped(void *arg) {
    struct gateway *gateway = arg;
    if (gateway->process.exit_status == 0) {
        gateway->process.exit_status = 1; // interrupted by a signal
    }
    auth_close(gateway->routes.auth);
}

static void on_auth_tried(void *arg, const char *problem) {
    struct gateway *gateway = arg;
    if (gateway->process.stopping) {
        return;
    }
    if (problem) {
        process_check_problem(&gateway->process, problem);
    }
    auth_close(gateway->routes.auth);
    struct process_conns conns = readers_count(&gateway->config.common);
    conns.direct++; // the one that follows the log
    process_check(&gateway->process, (struct process_needs){.session = true, .conns = conns});
}

[[nodiscard]] static bool start_check(struct gateway *gateway, struct error *ret_error) {
    char host[64];
    int port;
    gateway->process.on_stop = on_check_stopped;
    gateway->process.stop_arg = gateway;
    if (!config_parse_address(gateway->config.listen, host, sizeof host, &port, ret_error)) {
        return error_wrap(ret_error, "--listen");
    }
    auth_try_server(gateway->routes.auth, (struct auth_trial){on_auth_tried, gateway});
    return true;
}

// ---- start and end ----

static void set_gauges(const struct gateway *gateway) {
    metric_set(METRIC_STREAM_SUBSCRIBERS, nullptr, nullptr, (double)subscribers_count(gateway->core.subscribers));
    metric_set(METRIC_STREAM_POSITION, nullptr, nullptr, (double)ring_head(gateway->core.ring));
    metric_set(METRIC_AUTH_FAILING, nullptr, nullptr, (double)auth_health_failing_ms(clock_ms()) / 1000);
}

static void on_report(void *arg, struct buffer *lines) {
    struct gateway *gateway = arg;
    set_gauges(gateway);
    report_write(&gateway->report, clock_ms(), lines);
    if (gateway->server) {
        buffer_format(lines, "listen %s\n", http_server_address(gateway->server));
    }
}

static void on_scrape(void *arg) {
    struct gateway *gateway = arg;
    set_gauges(gateway);
    admin_endpoint_set_working(gateway->process.admin,
                               gateway->routes.open && stream_failing_since_ms(gateway->core.stream) == UINT64_MAX);
}

static void on_stop(void *arg) {
    struct gateway *gateway = arg;
    uint64_t drain_ms = (uint64_t)gateway->config.common.drain_ms;
    gateway->stopping = true;
    gateway->routes.open = false;
    http_server_pause(gateway->server);
    subscribers_drain(gateway->core.subscribers, clock_ms(),
                      drain_ms > 2 * DRAIN_MARGIN_MS ? drain_ms - DRAIN_MARGIN_MS : drain_ms / 2);
}

static void start_loop_handles(struct gateway *gateway) {
    uv_loop_t *loop = &gateway->process.loop;
    uv_prepare_init(loop, &gateway->before_poll);
    uv_check_init(loop, &gateway->after_poll);
    uv_timer_init(loop, &gateway->timer);
    gateway->before_poll.data = gateway->after_poll.data = gateway->timer.data = gateway;
    uv_prepare_start(&gateway->before_poll, on_before_poll);
    uv_check_start(&gateway->after_poll, on_after_poll);
}

static void start_core(struct gateway *gateway) {
    uv_loop_t *loop = &gateway->process.loop;
    const struct gateway_config *config = &gateway->config;
    struct stream_source source =
        source_log_new(loop, config->common.database_url, config->common.direct_database_url, &gateway->readers,
                       !config->redis_url, (struct heartbeat_report){on_report, gateway});
    if (config->redis_url) {
        source = source_redis_new(loop, config->redis_url, config->redis_ca, source);
    }
    struct subscribers_options options = {
        .port = stream_socket_port,
        .random = random_of_process(),
        .heartbeat_ms = (uint64_t)config->heartbeat_ms,
        .retry_ms = (uint64_t)config->retry_ms,
        .buffer = (size_t)config->buffer,
        .max_replay = (size_t)config->max_replay,
        .scoped = !auth_is_open(gateway->routes.auth),
        .unscoped = strcmp(config->unscoped, "deliver") == 0,
    };
    gateway->core = (struct core){
        .source = source, .on_ready = on_stream_ready, .outage_grace_ms = (uint64_t)config->outage_grace_ms};
    core_init(&gateway->core, (size_t)config->ring, &options);
    source.start(source.feed, &(struct stream_listener){gateway, on_source_up, on_source_down, on_source_change,
                                                        on_source_news, on_source_entry, on_source_lag});
}

[[nodiscard]] static bool start(struct gateway *gateway, struct error *ret_error) {
    uv_loop_t *loop = &gateway->process.loop;
    const struct gateway_config *config = &gateway->config;
    struct routes *routes = &gateway->routes;
    if (config->forward_portal && !(routes->portal = portal_route_new(loop, config->forward_portal, ret_error))) {
        return error_wrap(ret_error, "--forward-portal");
    }
    routes->auth = auth_new(loop, config, ret_error);
    if (!routes->auth) {
        return false;
    }
    if (config->common.check) {
        return start_check(gateway, ret_error);
    }
    struct http_server_options server = {
        .listen = config->listen, .max_connections = SPARE_CONNECTIONS, .arg = routes, .handle = router_handle};
    if (routes->portal) {
        server.max_connections += PORTAL_CONNECTIONS;
        server.refuse = portal_route_refuse;
    }
    gateway->server = http_server_new(loop, &server, ret_error);
    if (!gateway->server) {
        auth_close(routes->auth);
        return error_wrap(ret_error, "--listen");
    }
    stream_sockets_tune(http_server_listener(gateway->server), (uint64_t)config->heartbeat_ms);
    routes->config = config;
    routes->admission = admission_new(config);
    (void)egress_policy_init(&routes->proxies, &config->trusted_proxies,
                             nullptr); // gateway_config_check has validated it
    readers_init(&gateway->readers, loop, &config->common);
    routes->receipts = receipts_route_new(loop, &gateway->readers);
    admin_endpoint_set_ready(gateway->process.admin, "stream: the log is not loaded yet");
    start_core(gateway);
    routes->sockets = (struct stream_sockets){gateway->core.subscribers, routes->admission, .stall_ms = STALL_MS};
    start_loop_handles(gateway);
    gateway->process.on_stop = on_stop;
    gateway->process.stop_arg = gateway;
    admin_endpoint_on_scrape(gateway->process.admin, on_scrape, gateway);
    return true;
}

int main(int argc, char **argv) {
    static struct gateway gateway;
    struct error error;
    gateway_metrics_init();
    for (int reason = 0; reason < RESET_REASON_COUNT; reason++) {
        metric_add(METRIC_STREAM_RESETS, reset_reason_name((enum reset_reason)reason), nullptr, 0);
    }
    if (!process_init(&gateway.process, &gateway_program, argc, argv, &gateway.config)) {
        return gateway.process.exit_status;
    }
    if (!gateway.config.redis_url) {
        metric_remove(METRIC_REDIS_CONNECTED);
    }
    if (!gateway_config_check(&gateway.config, &error) || !start(&gateway, &error)) {
        process_fail(&gateway.process, &error);
    }
    int exit_status = process_run(&gateway.process);
    core_close(&gateway.core);
    receipts_route_free(gateway.routes.receipts);
    free(gateway.routes.portal);
    admission_free(gateway.routes.admission);
    egress_policy_close(&gateway.routes.proxies);
    metrics_free();
    return exit_status;
}
