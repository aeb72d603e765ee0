#include "common/webhook/oauth_token.h"
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/secrets/seal.h"
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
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

static struct oauth_token *token_new(const char *text, size_t length, uint64_t lifetime_ms) {
    struct oauth_token *token = memory_with_array(sizeof *token, length, sizeof *token->pieces);
    buffer_format(&token->header, "authorization: Bearer %.*s", (int)length, text);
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

// ---- failures

#define ROW(constant, name, words) const char TOKEN_ERROR_##constant[] = name;
#define STANDARD ROW
#include "common/rules/token_errors.def"
#undef STANDARD
#undef ROW

// Returns the constant with this name among the standard codes, or among our causes. NULL if there is none.
static const char *error_find(const char *name, bool is_standard) {
    static const struct {
        const char *name;
        bool is_standard;
    } errors[] = {
#define ROW(constant, ...) {TOKEN_ERROR_##constant, false},
#define STANDARD(constant, ...) {TOKEN_ERROR_##constant, true},
#include "common/rules/token_errors.def"
#undef STANDARD
#undef ROW
    };
    for (size_t i = 0; name && i < sizeof errors / sizeof *errors; i++) {
        if (errors[i].is_standard == is_standard && strcasecmp(name, errors[i].name) == 0) {
            return errors[i].name;
        }
    }
    return nullptr;
}

static const char *error_of_transport(const struct http_outcome *outcome) {
    const char *exact = error_find(outcome->code, false);
    return exact                                    ? exact
           : outcome->failure == HTTP_DNS           ? TOKEN_ERROR_DNS
           : outcome->failure == HTTP_EGRESS_DENIED ? TOKEN_ERROR_EGRESS_DENIED
           : outcome->failure == HTTP_TLS           ? TOKEN_ERROR_TLS
           : outcome->failure == HTTP_TIMEOUT       ? TOKEN_ERROR_TIMEOUT
           : outcome->failure == HTTP_BAD_ANSWER    ? TOKEN_ERROR_INVALID_ANSWER
                                                    : TOKEN_ERROR_CONNECT;
}

static const char *error_of_status(int status) {
    return status / 100 == 3                ? TOKEN_ERROR_REDIRECT
           : status == 401 || status == 403 ? TOKEN_ERROR_CLIENT_REFUSED
           : status == 404 || status == 405 ? TOKEN_ERROR_NOT_FOUND
           : status == 429                  ? TOKEN_ERROR_RATE_LIMITED
           : status >= 500                  ? TOKEN_ERROR_SERVER_ERROR
                                            : TOKEN_ERROR_REFUSED;
}

// Always returns NULL.
[[gnu::format(printf, 3, 4)]]
static struct oauth_token *fail(struct oauth_failure *failure, const char *error, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(failure->text, sizeof failure->text, format, arguments);
    va_end(arguments);
    failure->error = error;
    return nullptr;
}

// ---- the answer

// Returns the text of a string or number, or NULL. Some servers have a name of their own for the member.
static const char *member(const struct json_value *answer, const char *name, const char *other_name) {
    const struct json_value *value = json_member(answer, name);
    value = value ? value : json_member(answer, other_name);
    return value ? value->text : nullptr;
}

// Servers have many names for a bearer token, so only the types that are known to be something else are refused. These
// need a proof with each request, and N_A is no access token (RFC 8693). Only the letters and digits are compared.
static bool is_bearer(const char *type) {
    static const char *const others[] = {"dpop", "pop", "mac", "na"};
    char word[16] = "";
    for (size_t length = 0; type && *type && length < sizeof word - 1; type++) {
        if (isalnum((unsigned char)*type)) {
            word[length++] = *type;
        }
    }
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (strcasecmp(word, others[i]) == 0) {
            return false;
        }
    }
    return true;
}

// Returns a view without the blanks around the token, and without the "Bearer " that some servers put before it.
static const char *bare_token(const char *text, size_t *ret_length) {
    static const char scheme[] = "Bearer ";
    *ret_length = strlen(text);
    text = typed_trim(text, ret_length);
    size_t skipped =
        *ret_length >= sizeof scheme && strncasecmp(text, scheme, strlen(scheme)) == 0 ? strlen(scheme) : 0;
    *ret_length -= skipped;
    return typed_trim(text + skipped, ret_length);
}

static bool fits_header(const char *text, size_t length) {
    size_t visible = 0;
    while (text[visible] >= '!' && text[visible] <= '~') {
        visible++;
    }
    return visible == length && length <= OAUTH_TOKEN_MOST_BYTES;
}

static uint64_t lifetime_ms_of(const char *expires_in) {
    double seconds = expires_in ? strtod(expires_in, nullptr) : 0;
    return (uint64_t)(1000 * (seconds > 0 ? MIN(seconds, OAUTH_LIFETIME_MOST_S) : OAUTH_LIFETIME_DEFAULT_S));
}

[[nodiscard]] static struct oauth_token *read_token(const struct json_value *answer, struct oauth_failure *failure) {
    const char *given = member(answer, "access_token", "accessToken");
    size_t length;
    const char *text = bare_token(given ? given : "", &length);
    if (length == 0) {
        return fail(failure, TOKEN_ERROR_NO_TOKEN, "the token server's answer has no access_token");
    }
    if (!fits_header(text, length)) {
        return fail(failure, TOKEN_ERROR_BAD_TOKEN,
                    "the token server's answer has no access_token of 1 to %d visible ASCII characters",
                    OAUTH_TOKEN_MOST_BYTES);
    }
    if (!is_bearer(member(answer, "token_type", "tokenType"))) {
        return fail(failure, TOKEN_ERROR_WRONG_TYPE, "the token server's token_type is not Bearer");
    }
    return token_new(text, length, lifetime_ms_of(member(answer, "expires_in", "expiresIn")));
}

static bool is_web_page(const char *body, size_t length) {
    body = length > 0 ? typed_trim(body, &length) : body;
    return length > 0 && *body == '<';
}

struct oauth_token *oauth_token_read(const struct http_outcome *outcome, struct oauth_failure *ret_failure) {
    *ret_failure = (struct oauth_failure){0};
    if (outcome->failure != HTTP_OK) {
        return fail(ret_failure, error_of_transport(outcome), "%s", outcome->error);
    }
    struct json_document *document = json_read(outcome->answer, outcome->answer_length, &(struct error){0});
    const struct json_value *answer = document ? json_root(document) : nullptr;
    const char *code = error_find(member(answer, "error", "ErrorCode"), true); // any other text could quote a secret
    struct oauth_token *token = nullptr;
    int status = outcome->status;
    if (status / 100 != 2 || code) {
        bool status_decides = !code || status / 100 == 3 || status == 429;
        ret_failure->status = status;
        fail(ret_failure, status_decides ? error_of_status(status) : code, "the token server answered %d%s%s", status,
             status / 100 == 3 ? ", and redirects are never followed"
             : status_decides  ? ""
                               : ", ",
             status_decides ? "" : code);
    } else if (is_web_page(outcome->answer, outcome->answer_length)) {
        fail(ret_failure, TOKEN_ERROR_WEB_PAGE, "the token server's answer is a web page, and not JSON");
    } else {
        token = answer ? read_token(answer, ret_failure)
                       : fail(ret_failure, TOKEN_ERROR_NOT_JSON,
                              "the token server's answer is not JSON of at most %d bytes", OAUTH_ANSWER_MOST_BYTES);
        ret_failure->has_cost = !token; // even an answer that we cannot read may have a token
    }
    json_free(document);
    return token;
}
