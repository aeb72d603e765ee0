// runner: fetches the jobs of a worker subscription and runs a command for each (docs/delivery/workers.md).
#pragma once
#include "common/base/error.h"
#include <stdint.h>

struct runner_options {
    const char *url;
    const char *listen_url; // if it leads to a transaction pooler, the runner only polls
    const char *subscription;
    char *const *argv;
    int concurrency; // 1 to CHILD_MAX
    double rate;     // commands per second; 0: no limit
    uint64_t deadline_ms, lease_ms, try_later_ms, poll_ms;
};

// Runs until SIGTERM or SIGINT, then waits for the running commands; a second signal stops them. It survives outages of
// the database. It fails, after the same wait, if the command cannot be run or the database refuses a statement.
[[nodiscard]] bool runner_run(const struct runner_options *options, struct error *ret_error);
