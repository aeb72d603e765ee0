#include "cli/run/health.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/daemon/supervisor.h"
#include "common/http/http_client.h"
#include "common/http/http_server.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

constexpr int FRESH_MS = 100;     // the result of a round also answers the requests of this time
constexpr int DEADLINE_MS = 2000; // for each process

struct waiter {
    struct http_exchange *exchange;
    struct waiter *next;
};

struct health {
    const char *const *admins;
    struct egress_policy egress;
    struct http_client *client;
    struct waiter *waiters; // NULL unless a round is under way
    int asked;              // the program whose answer that round awaits
    struct buffer reasons;  // a line for each process that is not ready
    uint64_t fresh_until_ms;
};

static void respond(struct http_exchange *exchange, int status, const char *body) {
    http_exchange_respond(exchange, status, "text/plain; charset=utf-8", "Cache-Control: no-store\r\n", body,
                          strlen(body));
}

static void respond_readiness(const struct health *health, struct http_exchange *exchange) {
    bool ready = health->reasons.length == 0;
    respond(exchange, ready ? 200 : 503, ready ? "ok\n" : health->reasons.bytes);
}

static void end_round(struct health *health) {
    struct waiter *waiters = health->waiters, *waiter, *next;
    health->waiters = nullptr;
    health->fresh_until_ms = clock_ms() + FRESH_MS;
    LL_FOREACH_SAFE(waiters, waiter, next) {
        respond_readiness(health, waiter->exchange);
        free(waiter);
    }
}

static http_done on_answer;

static void ask_from(struct health *health, int program) {
    while (program < PROGRAMS && !health->admins[program]) {
        program++;
    }
    if (program == PROGRAMS) {
        end_round(health);
        return;
    }
    char url[128];
    snprintf(url, sizeof url, "http://%s/readyz", health->admins[program]);
    struct http_call call = {
        .url = url, .deadline_ms = DEADLINE_MS, .connect_ms = DEADLINE_MS, .allow_http = true, .get = true};
    health->asked = program;
    http_client_send(health->client, &call, on_answer, health);
}

// The processes' reasons are fixed texts, so the internet may see them.
static void on_answer(void *arg, const struct http_outcome *outcome) {
    struct health *health = arg;
    if (outcome->status != 200) {
        const char *reason = outcome->failure == HTTP_OK ? outcome->response_head : "no answer";
        buffer_format(&health->reasons, "%s: %.*s\n", program_names[health->asked], (int)strcspn(reason, "\n"), reason);
    }
    ask_from(health, health->asked + 1);
}

static void await_round(struct health *health, struct http_exchange *exchange) {
    struct waiter *waiter = memory_alloc(sizeof *waiter);
    waiter->exchange = exchange;
    LL_PREPEND(health->waiters, waiter);
    if (!waiter->next) {
        buffer_clear(&health->reasons);
        ask_from(health, 0);
    }
}

static void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    struct health *health = arg;
    if (strcmp(request->path, "/healthz") == 0) {
        respond(exchange, 200, "ok\n");
    } else if (strcmp(request->path, "/readyz") != 0) {
        respond(exchange, 404, "nothing here but /healthz and /readyz: no gateway or portal is set up\n");
    } else if (clock_ms() < health->fresh_until_ms) {
        respond_readiness(health, exchange);
    } else {
        await_round(health, exchange);
    }
}

bool health_run(const char *listen, const char *const admins[PROGRAMS], struct error *ret_error) {
    signal(SIGHUP, SIG_IGN); // the others read their files again
    struct health health = {.admins = admins};
    uv_loop_t *loop = uv_default_loop();
    struct http_server *server = http_server_new(
        loop, &(struct http_server_options){.listen = listen, .arg = &health, .handle = handle}, ret_error);
    if (!server) {
        return false;
    }
    // The processes listen on an address of this machine, which may be private.
    struct config_list anywhere = {.items = (const char *[]){"0.0.0.0/0", "::/0"}, .count = 2};
    (void)egress_policy_init(&health.egress, &anywhere, nullptr);
    health.client = http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell-serve",
                                                                        .egress = &health.egress,
                                                                        .max_connections = PROGRAMS});
    supervisor_notify_listening(http_server_address(server));
    uv_run(loop, UV_RUN_DEFAULT);
    return true;
}
