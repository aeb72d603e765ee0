// rowbell-relay: claims outbox rows and queues a job for each event and subscription that match.
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/daemon/admin_endpoint.h"
#include "common/daemon/process_check.h"
#include "common/daemon/supervisor.h"
#include "relay/config.h"
#include "relay/metrics.h"
#include "relay/relay.h"
#include "relay/relay_store_pg.h"

static const struct config_option options[] = {
#define OPTION(kind, field, flag, fallback, argument, help)                                                            \
    {CONFIG_##kind, offsetof(struct relay_config, field), flag, fallback, argument, help},
#include "relay/config.def"
#undef OPTION
};

static const struct config_program program = {
    .name = "rowbell-relay",
    .summary = "Claims outbox rows and queues a job for each event and subscription that match. Run any number.",
    .options = options,
    .option_count = sizeof options / sizeof *options,
};

static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "relay/metrics.def"
#undef METRIC
};

struct relay_daemon {
    struct process process;
    struct relay_config config;
    struct relay relay;
    struct relay_store_pg *store;
    bool started;
};

static void on_up(void *arg) {
    struct relay_daemon *daemon = arg;
    admin_endpoint_set_ready(daemon->process.admin, nullptr);
    if (daemon->started) {
        log_info("database_connected");
    } else {
        log_info("relay_started", LOG_TEXT("admin", admin_endpoint_address(daemon->process.admin)),
                 LOG_INT("poll_ms", daemon->config.poll_ms));
        daemon->started = true;
        supervisor_notify_listening(admin_endpoint_address(daemon->process.admin));
    }
}

static void on_down(void *arg, const struct error *error, bool first) {
    struct relay_daemon *daemon = arg;
    if (daemon->process.stopping) {
        return;
    }
    admin_endpoint_set_ready(daemon->process.admin, "database: not connected");
    // With --once, a lost connection is retried, but an error that needs an operator ends the process.
    bool lost = error->code == ERROR_CONNECT || error->code == ERROR_TIMEOUT;
    if (first || (daemon->config.once && !lost)) {
        process_fail(&daemon->process, error);
    } else {
        log_warn("database_lost", LOG_TEXT("error", error->text));
    }
}

// A relay whose passes keep failing, as on a full disk, is connected and cannot work.
static void on_scrape(void *arg) {
    struct relay_daemon *daemon = arg;
    if (daemon->relay.state != RELAY_DOWN) {
        bool failing = daemon->relay.backoff.failures >= 2;
        admin_endpoint_set_ready(daemon->process.admin, failing ? "database: every pass fails" : nullptr);
    }
}

static void on_stop(void *arg) {
    struct relay_daemon *daemon = arg;
    relay_store_pg_close(daemon->store);
}

static void on_drained(void *arg) {
    process_stop(arg);
}

[[nodiscard]] static bool check_config(const struct relay_config *config, struct error *ret_error) {
    if (config->poll_ms != 0 && (config->poll_ms < 10 || config->poll_ms > 60000)) {
        return error_set(ret_error, ERROR_USAGE, "--poll: must be 10ms to 1m, or 0s for none");
    }
    if (config->pace_ms > 500) {
        return error_set(ret_error, ERROR_USAGE, "--pace: must be 0s to 500ms");
    }
    if (config->sweep_ms < 1000 || config->sweep_ms > 3600000) {
        return error_set(ret_error, ERROR_USAGE, "--sweep: must be 1s to 1h");
    }
    return true;
}

int main(int argc, char **argv) {
    static struct relay_daemon daemon;
    if (!process_init(&daemon.process, &program, argc, argv, &daemon.config)) {
        return daemon.process.exit_status;
    }
    metrics_init(metrics, METRIC_COUNT);
    struct error error;
    if (!check_config(&daemon.config, &error)) {
        process_fail(&daemon.process, &error);
        return process_run(&daemon.process);
    }
    if (daemon.config.common.check) {
        // One connection listens (relay_wake.c), and one makes the passes (relay_store_pg.c).
        process_check(&daemon.process, (struct process_needs){.writes = true, .conns = {.direct = 1, .other = 1}});
        return process_run(&daemon.process);
    }
    daemon.store = relay_store_pg_new(&daemon.process.loop, &(struct relay_store_pg_options){
                                                                .url = daemon.config.common.database_url,
                                                                .direct_url = daemon.config.common.direct_database_url,
                                                                .once = daemon.config.once,
                                                                .sweep_ms = (unsigned)daemon.config.sweep_ms,
                                                                .relay = &daemon.relay,
                                                                .arg = &daemon,
                                                                .on_up = on_up,
                                                                .on_down = on_down,
                                                            });
    relay_init(&daemon.relay, relay_store_pg_port(daemon.store),
               &(struct relay_options){
                   .poll_ms = (uint32_t)daemon.config.poll_ms,
                   .pace_ms = (uint32_t)daemon.config.pace_ms,
                   .sweep_ms = (uint32_t)daemon.config.sweep_ms,
                   .once = daemon.config.once,
                   .random = random_of_process(),
                   .on_drained = on_drained,
                   .arg = &daemon.process,
               });
    admin_endpoint_on_scrape(daemon.process.admin, on_scrape, &daemon);
    daemon.process.on_stop = on_stop;
    daemon.process.stop_arg = &daemon;
    return process_run(&daemon.process);
}
