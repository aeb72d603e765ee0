// family: the child processes of `rowbell dev` and `rowbell serve`. They start one after another, and end together.
//
// The first SIGTERM or SIGINT drains them, and the second kills them. If one ends, the others are drained. If this
// process is killed, they drain by themselves.
#pragma once
#include "cli/run/program.h"
#include "cli/run/readiness.h"
#include <signal.h>
#include <uv.h>

struct child {
    const char *name; // for messages: "rowbell-relay"
    enum program program;
    struct words arguments, variables; // owned
    bool once;                         // it does a task, and ends
    bool needs_login;                  // the family ends if only a restart can replace its refused password
    const char *optional;              // the family goes on without it, and says this; NULL: it is needed
    const struct child *front;         // forwards requests to it, and so must end first; may be NULL

    pid_t pid; // 0: not running
    bool ready, told_to_stop;
    char address[80]; // where it listens, once it is ready
};

struct family {
    uv_loop_t *loop;
    void (*on_start)(const struct child *child);
    bool passes_hangup; // SIGHUP goes to the children; else it ends this process
    long drain_ms;      // a child that takes much longer to stop is killed

    struct child children[PROGRAMS + 2]; // besides the processes: apply, and the health check
    int count;
    bool stopping, signalled;
    const struct child *failed; // the first that ended wrongly; may be NULL
    int failed_status;          // as waitpid gives it
    struct error error;         // why a child could not be started, or needs a restart
    struct readiness readiness;
    sigset_t signals;
    int signal_fd;
    uv_poll_t signal_poll, readiness_poll;
    uv_timer_t deadline;
};

// The caller has set the first four fields, and zeroed the rest. The signals stay blocked from now on.
[[nodiscard]] bool family_open(struct family *family, struct error *ret_error);
struct child *family_add(struct family *family, enum program program, const char *name);
// Runs the loop until the child is ready or has ended. False if the family is stopping, for whatever reason.
[[nodiscard]] bool family_start(struct family *family, struct child *child);
// Runs the loop until all children have ended, and closes the family. False unless a signal has stopped them cleanly.
[[nodiscard]] bool family_wait(struct family *family, struct error *ret_error);
