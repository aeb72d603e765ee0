// health: the port of a `rowbell serve` that has neither a gateway nor a portal. It runs as a child without settings,
// so that no process with a secret reads requests from the internet. It lives only while the other children do.
//
// For /readyz it asks the processes' own /readyz. Requests share one round of questions, so a flood does not reach
// them.
#pragma once
#include "cli/run/program.h"

// admins: the admin address of each process, or NULL if it does not run. Returns only if it cannot listen.
[[nodiscard]] bool health_run(const char *listen, const char *const admins[PROGRAMS], struct error *ret_error);
