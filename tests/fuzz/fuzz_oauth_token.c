// A token server's answer: its token fits into one header line and can be hidden, and no error quotes the answer.
#include "common/webhook/oauth_token.h"
#include "tests/fuzz/fuzz.h"

static void check_token(const struct oauth_token *token) {
    const char *text = token->header.bytes + strlen("authorization: Bearer ");
    size_t length = strlen(text);
    require(length > 0 && length <= OAUTH_TOKEN_MOST_BYTES && !strpbrk(text, " \t\r\n"));
    require(token->lifetime_ms <= OAUTH_LIFETIME_MOST_S * UINT64_C(1000));
    char *copy = input_text(text, length);
    oauth_token_hide(token, text, copy);
    require(strspn(copy, "*") == length);
    free(copy);
}

FUZZ_TARGET(oauth_token) {
    static const int statuses[] = {200, 302, 400};
    char *body = input_copy(bytes, length);
    for (size_t i = 0; i < sizeof statuses / sizeof *statuses; i++) {
        struct oauth_failure failure;
        struct http_outcome outcome = {.status = statuses[i], .answer = body, .answer_length = length};
        struct oauth_token *token = oauth_token_read(&outcome, &failure);
        if (token) {
            require(statuses[i] == 200);
            check_token(token);
        } else {
            require(failure.error && !strstr(failure.text, "SECRET"));
        }
        oauth_token_unref(token);
    }
    free(body);
    return 0;
}
