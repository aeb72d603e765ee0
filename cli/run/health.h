// health: the port of a `rowbell serve` that has neither a gateway nor a portal. It runs as a child without settings,
// so that no process with a secret reads requests from the internet. It lives only while the other children do.
#pragma once
#include "common/base/error.h"

bool health_run(const char *listen, struct error *ret_error); // returns only if it cannot listen
