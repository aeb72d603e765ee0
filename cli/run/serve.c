// serve: runs the processes for production, in one container or unit (docs/setup/serve.md).
//
// The port opens last and closes with the first stop, so whoever answers there speaks for all of them.
#include "cli/line/arguments.h"
#include "cli/run/health.h"
#include "cli/run/inheritance.h"
#include "cli/run/stack.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/variables.h"
#include "common/daemon/process.h"
#include "common/daemon/supervisor.h"
#include "common/redis/redis_conn.h"
#include <stdlib.h>
#include <sys/wait.h>

// PORT comes from a platform whose router is on another machine, so it means every address.
[[nodiscard]] static bool listen_find(const struct cli *cli, struct buffer *ret_listen, struct error *ret_error) {
    if (!stack_listen(cli, ret_listen, ret_error)) {
        return false;
    }
    char *text = ret_listen->length == 0 ? variables_get("PORT", 0) : nullptr;
    int64_t port = 0;
    bool ok = !text || config_parse_whole(text, UINT16_MAX, &port, ret_error) || error_wrap(ret_error, "PORT");
    if (text && ok) {
        buffer_format(ret_listen, "[::]:%d", (int)port);
    }
    free(text);
    return ok;
}

static bool wants_gateway(void) {
    static const char *const hints[] = {"jwt-secret",  "jwt-key",      "jwt-jwks",
                                        "callout-url", "trusted-peer", "gateway-database-url"};
    bool wanted = variables_has("auth", 0);
    for (size_t i = 0; !wanted && i < sizeof hints / sizeof *hints; i++) {
        char name[VARIABLE_SIZE];
        variables_name(hints[i], "ROWBELL_", name);
        if (variables_has(hints[i], FLAG_SECRET)) {
            log_warn("setting_ignored", LOG_TEXT("name", name),
                     LOG_TEXT("why", "the gateway runs only if ROWBELL_AUTH is set, to jwt, callout or header"));
        }
    }
    return wanted;
}

// In a shared container, REDIS_URL is the application's. Rowbell works without it, so it must not stop the start.
static void ignore_unusable_redis(void) {
    char *url = variables_get("REDIS_URL", FLAG_SECRET);
    struct error error;
    if (url && !redis_url_check(url, &error)) {
        log_warn("setting_ignored", LOG_TEXT("name", "REDIS_URL"), LOG_TEXT("why", error.text));
        unsetenv("REDIS_URL");
    }
    free(url);
}

static void log_start(const struct child *child) {
    log_info("child_started", LOG_TEXT("program", child->name), LOG_INT("pid", child->pid));
}

// The dispatcher is first, because it refuses a copy of another environment's database. listen may be NULL.
static void start(struct stack *stack, const struct cli *cli, const char *listen) {
    struct family *family = &stack->family;
    struct child *gateway = wants_gateway() ? stack_add(stack, PROGRAM_GATEWAY) : nullptr;
    struct child *portal = inheritance_has_own_login(PROGRAM_PORTAL) ? stack_add(stack, PROGRAM_PORTAL) : nullptr;
    struct child *front = gateway ? gateway : portal;
    struct child *dispatcher = stack_add(stack, PROGRAM_DISPATCHER), *relay = stack_add(stack, PROGRAM_RELAY);
    dispatcher->needs_login = relay->needs_login = true; // the others' trouble must not stop deliveries
    bool started = stack_apply(stack, cli) && family_start(family, dispatcher) && family_start(family, relay) &&
                   stack_start_on(stack, listen ? listen : STACK_LISTEN, gateway, portal);
    if (started && listen && !front) {
        front = family_add(family, PROGRAM_CLI, "the health check");
        inheritance_append_loader(&front->variables);
        words_add(&front->arguments, "serve");
        words_add(&front->arguments, "--health-only=%s", listen);
        words_add(&front->arguments, "--health-relay=%s", relay->address);
        words_add(&front->arguments, "--health-dispatcher=%s", dispatcher->address);
        started = family_start(family, front);
    }
    if (started) {
        log_info("serve_started", LOG_TEXT("listen", front ? front->address : "none"), LOG_BOOL("gateway", gateway),
                 LOG_BOOL("portal", portal));
        supervisor_notify("READY=1");
    }
}

// Takes over the child's exit status. A child with its own login knows the variable only as DATABASE_URL.
static void explain(const struct family *family, struct error *error) {
    static const enum error_code codes[] = {[2] = ERROR_USAGE, [3] = ERROR_CONNECT, [4] = ERROR_SCHEMA};
    int status = family->failed && WIFEXITED(family->failed_status) ? WEXITSTATUS(family->failed_status) : 0;
    if (status < 2 || status > 4) {
        return;
    }
    enum program program = family->failed->program;
    const char *login = program == PROGRAM_PORTAL
                            ? " Its DATABASE_URL is ROWBELL_PORTAL_DATABASE_URL."
                            : " Its DATABASE_URL is ROWBELL_GATEWAY_DATABASE_URL, and its DIRECT_DATABASE_URL is "
                              "ROWBELL_GATEWAY_DIRECT_DATABASE_URL.";
    struct error plain = *error;
    error_set(error, codes[status], "%s. The reason is above.%s%s", plain.text,
              status == 2 && program == PROGRAM_GATEWAY ? " Give its flags as variables: --auth is ROWBELL_AUTH." : "",
              inheritance_has_own_login(program) ? login : "");
}

bool run_serve(struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "health-only")) {
        const char *admins[PROGRAMS] = {[PROGRAM_RELAY] = option_value(cli, "health-relay"),
                                        [PROGRAM_DISPATCHER] = option_value(cli, "health-dispatcher")};
        return health_run(option_value(cli, "health-only"), admins, ret_error);
    }
    struct stack stack = {.family = {.on_start = log_start, .passes_hangup = true}};
    struct buffer listen = {0};
    bool ok = listen_find(cli, &listen, ret_error) && stack_open(&stack, cli, ret_error);
    if (ok) {
        process_start_log("rowbell-serve", &stack.config);
        ignore_unusable_redis();
        start(&stack, cli, listen.bytes);
        ok = family_wait(&stack.family, ret_error);
        explain(&stack.family, ret_error);
        stack_close(&stack);
    }
    buffer_free(&listen);
    return ok;
}
