// dev: runs relay, dispatcher and gateway as child processes, for application development.
// check: runs one of them with --check.
//
// Each child has its own process group, so Ctrl-C reaches only this process, which signals each child once. The first
// signal drains them; the second ends them at once. If one child exits, the others are stopped. If this process is
// killed, the children end too.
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

enum { CHILDREN = 3, USUAL_PORT = 8080 };

static const char *const names[] = {"relay", "dispatcher", "gateway"};

struct child {
    char **arguments;
    int argument_count;
    char path[PATH_MAX];
    pid_t pid; // 0: not running
    bool ready;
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

static bool usual_port_is_busy(void) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(USUAL_PORT), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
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
static void command_lines(struct cli *cli, struct child children[CHILDREN]) {
    struct child *dispatcher = &children[1], *gateway = &children[2];
    add_flag(&(struct repeated){dispatcher, "--allow-egress"}, "127.0.0.0/8");
    add_flag(&(struct repeated){dispatcher, "--allow-egress"}, "::1");
    option_each(cli, "allow-egress", ',', add_flag, &(struct repeated){dispatcher, "--allow-egress"});
    const char *variable = getenv("ROWBELL_LISTEN");
    if (option_given(cli, "listen")) {
        add_flag(&(struct repeated){gateway, "--listen"}, option_value(cli, "listen"));
    } else if ((!variable || variable[0] == '\0') && usual_port_is_busy()) {
        printf("port %d is busy, so the gateway takes a free one; choose it with --listen\n", USUAL_PORT);
        add_flag(&(struct repeated){gateway, "--listen"}, "127.0.0.1:0");
    }
    option_each(cli, "cors-origin", ',', add_flag, &(struct repeated){gateway, "--cors-origin"});
    add_argument(gateway, "--auth");
    add_argument(gateway, "none"); // on the loopback address
    add_argument(gateway, "--demo");
}

static bool child_start(struct child *child, const char *name, const sigset_t *signals, const char *notify_socket,
                        struct error *ret_error) {
    pid_t parent = getpid();
    child->pid = fork();
    if (child->pid < 0) {
        child->pid = 0;
        return error_set(ret_error, ERROR_IO, "fork: %m");
    }
    if (child->pid > 0) {
        printf("rowbell-%s runs as process %d\n", name, (int)child->pid);
        fflush(stdout);
        return true;
    }
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) {
        _exit(1);
    }
    sigprocmask(SIG_UNBLOCK, signals, NULL);
    setenv("NOTIFY_SOCKET", notify_socket, 1);
    char **argv = memory_alloc(((size_t)child->argument_count + 2) * sizeof *argv);
    argv[0] = child->path;
    for (int i = 0; i < child->argument_count; i++) {
        argv[i + 1] = child->arguments[i];
    }
    execv(child->path, argv);
    fprintf(stderr, "%s: %s\n", child->path, strerror(errno));
    _exit(127);
}

static void stop_all(struct child children[CHILDREN]) {
    for (int i = 0; i < CHILDREN; i++) {
        if (children[i].pid > 0) {
            kill(children[i].pid, SIGTERM);
        }
    }
}

static int running(const struct child children[CHILDREN]) {
    int count = 0;
    for (int i = 0; i < CHILDREN; i++) {
        count += children[i].pid > 0;
    }
    return count;
}

