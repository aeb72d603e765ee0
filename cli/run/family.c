#include "cli/run/family.h"
#include "common/daemon/supervisor.h"
#include "common/db/db_dial.h"
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

constexpr int KILL_AFTER_DRAIN_MS = 4000; // a process that is not stuck ends itself 2 s after --drain

// Declares `child`.
#define EACH_CHILD(family)                                                                                             \
    for (struct child *child = (family)->children; child < (family)->children + (family)->count; child++)

// ---- stopping

static void kill_all(struct family *family) {
    EACH_CHILD(family) {
        if (child->pid != 0) {
            kill(child->pid, SIGKILL);
        }
    }
}

static void on_deadline(uv_timer_t *timer) {
    kill_all(timer->data);
}

static void stop(struct family *family) {
    if (!family->stopping) {
        family->stopping = true;
        supervisor_notify("STOPPING=1");
        uv_timer_start(&family->deadline, on_deadline, (uint64_t)family->drain_ms + KILL_AFTER_DRAIN_MS, 0);
    }
    EACH_CHILD(family) {
        if (child->pid != 0 && !child->told_to_stop && !(child->front && child->front->pid != 0)) {
            child->told_to_stop = true;
            kill(child->pid, SUPERVISOR_STOP_SIGNAL);
        }
    }
}

// A child that has no handlers, or has none yet, dies of the request.
static bool stopped_on_request(int status) {
    return WIFEXITED(status) ? WEXITSTATUS(status) == 0
                             : WTERMSIG(status) == SUPERVISOR_STOP_SIGNAL || WTERMSIG(status) == SIGTERM;
}

static void on_child_end(struct family *family, struct child *child, int status) {
    child->pid = 0;
    bool expected = family->stopping ? stopped_on_request(status) : child->once && status == 0;
    if (child->optional) {
        if (child->ready && !family->stopping) {
            fprintf(stderr, "rowbell: %s\n", child->optional);
        }
    } else if (!expected && (!family->failed || stopped_on_request(family->failed_status))) {
        family->failed = child;
        family->failed_status = status;
    }
    if (family->failed || family->stopping) {
        stop(family);
    }
}

// The first process of a container also inherits the orphans of others.
static void reap(struct family *family) {
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        EACH_CHILD(family) {
            if (child->pid == pid) {
                on_child_end(family, child, status);
            }
        }
    }
}

static void pass_hangup(struct family *family) {
    EACH_CHILD(family) {
        if (child->pid != 0 && child->ready && child->program != PROGRAM_CLI && !family->stopping) {
            kill(child->pid, SIGHUP);
        }
    }
}

static void on_signal(uv_poll_t *poll, int status, int events) {
    struct family *family = poll->data;
    struct signalfd_siginfo received;
    while (read(family->signal_fd, &received, sizeof received) > 0) {
        if (received.ssi_signo == SIGCHLD) {
            reap(family);
        } else if (received.ssi_signo == SIGHUP) {
            pass_hangup(family);
        } else if (family->signalled) {
            kill_all(family);
        } else {
            family->signalled = true;
            stop(family);
        }
    }
}

// ---- starting

static void on_readiness(uv_poll_t *poll, int status, int events) {
    struct family *family = poll->data;
    struct readiness_news news;
    if (!readiness_read(&family->readiness, &news)) {
        return;
    }
    EACH_CHILD(family) {
        if (child->pid == 0 || child->pid != news.pid) {
            continue;
        }
        if (news.has_stale_password && child->needs_login && !family->stopping) {
            error_set(&family->error, ERROR_AUTH,
                      "the database has refused the password of %s for %d s, so all processes were stopped: start "
                      "again with the current password. One in DATABASE_URL_FILE can change without a restart",
                      child->name, DB_STALE_PASSWORD_MS / 1000);
            stop(family);
        } else if (news.is_ready && !child->ready) {
            child->ready = true;
            memcpy(child->address, news.address, sizeof child->address);
        }
    }
}

