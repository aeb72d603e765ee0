// cors: which web origins may read the stream (Fetch standard, 3.2). An explicit list; no wildcard.
#pragma once
#include "common/base/buffer.h"
#include "common/base/config.h"
#include <stdbool.h>

// Appends header lines (each with CRLF) for an answer to a request with this Origin header (NULL if it had none).
// preflight: also what a preflight asks about.
void cors_append_headers(const struct config_list *origins, const char *origin, bool preflight, struct buffer *buffer);
