// This module forks by itself, because uv_spawn cannot tell the guard about a group before the command runs, and reaps
// the command before its group can be killed safely.
#include "cli/worker/child.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

// CHILD_MAX entries, in memory that is shared with the guard, and with each child until its exec.
static volatile struct group {
    pid_t id; // 0: unused
    int exec_errno;
} *groups;

struct child {
    volatile struct group *group;
    int stderr_fd;
    uv_poll_t poll;
    struct last_words words;
};

// Nothing is written to the pipe, so the read returns when the runner is gone.
[[noreturn]] static void guard(int pipe_fd) {
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, nullptr);
    char byte;
    while (read(pipe_fd, &byte, 1) < 0 && errno == EINTR) {
    }
    for (int i = 0; i < CHILD_MAX; i++) {
        if (groups[i].id > 0) {
            kill(-groups[i].id, SIGKILL);
        }
    }
    _exit(0);
}

bool child_guard_start(struct error *ret_error) {
    int ends[2] = {-1, -1};
    groups = mmap(nullptr, CHILD_MAX * sizeof *groups, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pid = groups != MAP_FAILED && pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (pid < 0) {
        return error_set(ret_error, ERROR_IO, "cannot start a process: %m");
    }
    if (pid == 0) {
        close(ends[1]);
        guard(ends[0]);
    }
    setpgid(pid, pid); // it must survive a signal to our group
    close(ends[0]);
    return true;
}

static bool is_ours(const char *variable) {
    static const char *const prefixes[] = {
        "ROWBELL_",
        "DATABASE_URL=",
        "DATABASE_URL_FILE=",
        "DIRECT_DATABASE_URL=",
        "DIRECT_DATABASE_URL_FILE=",
        "REDIS_URL=",
        "REDIS_URL_FILE=",
        "PGPASS",
        "PGSERVICE",
        "PGSSLKEY",
        "CREDENTIALS_DIRECTORY=",
    };
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        if (strncmp(variable, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_replaced(const char *variable, const struct buffer *variables) {
    size_t name_length = strcspn(variable, "=") + 1;
    for (const char *at = variables->bytes; at < variables->bytes + variables->length; at += strlen(at) + 1) {
        if (strncmp(at, variable, name_length) == 0) {
            return true;
        }
    }
    return false;
}

// Returns an owned array of views that ends with NULL.
static char **environment_new(const struct buffer *variables) {
    struct buffer array = {0};
    for (char **variable = environ; *variable; variable++) {
        if (!is_ours(*variable) && !is_replaced(*variable, variables)) {
            buffer_append(&array, (void *)variable, sizeof(char *));
        }
    }
    for (char *at = variables->bytes; at < variables->bytes + variables->length; at += strlen(at) + 1) {
        buffer_append(&array, (void *)&at, sizeof(char *));
    }
    buffer_append(&array, (void *)&(char *){nullptr}, sizeof(char *));
    return (char **)array.bytes;
}

// Forks and executes. Signals are blocked meanwhile, because our handlers would report the child's signals to our loop.
[[nodiscard]] static bool spawn(volatile struct group *group, char *const *argv, char *const *environment, int stdin_fd,
                                int stderr_fd) {
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    group->exec_errno = 0;
    pid_t pid = fork();
    if (pid >= 0) {
        // Both sides do this, so it is done whichever runs first.
        setpgid(pid, 0);
        group->id = pid > 0 ? pid : getpid();
    }
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL); // in case the guard is killed too
        for (int number = 1; number < NSIG; number++) {
            signal(number, SIG_DFL);
        }
        sigprocmask(SIG_UNBLOCK, &all, nullptr);
        dup2(stdin_fd, STDIN_FILENO);
        dup2(stderr_fd, STDERR_FILENO);
        execvpe(argv[0], argv, environment);
        group->exec_errno = errno;
        _exit(127);
    }
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return pid > 0;
}

// Copies the pipe's content to our stderr, and keeps its last words.
static void read_stderr(struct child *child) {
    char bytes[65536]; // the capacity of a pipe
    ssize_t length = read(child->stderr_fd, bytes, sizeof bytes);
    if (length == 0) {
        uv_poll_stop(&child->poll);
    } else if (length > 0) {
        fwrite(bytes, 1, (size_t)length, stderr);
        last_words_add(&child->words, bytes, (size_t)length);
    }
}

static void on_stderr(uv_poll_t *poll, int status, int events) {
    read_stderr(poll->data);
}

static void close_if_open(int fd) {
    if (fd >= 0) {
        close(fd);
    }
}

struct child *child_start(uv_loop_t *loop, char *const *argv, const char *input, const struct buffer *variables,
                          struct error *ret_error) {
    volatile struct group *group = groups;
    while (group->id != 0) {
        group++;
        assert(group < groups + CHILD_MAX);
    }
    char **environment = environment_new(variables);
    struct child *child = nullptr;
    // The input is a file in memory, so we never wait for the command to read it.
    int stdin_fd = memfd_create("event", MFD_CLOEXEC), ends[2] = {-1, -1};
    size_t length = strlen(input);
    if (stdin_fd >= 0 && pwrite(stdin_fd, input, length, 0) == (ssize_t)length && pipe2(ends, O_CLOEXEC) == 0 &&
        spawn(group, argv, environment, stdin_fd, ends[1])) {
        child = memory_alloc(sizeof *child);
        *child = (struct child){.group = group, .stderr_fd = ends[0], .poll.data = child};
        uv_poll_init(loop, &child->poll, child->stderr_fd); // makes it non-blocking
        uv_poll_start(&child->poll, UV_READABLE, on_stderr);
    } else {
        error_set(ret_error, ERROR_IO, "cannot run %s: %m", argv[0]);
        close_if_open(ends[0]);
    }
    close_if_open(stdin_fd);
    close_if_open(ends[1]);
    free((void *)environment);
    return child;
}

void child_signal(const struct child *child, int number) {
    kill(-child->group->id, number);
}

static void describe_end(struct child *child, const siginfo_t *exited, struct child_end *ret_end) {
    ret_end->status = exited->si_code == CLD_EXITED ? exited->si_status : -1;
    const char *words = last_words_text(&child->words);
    if (child->group->exec_errno != 0) {
        words = strerror(child->group->exec_errno);
    } else if (ret_end->status < 0 || *words == '\0') { // what a killed command printed last may be unrelated
        char how[32];
        snprintf(how, sizeof how, "%s %d", ret_end->status < 0 ? "killed by signal" : "exit status", exited->si_status);
        last_words_add(&child->words, how, strlen(how));
        words = last_words_text(&child->words);
    }
    snprintf(ret_end->error, sizeof ret_end->error, "%s", words);
}

bool child_reap(struct child *child, struct child_end *ret_end) {
    siginfo_t exited = {0};
    // WNOWAIT keeps the group's id from being reused until the group is killed.
    if (waitid(P_PID, (id_t)child->group->id, &exited, WEXITED | WNOHANG | WNOWAIT) != 0 || exited.si_pid == 0) {
        return false;
    }
    child_signal(child, SIGKILL);
    read_stderr(child);
    describe_end(child, &exited, ret_end);
    child->group->id = 0;
    waitpid(exited.si_pid, nullptr, 0);

    struct closing *closing = closing_begin(free, child, nullptr, nullptr);
    closing_handle(closing, &child->poll);
    close(child->stderr_fd);
    closing_done(closing);
    return true;
}

static bool is_command(pid_t pid) {
    for (int i = 0; i < CHILD_MAX; i++) {
        if (groups[i].id == pid) {
            return true;
        }
    }
    return false;
}

void child_reap_orphans(void) {
    for (;;) {
        siginfo_t exited = {0};
        // A command that has just ended hides the others, but its SIGCHLD brings us here again.
        if (waitid(P_ALL, 0, &exited, WEXITED | WNOHANG | WNOWAIT) != 0 || exited.si_pid == 0 ||
            is_command(exited.si_pid)) {
            return;
        }
        waitpid(exited.si_pid, nullptr, 0);
    }
}
