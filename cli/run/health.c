#include "cli/run/health.h"
#include "common/daemon/supervisor.h"
#include "common/http/http_server.h"
#include <signal.h>
#include <string.h>

static void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    bool probe = strcmp(request->path, "/healthz") == 0 || strcmp(request->path, "/readyz") == 0;
    const char *body = probe ? "ok\n" : "nothing here but /healthz and /readyz: no gateway or portal is set up\n";
    http_exchange_respond(exchange, probe ? 200 : 404, "text/plain; charset=utf-8", "Cache-Control: no-store\r\n", body,
                          strlen(body));
}

bool health_run(const char *listen, struct error *ret_error) {
    signal(SIGHUP, SIG_IGN); // the others read their files again
    struct http_server *server = http_server_new(
        uv_default_loop(), &(struct http_server_options){.listen = listen, .handle = handle}, ret_error);
    if (server) {
        supervisor_notify_listening(http_server_address(server));
        uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
    return server != NULL;
}
