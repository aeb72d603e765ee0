// child: a command that runs in its own process group. The group is killed when the command ends or this process dies.
#pragma once
#include "cli/worker/last_words.h"
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <uv.h>

constexpr int CHILD_MAX = 256;

struct child;

struct child_end {
    int status;                       // the exit status; -1 after a signal; 127 if the program could not be executed
    char error[LAST_WORDS_BYTES + 1]; // the last words of stderr, or how it ended; valid UTF-8
};

// Starts the guard, a process that kills all groups when this process is gone, even after SIGKILL. Call it once, before
// any connection is open.
[[nodiscard]] bool child_guard_start(struct error *ret_error);

// Starts argv, found by PATH, with `input` on stdin. Its output goes to ours. Its environment is ours without Rowbell's
// settings and credentials, plus `variables`: NAME=VALUE strings, each with its NUL. Returns owned, or NULL (ERROR_IO).
// At most CHILD_MAX may exist.
[[nodiscard]] struct child *child_start(uv_loop_t *loop, char *const *argv, const char *input,
                                        const struct buffer *variables, struct error *ret_error);
void child_signal(const struct child *child, int number); // to the whole group
// Call it after SIGCHLD. Returns true and frees the child if it has ended.
bool child_reap(struct child *child, struct child_end *ret_end);
// Call it after child_reap of every child. As process 1 of a container, we inherit what commands leave behind.
void child_reap_orphans(void);
