// process_check: the last part of --check. It opens the database connections that the process would open.
#pragma once
#include "common/daemon/process.h"

struct process_needs {
    bool writes;
    bool session; // the process cannot work with only a transaction pooler
};

// Call this instead of starting the work, then call process_run. The exit status is that of a real start.
void process_check(struct process *process, struct process_needs needs);
// Reports success and stops. For a process that checks its connections itself.
void process_check_pass(struct process *process);
