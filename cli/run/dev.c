// dev: runs relay, dispatcher, gateway and portal as child processes, for application development.
//
// Each child has its own process group, so Ctrl-C reaches only this process, which signals each child once. The first
// signal drains them; the second ends them at once. If one child exits, the others are stopped. If this process is
// killed, the children end too.
//
// Many applications do not use the portal, so it must never be in their way. It starts when the others have their ports
// and connections, and unless --portal-listen asks for it, it takes a free port and they go on without it.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/run/inbox.h"
#include "cli/run/program.h"
#include "cli/run/readiness.h"
#include "cli/sql.h"
#include "common/base/memory.h"
#include "common/daemon/supervisor.h"
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

enum { GATEWAY_PORT = 8080 };

struct child {
    char **arguments;
    int argument_count;
    char path[PATH_MAX];
    pid_t pid; // 0: not running
    bool ready;
    char address[80]; // where it listens, once it is ready
};

struct watch {
    struct child *children;
    int signal_fd;
    sigset_t signals;
    bool ok, stopping;
    struct error *error;
    struct readiness readiness;
    const char *portal_listen; // may be NULL
    const char *next_step;
};

static bool add_argument(void *arg, const char *value) {
    struct child *child = arg;
    child->arguments = memory_resize(child->arguments, (size_t)child->argument_count + 1, sizeof *child->arguments);
    child->arguments[child->argument_count++] = memory_copy_text(value);
    return true;
}

struct repeated {
    struct child *child;
    const char *flag;
};

static bool add_flag(void *arg, const char *value) {
    struct repeated *repeated = arg;
    return add_argument(repeated->child, repeated->flag) && add_argument(repeated->child, value);
}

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

// A developer's endpoints and pages are on the same machine.
static void command_lines(struct cli *cli, struct child children[PROGRAMS]) {
    struct child *dispatcher = &children[PROGRAM_DISPATCHER], *gateway = &children[PROGRAM_GATEWAY];
    add_flag(&(struct repeated){dispatcher, "--allow-egress"}, "127.0.0.0/8");
    add_flag(&(struct repeated){dispatcher, "--allow-egress"}, "::1");
    option_each(cli, "allow-egress", ',', add_flag, &(struct repeated){dispatcher, "--allow-egress"});
    const char *variable = getenv("ROWBELL_LISTEN");
    if (option_given(cli, "listen")) {
        add_flag(&(struct repeated){gateway, "--listen"}, option_value(cli, "listen"));
    } else if ((!variable || variable[0] == '\0') && port_is_busy(GATEWAY_PORT)) {
        printf("port %d is busy, so the gateway takes a free one; choose it with --listen\n", GATEWAY_PORT);
        add_flag(&(struct repeated){gateway, "--listen"}, "127.0.0.1:0");
    }
    option_each(cli, "cors-origin", ',', add_flag, &(struct repeated){gateway, "--cors-origin"});
    add_argument(gateway, "--auth");
    add_argument(gateway, "none"); // on the loopback address
    add_argument(gateway, "--demo");

    struct child *portal = &children[PROGRAM_PORTAL];
    option_each(cli, "cors-origin", ',', add_flag, &(struct repeated){portal, "--allow-origin"});
    add_argument(portal, "--database-connections=2");
    add_argument(portal, "--allow-privileged-login"); // on the loopback address
}

static bool child_start(struct watch *watch, int program, struct error *ret_error) {
    struct child *child = &watch->children[program];
    pid_t parent = getpid();
    child->pid = fork();
    if (child->pid < 0) {
        child->pid = 0;
        return error_set(ret_error, ERROR_IO, "fork: %m");
    }
    if (child->pid > 0) {
        printf("rowbell-%s runs as process %d\n", program_names[program], (int)child->pid);
        fflush(stdout);
        return true;
    }
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) {
        _exit(1);
    }
    sigprocmask(SIG_UNBLOCK, &watch->signals, NULL);
    setenv("NOTIFY_SOCKET", watch->readiness.name, 1);
    if (program == PROGRAM_PORTAL) {
        program_unset_secrets();
    }
    char **argv = memory_alloc(((size_t)child->argument_count + 2) * sizeof *argv);
    argv[0] = child->path;
    for (int i = 0; i < child->argument_count; i++) {
        argv[i + 1] = child->arguments[i];
    }
    execv(child->path, argv);
    fprintf(stderr, "%s: %s\n", child->path, strerror(errno));
    _exit(127);
}

