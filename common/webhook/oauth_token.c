#include "common/webhook/oauth_token.h"
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include "common/webhook/seal.h"
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

// ---- the token

static uint64_t piece_at(const struct oauth_token *token, const char *text) {
    uint64_t piece = 0;
    memcpy(&piece, text, token->piece_bytes);
    return piece;
}

static int piece_compare(const void *a, const void *b) {
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static struct oauth_token *token_new(const char *text, uint64_t lifetime_ms) {
    size_t length = strlen(text);
    struct oauth_token *token = memory_alloc(sizeof *token + length * sizeof *token->pieces);
    buffer_format(&token->header, "authorization: Bearer %s", text);
    token->lifetime_ms = lifetime_ms;
    token->piece_bytes = MIN(length, sizeof *token->pieces);
    token->piece_count = length - token->piece_bytes + 1;
    for (size_t i = 0; i < token->piece_count; i++) {
        token->pieces[i] = piece_at(token, text + i);
    }
    qsort(token->pieces, token->piece_count, sizeof *token->pieces, piece_compare);
    return oauth_token_ref(token);
}

struct oauth_token *oauth_token_ref(struct oauth_token *token) {
    token->references++;
    return token;
}

void oauth_token_unref(struct oauth_token *token) {
    if (token && --token->references == 0) {
        seal_wipe(&token->header);
        explicit_bzero(token->pieces, token->piece_count * sizeof *token->pieces);
        free(token);
    }
}

void oauth_token_hide(const struct oauth_token *token, const char *text, char *copy) {
    for (size_t i = 0, length = strlen(text); i + token->piece_bytes <= length; i++) {
        uint64_t piece = piece_at(token, text + i);
        if (bsearch(&piece, token->pieces, token->piece_count, sizeof piece, piece_compare)) {
            memset(copy + i, '*', token->piece_bytes);
        }
    }
}

// ---- the answer

// Returns the answer's error code if it is a standard one, or else "". Any other text could quote a secret.
static const char *standard_error(const struct json_value *answer) {
    static const char *const codes[] = {"invalid_request",     "invalid_client",         "invalid_grant",
                                        "unauthorized_client", "unsupported_grant_type", "invalid_scope",
                                        "invalid_target",      "access_denied"};
    const char *given = json_member_text(answer, "error");
    for (size_t i = 0; given && i < sizeof codes / sizeof *codes; i++) {
        if (strcmp(given, codes[i]) == 0) {
            return codes[i];
        }
    }
    return "";
}

static bool fits_header(const char *text) {
    size_t length = 0;
    while (text[length] >= '!' && text[length] <= '~') {
        length++;
    }
    return text[length] == '\0' && length > 0 && length <= OAUTH_TOKEN_MOST_BYTES;
}

// Some servers send the number as a string.
static uint64_t lifetime_ms_of(const struct json_value *answer) {
    const struct json_value *expires_in = json_member(answer, "expires_in");
    double seconds = expires_in && expires_in->text ? strtod(expires_in->text, NULL) : 0;
    return (uint64_t)(1000 * (seconds > 0 ? MIN(seconds, OAUTH_LIFETIME_MOST_S) : OAUTH_LIFETIME_DEFAULT_S));
}

struct oauth_token *oauth_token_read(int status, const char *body, size_t length, struct oauth_refusal *ret_refusal,
                                     struct error *ret_error) {
    struct json_document *document = json_read(body, length, &(struct error){0});
    const struct json_value *answer = document ? json_root(document) : NULL;
    const char *text = json_member_text(answer, "access_token"), *type = json_member_text(answer, "token_type");
    const char *code = standard_error(answer);
    struct oauth_token *token = NULL;
    if (status / 100 == 3) {
        *ret_refusal = (struct oauth_refusal){status, NULL};
        error_set(ret_error, ERROR_PROTOCOL, "the token server answered %d, and redirects are never followed", status);
    } else if (status / 100 != 2 || *code) {
        *ret_refusal = (struct oauth_refusal){status, *code ? code : NULL};
        error_set(ret_error, ERROR_PROTOCOL, "the token server answered %d%s%s", status, *code ? ", " : "", code);
    } else if (!answer) {
        error_set(ret_error, ERROR_PROTOCOL, "the token server's answer is not JSON of at most %d bytes",
                  OAUTH_ANSWER_MOST_BYTES);
    } else if (!text || !fits_header(text)) {
        error_set(ret_error, ERROR_PROTOCOL,
                  "the token server's answer has no access_token of 1 to %d visible ASCII characters",
                  OAUTH_TOKEN_MOST_BYTES);
    } else if (type && strcasecmp(type, "bearer") != 0) {
        error_set(ret_error, ERROR_PROTOCOL, "the token server's token_type is not Bearer");
    } else {
        token = token_new(text, lifetime_ms_of(answer));
    }
    json_free(document);
    return token;
}
