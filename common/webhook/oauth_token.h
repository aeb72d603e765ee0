// oauth_token: an access token. It is read from a token server's answer (RFC 6749, section 5), and can be hidden in
// other texts. Pure.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

enum {
    OAUTH_ANSWER_MOST_BYTES = 65536,
    OAUTH_TOKEN_MOST_BYTES = 8192,
    OAUTH_LIFETIME_DEFAULT_S = 3600, // without a usable expires_in
    OAUTH_LIFETIME_MOST_S = 86400,
};

struct oauth_token {
    struct buffer header; // "authorization: Bearer ..."
    uint64_t lifetime_ms;

    // Private.
    int references;
    size_t piece_bytes, piece_count;
    uint64_t pieces[]; // each run of piece_bytes bytes of the token, sorted
};

// How a token server has refused a request.
struct oauth_refusal {
    int status;        // 0 if it has not
    const char *error; // an error code that OAuth2 defines, or NULL. Static storage.
};

// Returns an owned token, or NULL with ERROR_PROTOCOL. The error quotes nothing of the answer but the refusal, which is
// written only if there is one.
struct oauth_token *oauth_token_read(int status, const char *body, size_t length, struct oauth_refusal *ret_refusal,
                                     struct error *ret_error);
struct oauth_token *oauth_token_ref(struct oauth_token *token);
void oauth_token_unref(struct oauth_token *token); // NULL is allowed

// Finds the token in `text`, and any 8 consecutive characters of it, because an echo may be cut off or partly escaped.
// Writes * at those places of `copy`, which is as long as the text.
void oauth_token_hide(const struct oauth_token *token, const char *text, char *copy);
