#include "gateway/http/router.h"
#include "gateway/files.h"
#include "gateway/http/allowed_host.h"
#include "gateway/http/events_route.h"
#include "gateway/http/portal_route.h"
#include "gateway/http/receipts_route.h"
#include <assert.h>
#include <string.h>

#define FILE_HEADERS "Cache-Control: no-cache\r\nX-Content-Type-Options: nosniff\r\n"
static const char demo_headers[] =
    FILE_HEADERS "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
                 "connect-src 'self'; base-uri 'none'; frame-ancestors 'none'\r\n";

static void respond_text(const struct route_request *request, const char *line) {
    route_respond(request, 200, "text/plain; charset=utf-8", "Cache-Control: no-store\r\n", line, strlen(line));
}

static void health_get(const struct route_request *request) {
    respond_text(request, "ok\n");
}

static void ready_get(const struct route_request *request) {
    if (request->routes->open) {
        respond_text(request, "ready\n");
    } else {
        route_fail(request, 503, "the gateway is starting or stopping");
    }
}

static const struct route {
    const char *path;
    void (*get)(const struct route_request *request); // NULL: it serves a compiled-in file
    const char *file, *content_type;
    bool demo; // only with --demo
    bool is_prefix;
    bool any_host; // platforms probe with a Host of their own, and the answer has no data
} table[] = {
    {"/events", .get = events_route_get},
    {RECEIPTS_PATH, .get = receipts_route_get, .is_prefix = true},
    {"/healthz", .get = health_get, .any_host = true},
    {"/readyz", .get = ready_get, .any_host = true},
    {"/openapi.json", nullptr, "openapi.json", "application/json", .demo = false},
    {"/", nullptr, "index.html", "text/html; charset=utf-8", .demo = true},
    {"/demo.js", nullptr, "demo.js", "text/javascript; charset=utf-8", .demo = true},
    {"/rowbell.js", nullptr, "rowbell.js", "text/javascript; charset=utf-8", .demo = true},
    {"/demo.css", nullptr, "demo.css", "text/css; charset=utf-8", .demo = true},
};

static const struct route *find_route(const char *path, bool demo) {
    for (const struct route *route = table; route < table + sizeof table / sizeof table[0]; route++) {
        size_t length = strlen(route->path);
        if (strncmp(route->path, path, length) == 0 && (route->is_prefix || path[length] == '\0')) {
            return demo || !route->demo ? route : nullptr;
        }
    }
    return nullptr;
}

static void serve_file(const struct route_request *request, const struct route *route) {
    const struct embedded_file *file = gateway_files;
    while (strcmp(file->name, route->file) != 0) {
        file++;
        assert(file < gateway_files + gateway_files_count); // meson.build lists every file of the table
    }
    route_respond(request, 200, route->content_type, route->demo ? demo_headers : FILE_HEADERS, file->bytes,
                  file->length);
}

void router_handle(void *arg, struct http_exchange *exchange, const struct http_request *http) {
    struct routes *routes = arg;
    const struct route_request request = {.auth = {.exchange = exchange, .http = http}, .routes = routes};
    const struct route *route = find_route(http->path, routes->config->demo);
    bool checks_host = auth_is_open(routes->auth) && !(route && route->any_host);
    if (checks_host && !allowed_host(&routes->config->allow_hosts, http_request_header(http, "host"))) {
        route_fail(&request, 403, "with --auth none, Host must be localhost, an IP address, or a name in --allow-host");
    } else if (routes->portal && portal_route_has(http->path)) {
        portal_route_forward(&request);
    } else if (!route) {
        route_fail(&request, 404, "nothing here; the stream is at /events");
    } else if (strcmp(http->method, "OPTIONS") == 0) {
        route_respond(&request, 204, nullptr, "Allow: GET, HEAD, OPTIONS\r\n", "", 0);
    } else if (strcmp(http->method, "GET") != 0 && strcmp(http->method, "HEAD") != 0) {
        route_fail(&request, 405, "only GET, HEAD and OPTIONS");
    } else if (route->get) {
        route->get(&request);
    } else {
        serve_file(&request, route);
    }
}
