// rowbell-portal: connects the HTTP server, the site and the pool of database connections on a libuv loop.
#include "common/base/log.h"
#include "common/daemon/admin_endpoint.h"
#include "common/daemon/process_check.h"
#include "common/daemon/supervisor.h"
#include "portal/metrics.h"
#include "portal/site.h"
#include <stdlib.h>

struct portal {
    struct process process;
    struct portal_config config;
    struct site site;
    struct pool *pool;
    struct job_watch *watch;
    struct http_server *server; // NULL with --check
    bool started;
};

static void announce_start(struct portal *portal) {
    const char *address = http_server_address(portal->server);
    supervisor_notify_listening(address);
    log_info("portal_started", LOG_TEXT("listen", address),
             LOG_TEXT("admin", admin_endpoint_address(portal->process.admin)));
}

static void on_pool_change(void *arg, size_t usable) {
    struct portal *portal = arg;
    portal->site.ready = usable > 0;
    admin_endpoint_set_ready(portal->process.admin, usable > 0 ? nullptr : "database: not connected");
    metric_set(METRIC_PORTAL_CONNECTIONS, nullptr, nullptr, (double)usable);
    if (portal->started || portal->process.stopping) {
        return;
    }
    portal->started = true;
    if (portal->config.common.check) {
        process_check_conns(&portal->process, pool_first_conn(portal->pool),
                            (struct process_conns){.other = (int)portal->config.database_connections});
    } else {
        announce_start(portal);
    }
}

static void on_pool_fatal(void *arg, const struct error *error) {
    struct portal *portal = arg;
    process_fail(&portal->process, error);
}

static void on_drained(void *arg) {
    struct portal *portal = arg;
    pool_close(portal->pool);
    job_watch_close(portal->watch);
}

// The server closes when it has answered every request that it took.
static void on_stop(void *arg) {
    struct portal *portal = arg;
    if (portal->config.common.check && !portal->started && portal->process.exit_status == 0) {
        portal->process.exit_status = 1; // a signal interrupted the check
    }
    api_stop(portal->site.api);
    http_server_close(portal->server, on_drained, portal);
}

static void warn_of_sealing_key(void) {
    static const char *const names[] = {"ROWBELL_SECRET_KEY", "ROWBELL_SECRET_KEY_FILE"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *value = getenv(names[i]);
        if (value && *value != '\0') {
            log_warn("setting_ignored", LOG_TEXT("name", names[i]),
                     LOG_TEXT("why", "the portal faces the internet and never uses the sealing key: remove it from "
                                     "this process's environment"));
        }
    }
}

[[nodiscard]] static bool start(struct portal *portal, struct error *ret_error) {
    uv_loop_t *loop = &portal->process.loop;
    const struct portal_config *config = &portal->config;
    if (!portal_config_check(config, ret_error) || !site_init(&portal->site, config, ret_error)) {
        return false;
    }
    if (!config->common.check) {
        struct http_server_options options = {
            .listen = config->listen,
            .max_connections = PORTAL_CONNECTIONS,
            .arg = &portal->site,
            .handle = site_handle,
            .refuse = reply_refusal,
        };
        portal->server = http_server_new(loop, &options, ret_error);
        if (!portal->server) {
            return error_wrap(ret_error, "--listen");
        }
    }
    portal->pool = pool_new(loop, config, (struct pool_listener){portal, on_pool_change, on_pool_fatal});
    portal->watch = job_watch_new(loop, config);
    portal->site.api = api_new(loop, portal->pool, portal->watch, config->customer_rate);
    portal->process.on_stop = on_stop;
    portal->process.stop_arg = portal;
    return true;
}

int main(int argc, char **argv) {
    static struct portal portal;
    struct error error;
    if (!process_init(&portal.process, &portal_program, argc, argv, &portal.config)) {
        return portal.process.exit_status;
    }
    portal_metrics_init();
    warn_of_sealing_key();
    if (!start(&portal, &error)) {
        process_fail(&portal.process, &error);
    }
    int exit_status = process_run(&portal.process);
    api_free(portal.site.api);
    site_close(&portal.site);
    metrics_free();
    return exit_status;
}