static void stop_all(struct child children[PROGRAMS]) {
    for (int i = 0; i < PROGRAMS; i++) {
        if (children[i].pid > 0) {
            kill(children[i].pid, SIGTERM);
        }
    }
}

static int running(const struct child children[PROGRAMS]) {
    int count = 0;
    for (int i = 0; i < PROGRAMS; i++) {
        count += children[i].pid > 0;
    }
    return count;
}

static void print_ready(const struct watch *watch) {
    const struct child *gateway = &watch->children[PROGRAM_GATEWAY], *portal = &watch->children[PROGRAM_PORTAL];
    printf("\nRowbell is ready. %s\n"
           "  watch changes:   http://%s/\n"
           "  follow them:     curl -N http://%s/events\n"
           "  see deliveries:  rowbell console\n",
           watch->next_step, gateway->address, gateway->address);
    if (portal->ready) {
        printf("  customer portal: http://%s (rowbell.portal_link makes a link to it)\n", portal->address);
    } else {
        puts("  customer portal: it could not start; the reason is above");
    }
    puts("Ctrl-C stops it.\n");
    fflush(stdout);
    supervisor_notify("READY=1");
}

static void start_portal(struct watch *watch) {
    struct child *portal = &watch->children[PROGRAM_PORTAL];
    add_flag(&(struct repeated){portal, "--listen"}, watch->portal_listen ? watch->portal_listen : "127.0.0.1:0");
    struct error error;
    if (!program_find("portal", portal->path, &error) || !child_start(watch, PROGRAM_PORTAL, &error)) {
        fprintf(stderr, "rowbell: %s\n", error.text);
        print_ready(watch);
    }
}