// Reaps the children that exited. The first unexpected or failed exit becomes the command's error.
static void reap(struct child children[CHILDREN], bool stopping, bool *ret_ok, struct error *ret_error) {
    for (int i = 0; i < CHILDREN; i++) {
        int status;
        if (children[i].pid == 0 || waitpid(children[i].pid, &status, WNOHANG) != children[i].pid) {
            continue;
        }
        children[i].pid = 0;
        bool clean = WIFEXITED(status) && WEXITSTATUS(status) == 0;
        if ((stopping && clean) || !*ret_ok) {
            continue;
        }
        *ret_ok = error_set(ret_error, ERROR_IO, "rowbell-%s ended with %s %d, so the others were stopped", names[i],
                            WIFEXITED(status) ? "status" : "signal",
                            WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    }
}

struct watch {
    struct child *children;
    int signal_fd;
    bool ok, stopping;
    struct error *error;
    struct readiness readiness;
    char address[80]; // the gateway's
    const char *next_step;
};

static void print_ready(const struct watch *watch) {
    printf("\nRowbell is ready. %s\n"
           "  watch changes:   http://%s/\n"
           "  follow them:     curl -N http://%s/events\n"
           "  see deliveries:  rowbell console\n"
           "Ctrl-C stops it.\n\n",
           watch->next_step, watch->address, watch->address);
    fflush(stdout);
    supervisor_notify("READY=1");
}

static void on_readiness(uv_poll_t *poll, int status, int events) {
    struct watch *watch = poll->data;
    struct readiness_news news;
    if (!readiness_read(&watch->readiness, &news)) {
        return;
    }
    int ready = 0;
    bool changed = false;
    for (struct child *child = watch->children; child < watch->children + CHILDREN; child++) {
        if (child->pid != 0 && child->pid == news.pid && !child->ready) {
            child->ready = changed = true;
        }
        ready += child->ready;
    }
    if (changed && news.address[0] != '\0') {
        memcpy(watch->address, news.address, sizeof watch->address);
    }
    if (changed && ready == CHILDREN && !watch->stopping) {
        print_ready(watch);
    }
}

static void on_signal(uv_poll_t *poll, int status, int events) {
    struct watch *watch = poll->data;
    struct signalfd_siginfo received;
    if (read(watch->signal_fd, &received, sizeof received) < 0) {
        return;
    }
    reap(watch->children, watch->stopping, &watch->ok, watch->error);
    if (received.ssi_signo != SIGCHLD || (!watch->ok && !watch->stopping)) {
        watch->stopping = true;
        stop_all(watch->children);
    }
}

// Runs the loop until all children have exited.
static bool run_children(uv_loop_t *loop, struct child children[CHILDREN], const char *next_step,
                         struct error *ret_error) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGCHLD);
    struct watch watch = {children, signalfd(-1, &signals, SFD_CLOEXEC), .ok = true, .error = ret_error,
                          .next_step = next_step};
    if (watch.signal_fd < 0) {
        return error_set(ret_error, ERROR_IO, "signalfd: %m");
    }
    if (!readiness_open(&watch.readiness, ret_error)) {
        close(watch.signal_fd);
        return false;
    }
    sigprocmask(SIG_BLOCK, &signals, NULL);
    for (int i = 0; i < CHILDREN && watch.ok; i++) {
        watch.ok = child_start(&children[i], names[i], &signals, watch.readiness.name, ret_error);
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
    struct child children[CHILDREN] = {0};
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error)) { // one clear error instead of one from each child
        return false;
    }
    for (int i = 0; i < CHILDREN; i++) {
        if (!program_find(names[i], children[i].path, ret_error)) {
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
    ok = ok && run_children(&loop, children, next_step, ret_error);
    inbox_close(&inbox, cli);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    for (int i = 0; i < CHILDREN; i++) {
        for (int k = 0; k < children[i].argument_count; k++) {
            free(children[i].arguments[k]);
        }
        free(children[i].arguments);
    }
    return ok;
}

bool run_check(struct cli *cli, struct error *ret_error) {
    for (int i = 0; i < CHILDREN; i++) {
        if (strcmp(cli->arguments[0], names[i]) != 0) {
            continue;
        }
        char path[PATH_MAX];
        if (!program_find(names[i], path, ret_error)) {
            return false;
        }
        program_export_database_url(cli);
        execl(path, path, "--check", (char *)NULL);
        return error_set(ret_error, ERROR_IO, "%s: %m", path);
    }
    return error_set(ret_error, ERROR_USAGE, "check %s: expected relay, dispatcher or gateway", cli->arguments[0]);
}
