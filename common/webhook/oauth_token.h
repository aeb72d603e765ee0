// oauth_token: an access token. It is read from a token server's answer (RFC 6749, section 5), and can be hidden in
// other texts. Pure.
#pragma once
#include "common/base/buffer.h"
#include "common/http/http_client.h"

constexpr int OAUTH_ANSWER_MOST_BYTES = 65536;
constexpr int OAUTH_TOKEN_MOST_BYTES = 8192;
constexpr int OAUTH_LIFETIME_DEFAULT_S = 3600; // without a usable expires_in
constexpr int OAUTH_LIFETIME_MOST_S = 86400;

struct oauth_token {
    struct buffer header; // "authorization: Bearer ..."
    uint64_t lifetime_ms;

    // Private.
    int references;
    size_t piece_bytes, piece_count;
    uint64_t pieces[]; // each run of piece_bytes bytes of the token, sorted
};

// Why there is no token. It quotes nothing of the answer but its status and a standard error code.
struct oauth_failure {
    int status;        // with which the token server has refused, or 0
    const char *error; // a name of common/rules/token_errors.def. Static storage.
    bool has_cost;     // the server has reported a success, so it may count or bill a token
    char text[200];
};

#define ROW(constant, ...) extern const char TOKEN_ERROR_##constant[];
#define STANDARD ROW
#include "common/rules/token_errors.def"
#undef STANDARD
#undef ROW

// Takes the outcome of a token request. Returns an owned token, or NULL and the failure.
[[nodiscard]] struct oauth_token *oauth_token_read(const struct http_outcome *outcome,
                                                   struct oauth_failure *ret_failure);
struct oauth_token *oauth_token_ref(struct oauth_token *token);
void oauth_token_unref(struct oauth_token *token); // NULL is allowed

// Finds the token in `text`, and any 8 consecutive characters of it, because an echo may be cut off or partly escaped.
// Writes * at those places of `copy`, which is as long as the text.
void oauth_token_hide(const struct oauth_token *token, const char *text, char *copy);
