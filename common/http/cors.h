// cors: which web origins may read our answers (Fetch standard, 3.2). An explicit list; no wildcard.
#pragma once
#include "common/base/buffer.h"
#include "common/base/config.h"

// What a listed origin may do. Both members are whole header lines, each with CRLF.
struct cors_grant {
    const char *always;
    const char *preflight;
};

// Each must be an origin as browsers send it, such as "https://app.example". The error names the flag.
[[nodiscard]] bool cors_check_origins(const char *flag, const struct config_list *origins, struct error *ret_error);
// Appends header lines (each with CRLF) for an answer to a request with this Origin header (NULL if it had none).
// preflight: also what a preflight asks about.
void cors_append_headers(const struct config_list *origins, const struct cors_grant *grant, const char *origin,
                         bool preflight, struct buffer *buffer);
