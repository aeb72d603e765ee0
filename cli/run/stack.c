#include "cli/run/stack.h"
#include "cli/line/arguments.h"
#include "cli/run/inheritance.h"
#include "common/base/variables.h"
#include "common/daemon/supervisor.h"
#include "common/http/portal_http.h"
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct config_program no_flags = {.name = "rowbell"};

bool stack_listen(const struct cli *cli, struct buffer *ret_listen, struct error *ret_error) {
    char *variable = variables_get("ROWBELL_LISTEN", 0), host[64];
    const char *flag = option_value(cli, "listen"), *listen = flag ? flag : variable;
    int port;
    bool ok = !listen || config_parse_address(listen, host, sizeof host, &port, ret_error) ||
              error_wrap(ret_error, flag ? "--listen" : "ROWBELL_LISTEN");
    if (listen) {
        buffer_text(ret_listen, listen);
    }
    free(variable);
    return ok;
}

[[nodiscard]] static bool read_admin(struct stack *stack, struct error *ret_error) {
    return config_parse_address(stack->config.admin_listen, stack->admin_host, sizeof stack->admin_host,
                                &stack->admin_port, ret_error) ||
           error_wrap(ret_error, "ROWBELL_ADMIN_LISTEN");
}

bool stack_open(struct stack *stack, const struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "no-roles") && !option_given(cli, "apply")) {
        return error_set(ret_error, ERROR_USAGE, "--no-roles is an option of --apply: give both, or neither");
    }
    const char *file = option_value(cli, "apply");
    if (file && access(file, R_OK) != 0) {
        return error_set(ret_error, ERROR_USAGE, "--apply \"%s\": %m: give the path of a rowbell.yaml", file);
    }
    program_export_database_url(cli);
    bool exits;
    if (!config_read(&no_flags, 1, (char *[]){"rowbell", nullptr}, &stack->config, &exits, ret_error)) {
        return false;
    }
    uv_loop_init(&stack->loop);
    stack->family.loop = &stack->loop;
    stack->family.drain_ms = stack->config.drain_ms;
    if (!read_admin(stack, ret_error) || !family_open(&stack->family, ret_error)) {
        stack_close(stack);
        return false;
    }
    return true;
}

struct child *stack_add(struct stack *stack, enum program program) {
    struct child *child = family_add(&stack->family, program, program_files[program]);
    inheritance_append(program, inheritance_has_own_login(program), &child->variables);
    words_add(&child->variables, SUPERVISOR_VARIABLE "=%s", getenv("NOTIFY_SOCKET") ? "serve-unit" : "serve");
    // Each process has its own metrics, so they take consecutive ports.
    if (stack->admin_port != 0) {
        words_add(&child->arguments, strchr(stack->admin_host, ':') ? "--admin-listen=[%s]:%d" : "--admin-listen=%s:%d",
                  stack->admin_host, stack->admin_port + (int)program);
    }
    return child;
}

bool stack_apply(struct stack *stack, const struct cli *cli) {
    if (!option_given(cli, "apply")) {
        return true;
    }
    struct child *apply = family_add(&stack->family, PROGRAM_CLI, "rowbell apply");
    apply->once = true;
    inheritance_append(PROGRAM_CLI, false, &apply->variables);
    words_add(&apply->arguments, "release");
    words_add(&apply->arguments, "--check-environment");
    words_add(&apply->arguments, "--file=%s", option_value(cli, "apply"));
    if (option_given(cli, "no-roles")) {
        words_add(&apply->arguments, "--no-roles");
    }
    words_add(&apply->arguments, "--no-wait");
    words_add(&apply->arguments, "--skip-broken"); // a restart must still deliver everything else
    return family_start(&stack->family, apply);
}

bool stack_start_on(struct stack *stack, const char *listen, struct child *gateway, struct child *portal) {
    if (portal) {
        portal->front = gateway;
        words_add(&portal->arguments, "--base-path=" PORTAL_PATH);
        words_add(&portal->arguments, "--listen=%s", gateway ? "127.0.0.1:0" : listen);
        if (!family_start(&stack->family, portal)) {
            return false;
        }
    }
    if (!gateway) {
        return true;
    }
    words_add(&gateway->arguments, "--listen=%s", listen);
    if (portal && portal->ready) {
        words_add(&gateway->arguments, "--forward-portal=%s", portal->address);
    }
    return family_start(&stack->family, gateway);
}

void stack_close(struct stack *stack) {
    uv_run(&stack->loop, UV_RUN_DEFAULT);
    uv_loop_close(&stack->loop);
    config_free(&no_flags, &stack->config);
}
