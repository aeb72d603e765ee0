// console_child: one command of this program, run for the console's page in a process of its own.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <uv.h>

struct console_child;

struct console_outcome {
    int status;           // the command's exit status
    struct buffer output; // its document, or nothing
    struct buffer error;  // its error message, if any
};

// Starts the command, or returns NULL. `arguments` includes the program's name, ends with NULL and is copied.
// deadline_ms 0 means no limit. After a successful start, on_end is called once, later, and the caller owns the
// outcome's buffers. If `error` is set, the child was killed (time limit, output limit or console_child_stop) and there
// is no outcome.
[[nodiscard]] struct console_child *console_child_start(uv_loop_t *loop, char *const *arguments, unsigned deadline_ms,
                                                        void (*on_end)(void *arg, const struct console_outcome *outcome,
                                                                       const struct error *error),
                                                        void *arg, struct error *ret_error);
void console_child_stop(struct console_child *child);
