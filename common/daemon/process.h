// process: the parts that all daemons share: flags, log, loop, signals, admin endpoint, exit status.
//
//   int main(int argc, char **argv) {
//       struct relay_config config;
//       struct process process;
//       if (!process_init(&process, &program, argc, argv, &config)) return process.exit_status;
//       ... process.on_stop = stop; process.stop_arg = relay; start things on process.loop ...
//       return process_run(&process);
//   }
//
// The first SIGTERM or SIGINT calls on_stop once. on_stop closes everything that it owns; process_run returns when the
// loop has no handle left. A second signal, or `--drain` + 2 s, ends the process at once with status 1. The admin
// endpoint is closed before on_stop and `admin` is NULL from then on: read it from here each time, keep no copy.
#pragma once
#include "common/base/config.h"
#include "common/base/error.h"
#include <uv.h>

struct admin_endpoint;

// Call first in main if the program holds secrets: no core file, no debugger. Not with ROWBELL_ALLOW_CORE_DUMPS=1, nor
// under the sanitizers. process_init does it.
void process_keep_memory_private(void);
void process_start_log(const char *name, const struct config_common *config); // process_init does it too

struct process {
    uv_loop_t loop;
    const struct config_program *program;
    struct config_common *config;
    struct admin_endpoint *admin; // started by process_init; routes: common/daemon/admin_endpoint.h
    void (*on_stop)(void *arg);
    void *stop_arg;
    bool stopping;
    bool awaits_signal; // its supervisor has stopped it, so the next SIGTERM is not a second one
    int exit_status;
    struct error problem; // see process_check_problem
    uv_signal_t signals[3];
    uv_timer_t drain_timer;
};

// Parses flags (exit_status 0 for --help, 2 for a usage error, printed to stderr; a missing database URL is a usage
// error), sets up log, ignores SIGPIPE, raises RLIMIT_NOFILE, initialises the loop, binds the admin listener (a taken
// port is a one-line error). On false, main must return exit_status.
[[nodiscard]] bool process_init(struct process *process, const struct config_program *program, int argc, char **argv,
                                void *config);
// Ends the process with this error: one line on stderr "rowbell-relay: TEXT", exit status by error_exit_status.
// Calls on_stop, as a signal would.
void process_fail(struct process *process, const struct error *error);
void process_stop(struct process *process); // like SIGTERM, from inside (--once)
[[nodiscard]] int process_run(struct process *process);
