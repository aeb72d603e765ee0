// dev: runs relay, dispatcher, gateway and portal for application development.
//
// Many applications do not use the portal, so it must never be in their way. It starts when the others have their ports
// and connections, and unless --portal-listen asks for it, it takes a free port and they go on without it. In a
// container, it shares the gateway's port.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/run/inbox.h"
#include "cli/run/stack.h"
#include "cli/sql.h"
#include "common/base/variables.h"
#include "common/daemon/supervisor.h"
#include "common/http/portal_http.h"
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool port_is_busy(uint16_t port) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)); // as the gateway does
    bool busy = bind(fd, (struct sockaddr *)&address, sizeof address) != 0 && errno == EADDRINUSE;
    close(fd);
    return busy;
}

[[nodiscard]] static bool listen_find(const struct cli *cli, struct buffer *ret_listen, struct error *ret_error) {
    bool container = option_given(cli, "container");
    if (container && option_given(cli, "portal-listen")) {
        return error_set(ret_error, ERROR_USAGE,
                         "with --container, the portal is below " PORTAL_PATH "/ of --listen: remove --portal-listen");
    }
    if (!stack_listen(cli, ret_listen, ret_error)) {
        return false;
    }
    if (ret_listen->length == 0) {
        bool busy = !container && port_is_busy(STACK_PORT);
        if (busy) {
            printf("port %d is busy, so the gateway takes a free one; choose it with --listen\n", STACK_PORT);
        }
        buffer_format(ret_listen, "%s:%d", container ? "0.0.0.0" : "127.0.0.1", busy ? 0 : STACK_PORT);
    }
    char host[64];
    int port;
    return config_parse_address(ret_listen->bytes, host, sizeof host, &port, ret_error) &&
           (container || config_is_loopback(host) || variables_has("allow-anonymous", 0) ||
            error_set(ret_error, ERROR_REFUSED,
                      "%s is not a loopback address, and dev shows every change to everybody: in a container, add "
                      "--container; for production, use rowbell serve",
                      ret_listen->bytes));
}

struct repeated {
    struct child *child;
    const char *flag;
};

static bool add_flag(void *arg, const char *value) {
    struct repeated *repeated = arg;
    words_add(&repeated->child->arguments, "--%s=%s", repeated->flag, value);
    return true;
}

static void pass_list(const struct cli *cli, const char *ours, struct child *child, const char *theirs) {
    option_each(cli, ours, ',', add_flag, &(struct repeated){child, theirs});
}

static void print_start(const struct child *child) {
    printf("%s runs as process %d\n", child->name, (int)child->pid);
    fflush(stdout);
}

static void print_ready(const struct child *gateway, const struct child *portal, const char *next_step) {
    bool container = portal->front != nullptr;
    char address[sizeof gateway->address + 16];
    snprintf(address, sizeof address, "%s%s", container ? "127.0.0.1" : "",
             container ? strrchr(gateway->address, ':') : gateway->address);
    printf("\nRowbell is ready. %s\n"
           "  watch changes:   http://%s/\n"
           "  follow them:     curl -N http://%s/events\n"
           "  see deliveries:  rowbell %s\n",
           next_step, address, address, container ? "attempt list" : "console");
    if (portal->ready) {
        printf("  customer portal: http://%s%s (rowbell.portal_link makes a link to it)\n",
               container ? address : portal->address, container ? PORTAL_PATH : "");
    } else {
        puts("  customer portal: it could not start; the reason is above");
    }
    puts("Ctrl-C stops it.\n");
    fflush(stdout);
    supervisor_notify("READY=1");
}

[[nodiscard]] static bool start_web(struct stack *stack, const struct cli *cli, const char *listen,
                                    struct child *gateway, struct child *portal) {
    const char *portal_listen = option_value(cli, "portal-listen");
    portal->optional = portal_listen ? nullptr : "the portal has ended; the other processes go on";
    if (option_given(cli, "container")) {
        fprintf(stderr,
                "rowbell: warning: everybody who reaches %s sees every change, without a login. Publish this port only "
                "on 127.0.0.1, and use rowbell serve in production\n",
                listen);
        words_add(&gateway->arguments, "--allow-anonymous");
        return stack_start_on(stack, listen, gateway, portal);
    }
    words_add(&portal->arguments, "--listen=%s", portal_listen ? portal_listen : "127.0.0.1:0");
    return stack_start_on(stack, listen, gateway, nullptr) && family_start(&stack->family, portal);
}

// A developer's endpoints and pages are on the same machine.
static void start(struct stack *stack, const struct cli *cli, const char *listen, const char *next_step) {
    struct child *dispatcher = stack_add(stack, PROGRAM_DISPATCHER);
    words_add(&dispatcher->arguments, "--development");
    words_add(&dispatcher->arguments, "--allow-egress=127.0.0.0/8,::1");
    pass_list(cli, "allow-egress", dispatcher, "allow-egress");
    words_add(&dispatcher->arguments, "--allow-customer-egress=127.0.0.0/8,::1");
    pass_list(cli, "allow-customer-egress", dispatcher, "allow-customer-egress");

    struct child *gateway = stack_add(stack, PROGRAM_GATEWAY);
    pass_list(cli, "cors-origin", gateway, "cors-origin");
    pass_list(cli, "allow-host", gateway, "allow-host");
    words_add(&gateway->arguments, "--auth=none");
    words_add(&gateway->arguments, "--demo");

    struct child *portal = stack_add(stack, PROGRAM_PORTAL);
    pass_list(cli, "cors-origin", portal, "allow-origin");
    words_add(&portal->arguments, "--database-connections=2");
    words_add(&portal->arguments, "--allow-privileged-login");

    if (family_start(&stack->family, dispatcher) && family_start(&stack->family, stack_add(stack, PROGRAM_RELAY)) &&
        start_web(stack, cli, listen, gateway, portal)) {
        print_ready(gateway, portal, next_step);
    }
}

static const char *find_next_step(struct cli *cli) {
    PGresult *tables = nullptr;
    struct error ignored; // the login may lack the right, and this is only advice
    bool none = cli_query(cli, &sql_generate_client, 0, nullptr, &tables, &ignored) && PQntuples(tables) == 0;
    PQclear(tables);
    return none ? "No table is published yet: run `rowbell publish TABLE` in another terminal, then change a row."
                : "Change a row of a published table.";
}

[[nodiscard]] static bool run(struct stack *stack, struct cli *cli, const char *listen, struct error *ret_error) {
    struct inbox inbox = {0};
    bool ok = true;
    if (stack_apply(stack, cli)) {
        ok = (cli->conn || cli_connect(cli, CONNECT_FOR_WORK, ret_error)) &&
             (!option_given(cli, "inbox") || inbox_init(&inbox, &stack->loop, cli, ret_error));
        const char *next_step = ok ? find_next_step(cli) : nullptr;
        cli_disconnect(cli);
        if (ok) {
            start(stack, cli, listen, next_step);
        }
    }
    ok = family_wait(&stack->family, ret_error) && ok;
    inbox_close(&inbox, cli);
    stack_close(stack);
    return ok;
}

bool run_dev(struct cli *cli, struct error *ret_error) {
    struct stack stack = {.family.on_start = print_start};
    struct buffer listen = {0};
    // Connects while Ctrl-C still interrupts, unless --apply must install the schema first.
    bool ok = (option_given(cli, "apply") || cli_connect(cli, CONNECT_FOR_WORK, ret_error)) &&
              listen_find(cli, &listen, ret_error) && stack_open(&stack, cli, ret_error) &&
              run(&stack, cli, listen.bytes, ret_error);
    buffer_free(&listen);
    return ok;
}
