#include "common/daemon/admin_endpoint.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buffer.h"
#include "common/base/memory.h"
#include "common/base/metrics.h"
#include "common/daemon/installation.h"
#include "common/db/db_conn.h"
#include "common/http/http_server.h"

constexpr int ADMIN_MAX_CONNECTIONS = 64;

struct admin_endpoint {
    struct http_server *server;
    const char *not_ready; // NULL: ready
    bool working;
    void (*on_scrape)(void *arg);
    void *scrape_arg;
};

static const struct metric working_gauge = {METRIC_GAUGE, "rowbell_working", "",
                                            "1 while this process can do its work"};
static const struct metric installation_gauge = {METRIC_GAUGE, "rowbell_installation_info", "installation",
                                                 "1, with the database and the source that this process serves"};

static const char text_type[] = "text/plain; charset=utf-8";
// Responses show the current state and must not be cached.
static const char no_store[] = "Cache-Control: no-store\r\n";

static void respond_text(struct http_exchange *exchange, int status, const char *text) {
    struct buffer body = {0};
    buffer_format(&body, "%s\n", text);
    http_exchange_respond(exchange, status, text_type, no_store, body.bytes, body.length);
    buffer_free(&body);
}

static void handle_health(struct admin_endpoint *admin, struct http_exchange *exchange) {
    respond_text(exchange, 200, "ok"); // any answer shows that the loop runs
}

static void refresh(const struct admin_endpoint *admin) {
    if (admin->on_scrape) {
        admin->on_scrape(admin->scrape_arg);
    }
}

static void handle_ready(struct admin_endpoint *admin, struct http_exchange *exchange) {
    refresh(admin);
    bool ready = !admin->not_ready;
    const char *reason = db_conn_shortage()       ? db_conn_shortage() // the most exact one
                         : db_conn_is_read_only() ? "database: it is read-only"
                                                  : admin->not_ready;
    respond_text(exchange, ready ? 200 : 503, ready ? "ready" : reason);
}

static void handle_metrics(struct admin_endpoint *admin, struct http_exchange *exchange) {
    struct buffer body = {0};
    refresh(admin);
    metrics_write(&body);
    metric_write_gauge(&working_gauge, nullptr, admin->working && !db_conn_shortage(), &body);
    metric_write_gauge(&installation_gauge, installation_name(), 1, &body);
    http_exchange_respond(exchange, 200, "text/plain; version=0.0.4; charset=utf-8", no_store, buffer_cstr(&body),
                          body.length);
    buffer_free(&body);
}

static const struct {
    const char *path;
    void (*handle)(struct admin_endpoint *admin, struct http_exchange *exchange);
} routes[] = {
    {"/healthz", handle_health},
    {"/readyz", handle_ready},
    {"/metrics", handle_metrics},
};

static void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        if (strcmp(routes[i].path, request->path) != 0) {
            continue;
        }
        if (strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0) {
            routes[i].handle(arg, exchange);
        } else {
            http_exchange_respond(exchange, 405, text_type, "Allow: GET, HEAD\r\n", "method not allowed\n", 19);
        }
        return;
    }
    respond_text(exchange, 404, "not found; the endpoints are /healthz, /readyz and /metrics");
}

struct admin_endpoint *admin_endpoint_new(uv_loop_t *loop, const char *listen, struct error *ret_error) {
    struct admin_endpoint *admin = memory_alloc(sizeof *admin);
    struct http_server_options options = {
        .listen = listen,
        .max_connections = ADMIN_MAX_CONNECTIONS,
        .arg = admin,
        .handle = handle,
    };
    admin->not_ready = "starting";
    admin->server = http_server_new(loop, &options, ret_error);
    if (!admin->server) {
        free(admin);
        return nullptr;
    }
    return admin;
}

const char *admin_endpoint_address(const struct admin_endpoint *admin) {
    return !admin ? "" : http_server_address(admin->server);
}

void admin_endpoint_set_ready(struct admin_endpoint *admin, const char *reason) {
    if (admin) {
        admin->not_ready = reason;
        admin->working = !reason;
    }
}

void admin_endpoint_set_working(struct admin_endpoint *admin, bool working) {
    if (admin) {
        admin->working = working;
    }
}

void admin_endpoint_on_scrape(struct admin_endpoint *admin, void (*on_scrape)(void *arg), void *arg) {
    if (!admin) {
        return;
    }
    admin->on_scrape = on_scrape;
    admin->scrape_arg = arg;
}

void admin_endpoint_close(struct admin_endpoint *admin) {
    if (admin) {
        http_server_close(admin->server, free, admin);
    }
}