// Handles the exit of a child. The first unexpected or failed exit becomes the command's error.
static void on_child_exit(struct watch *watch, int program, int status) {
    bool optional = program == PROGRAM_PORTAL && !watch->portal_listen;
    bool clean = WIFEXITED(status) && WEXITSTATUS(status) == 0;
    if ((watch->stopping && (clean || optional)) || !watch->ok) {
        return;
    }
    if (!optional) {
        watch->ok = error_set(watch->error, ERROR_IO, "rowbell-%s ended with %s %d, so the others were stopped",
                              program_names[program], WIFEXITED(status) ? "status" : "signal",
                              WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    } else if (watch->children[program].ready) {
        fputs("rowbell: the portal has ended; the other processes go on\n", stderr);
    } else {
        print_ready(watch);
    }
}

static void reap(struct watch *watch) {
    for (int i = 0; i < PROGRAMS; i++) {
        struct child *child = &watch->children[i];
        int status;
        if (child->pid != 0 && waitpid(child->pid, &status, WNOHANG) == child->pid) {
            child->pid = 0;
            on_child_exit(watch, i, status);
        }
    }
}

static void on_readiness(uv_poll_t *poll, int status, int events) {
    struct watch *watch = poll->data;
    struct readiness_news news;
    if (!readiness_read(&watch->readiness, &news)) {
        return;
    }
    int ready = 0;
    bool changed = false;
    for (struct child *child = watch->children; child < watch->children + PROGRAMS; child++) {
        if (child->pid != 0 && child->pid == news.pid && !child->ready) {
            child->ready = changed = true;
            memcpy(child->address, news.address, sizeof child->address);
        }
        ready += child->ready;
    }
    if (!changed || watch->stopping) {
        return;
    }
    if (ready == PROGRAMS) {
        print_ready(watch);
    } else if (ready == PROGRAMS - 1) {
        start_portal(watch);
    }
}

static void on_signal(uv_poll_t *poll, int status, int events) {
    struct watch *watch = poll->data;
    struct signalfd_siginfo received;
    if (read(watch->signal_fd, &received, sizeof received) < 0) {
        return;
    }
    reap(watch);
    if (received.ssi_signo != SIGCHLD || (!watch->ok && !watch->stopping)) {
        watch->stopping = true;
        stop_all(watch->children);
    }
}

// Runs the loop until all children have exited.
static bool run_children(uv_loop_t *loop, struct child children[PROGRAMS], const char *portal_listen,
                         const char *next_step, struct error *ret_error) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGCHLD);
    struct watch watch = {children,
                          signalfd(-1, &signals, SFD_CLOEXEC),
                          signals,
                          .ok = true,
                          .portal_listen = portal_listen,
                          .error = ret_error,
                          .next_step = next_step};
    if (watch.signal_fd < 0) {
        return error_set(ret_error, ERROR_IO, "signalfd: %m");
    }
    if (!readiness_open(&watch.readiness, ret_error)) {
        close(watch.signal_fd);
        return false;
    }
    sigprocmask(SIG_BLOCK, &signals, NULL);
    for (int i = 0; i < PROGRAM_PORTAL && watch.ok; i++) {
        watch.ok = child_start(&watch, i, ret_error);
    }
    if (!watch.ok) {
        watch.stopping = true;
        stop_all(children);
    }
    uv_poll_t poll = {.data = &watch}, readiness_poll = {.data = &watch};
    uv_poll_init(loop, &readiness_poll, watch.readiness.fd);
    uv_poll_start(&readiness_poll, UV_READABLE, on_readiness);
    uv_poll_init(loop, &poll, watch.signal_fd);
    uv_poll_start(&poll, UV_READABLE, on_signal);
    while (running(children) > 0) {
        uv_run(loop, UV_RUN_ONCE);
    }
    uv_close((uv_handle_t *)&poll, NULL);
    uv_close((uv_handle_t *)&readiness_poll, NULL);
    uv_run(loop, UV_RUN_NOWAIT); // finishes the close
    readiness_close(&watch.readiness);
    close(watch.signal_fd);
    return watch.ok;
}

static const char *find_next_step(struct cli *cli) {
    PGresult *tables = NULL;
    struct error ignored; // the login may lack the right, and this is only advice
    bool none = cli_query(cli, &sql_generate_client, 0, NULL, &tables, &ignored) && PQntuples(tables) == 0;
    PQclear(tables);
    return none ? "No table is published yet: run `rowbell publish TABLE` in another terminal, then change a row."
                : "Change a row of a published table.";
}

bool run_dev(struct cli *cli, struct error *ret_error) {
    struct child children[PROGRAMS] = {0};
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error)) { // one clear error instead of one from each child
        return false;
    }
    for (int i = 0; i < PROGRAM_PORTAL; i++) {
        if (!program_find(program_names[i], children[i].path, ret_error)) {
            return false;
        }
    }
    program_export_database_url(cli);
    command_lines(cli, children);

    uv_loop_t loop;
    uv_loop_init(&loop);
    signal(SIGPIPE, SIG_IGN);
    struct inbox inbox = {0};
    bool ok = !option_given(cli, "inbox") || inbox_init(&inbox, &loop, cli, ret_error);
    const char *next_step = find_next_step(cli);
    cli_disconnect(cli);
    ok = ok && run_children(&loop, children, option_value(cli, "portal-listen"), next_step, ret_error);
    inbox_close(&inbox, cli);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    for (int i = 0; i < PROGRAMS; i++) {
        for (int k = 0; k < children[i].argument_count; k++) {
            free(children[i].arguments[k]);
        }
        free(children[i].arguments);
    }
    return ok;
}