[[nodiscard]] static bool spawn(struct family *family, struct child *child, struct error *ret_error) {
    char path[PATH_MAX];
    if (!program_find(child->program, path, ret_error)) {
        return false;
    }
    pid_t parent = getpid(), pid = fork();
    if (pid != 0) {
        child->pid = pid > 0 ? pid : 0;
        return pid > 0 || error_set(ret_error, ERROR_IO, "fork: %m");
    }
    setpgid(0, 0); // Ctrl-C reaches only the parent, which knows the order
    prctl(PR_SET_PDEATHSIG, SUPERVISOR_STOP_SIGNAL);
    if (getppid() == parent) {
        sigprocmask(SIG_UNBLOCK, &family->signals, nullptr);
        child->arguments.items[0] = path;
        execve(path, child->arguments.items, child->variables.items);
        perror(path);
    }
    _exit(127);
}

struct child *family_add(struct family *family, enum program program, const char *name) {
    assert((size_t)family->count < sizeof family->children / sizeof *family->children);
    struct child *child = &family->children[family->count++];
    *child = (struct child){.name = name, .program = program};
    words_add(&child->arguments, "%s", name);
    words_add(&child->variables, "NOTIFY_SOCKET=%s", family->readiness.name);
    return child;
}

bool family_start(struct family *family, struct child *child) {
    struct error error;
    if (spawn(family, child, &error)) {
        family->on_start(child);
    } else if (child->optional) {
        fprintf(stderr, "rowbell: %s\n", error.text);
    } else {
        family->error = error;
        stop(family);
    }
    while (child->pid != 0 && !child->ready && !family->stopping) {
        uv_run(family->loop, UV_RUN_ONCE);
    }
    return !family->stopping;
}

// ---- the family

bool family_open(struct family *family, struct error *ret_error) {
    signal(SIGPIPE, SIG_IGN);
    signal(SIGCHLD, SIG_DFL); // if our parent ignored it, no child's end would be reported
    sigemptyset(&family->signals);
    sigaddset(&family->signals, SIGINT);
    sigaddset(&family->signals, SIGTERM);
    sigaddset(&family->signals, SIGCHLD);
    if (family->passes_hangup) {
        sigaddset(&family->signals, SIGHUP);
    }
    family->signal_fd = signalfd(-1, &family->signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (family->signal_fd < 0) {
        return error_set(ret_error, ERROR_IO, "signalfd: %m");
    }
    if (!readiness_open(&family->readiness, ret_error)) {
        close(family->signal_fd);
        return false;
    }
    sigprocmask(SIG_BLOCK, &family->signals, nullptr);
    uv_poll_init(family->loop, &family->readiness_poll, family->readiness.fd);
    uv_poll_init(family->loop, &family->signal_poll, family->signal_fd);
    uv_timer_init(family->loop, &family->deadline);
    family->readiness_poll.data = family->signal_poll.data = family->deadline.data = family;
    uv_poll_start(&family->readiness_poll, UV_READABLE, on_readiness);
    uv_poll_start(&family->signal_poll, UV_READABLE, on_signal);
    return true;
}

[[nodiscard]] static bool outcome(const struct family *family, struct error *ret_error) {
    if (family->error.code != ERROR_NONE) {
        return error_set(ret_error, family->error.code, "%s", family->error.text);
    }
    int status = family->failed_status;
    // A platform that signals every process may reach a child first.
    if (!family->failed || (family->signalled && stopped_on_request(status))) {
        return true;
    }
    return error_set(ret_error, ERROR_IO, "%s ended with %s %d%s", family->failed->name,
                     WIFEXITED(status) ? "status" : "signal",
                     WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
                     family->signalled      ? " before it had drained"
                     : family->failed->once ? ", so no process was started"
                                            : ", so the others were stopped");
}

bool family_wait(struct family *family, struct error *ret_error) {
    EACH_CHILD(family) {
        while (child->pid != 0) {
            uv_run(family->loop, UV_RUN_ONCE);
        }
        words_free(&child->arguments);
        words_free(&child->variables);
    }
    uv_close((uv_handle_t *)&family->signal_poll, nullptr);
    uv_close((uv_handle_t *)&family->readiness_poll, nullptr);
    uv_close((uv_handle_t *)&family->deadline, nullptr);
    uv_run(family->loop, UV_RUN_NOWAIT); // finishes the close
    readiness_close(&family->readiness);
    close(family->signal_fd);
    return outcome(family, ret_error);
}
