// What a token server's answer gives: a token, or the cause of the failure.
#include "common/rules/states.h"
#include "common/webhook/oauth_token.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

[[nodiscard]] static struct oauth_token *read_answer(int status, const char *body, struct oauth_failure *ret_failure) {
    struct http_outcome outcome = {.status = status, .answer = body, .answer_length = strlen(body)};
    return oauth_token_read(&outcome, ret_failure);
}

static const struct {
    const char *body;
    uint64_t lifetime_s;
} grants[] = {
    {"{\"access_token\": \"t\", \"token_type\": \"Bearer\", \"expires_in\": 60}", 60},
    {"{\"access_token\": \"t\", \"token_type\": \"BearerToken\", \"expires_in\": \"1799\"}", 1799},
    {"{\"access_token\": \" t\\n\", \"token_type\": \" bearer_token \", \"expires_in\": \" 6e1\"}", 60},
    {"{\"access_token\": \"Bearer t\", \"token_type\": \"JWT\", \"expires_in\": 1799999}", 86400},
    {"{\"access_token\": \"t\", \"token_type\": \"\", \"expires_in\": -1, \"error\": null}", 3600},
    {"{\"access_token\": \"t\", \"token_type\": \"Application Access Token\"}", 3600},
    {"{\"access_token\": \"t\", \"token_type\": \"machine\"}", 3600},
    {"{\"access_token\": \"t\", \"token_type\": \"urn:ietf:params:oauth:token-type:jwt\"}", 3600},
    {"{\"access_token\": \"t\", \"token_type\": null, \"expires_in\": null}", 3600},
    {"\xef\xbb\xbf {\"accessToken\": \"t\", \"tokenType\": \"BEARER\", \"expiresIn\": 60}\n", 60},
};

START_TEST(an_untidy_answer_gives_its_token) {
    struct oauth_failure failure;
    struct oauth_token *token = read_answer(200, grants[_i].body, &failure);
    ck_assert_msg(token, "%s", failure.text);
    ck_assert_str_eq(token->header.bytes, "authorization: Bearer t");
    ck_assert_uint_eq(token->lifetime_ms, grants[_i].lifetime_s * 1000);
    oauth_token_unref(token);
}
END_TEST

static const struct {
    const char *body, *error;
    int status;
    bool has_cost;
} refusals[] = {
    {"{\"access_token\": \"hush\", \"token_type\": \"DPoP\"}", "wrong_type", 200, true},
    {"{\"access_token\": \"hush\", \"token_type\": \"mac\"}", "wrong_type", 200, true},
    {"{\"access_token\": \"hush\", \"token_type\": \" PoP\"}", "wrong_type", 200, true},
    {"{\"access_token\": \"hush\", \"token_type\": \"N_A\"}", "wrong_type", 200, true},
    {"{\"access_token\": \"hush\\r\\nx: y\"}", "bad_token", 200, true},
    {"{\"access_token\": \" \", \"id_token\": \"hush\"}", "no_token", 200, true},
    {"access_token=hush", "not_json", 200, true},
    {"", "not_json", 200, true},
    {"\n<!doctype html>hush", "web_page", 200, false},
    {"{\"error\": \"invalid_scope\"}", "invalid_scope", 200, false},
    {"{\"access_token\": \"hush\"}", "redirect", 302, false},
    {"{\"error\": \"hush\"}", "refused", 400, false},
    {"{\"error\": \"timeout\"}", "refused", 400, false},
    {"{\"ErrorCode\": \"invalid_client\", \"Error\": \"hush\"}", "invalid_client", 401, false},
    {"<html>hush", "client_refused", 403, false},
    {"<html>hush", "not_found", 404, false},
    {"{\"error\": \"access_denied\"}", "rate_limited", 429, false},
    {"<html>hush", "server_error", 502, false},
};

START_TEST(an_answer_without_a_token_has_a_cause_and_is_not_quoted) {
    struct oauth_failure failure;
    ck_assert_ptr_null(read_answer(refusals[_i].status, refusals[_i].body, &failure));
    ck_assert_str_eq(failure.error, refusals[_i].error);
    ck_assert_int_eq(failure.has_cost, refusals[_i].has_cost);
    ck_assert_ptr_null(strstr(failure.text, "hush"));
}
END_TEST

static const struct {
    enum http_failure failure;
    const char *code, *error;
} outages[] = {
    {HTTP_DNS, CODE_DNS_NXDOMAIN, "dns_nxdomain"},
    {HTTP_DNS, CODE_DNS_SERVFAIL, "dns"},
    {HTTP_EGRESS_DENIED, nullptr, "egress_denied"},
    {HTTP_CONNECT, CODE_CONNECTION_REFUSED, "connection_refused"},
    {HTTP_CONNECT, CODE_PROXY_DENIED, "connect"},
    {HTTP_TLS, CODE_CERTIFICATE_EXPIRED, "certificate_expired"},
    {HTTP_TLS, nullptr, "tls"},
    {HTTP_TIMEOUT, nullptr, "timeout"},
    {HTTP_BAD_ANSWER, nullptr, "invalid_answer"},
};

START_TEST(a_request_without_an_answer_has_a_cause) {
    struct oauth_failure failure;
    struct http_outcome outcome = {.failure = outages[_i].failure, .code = outages[_i].code};
    ck_assert_ptr_null(oauth_token_read(&outcome, &failure));
    ck_assert_str_eq(failure.error, outages[_i].error);
}
END_TEST

void oauth_token_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "oauth_token", 60);
    tcase_add_loop_test(tcase, an_untidy_answer_gives_its_token, 0, (int)(sizeof grants / sizeof *grants));
    tcase_add_loop_test(tcase, an_answer_without_a_token_has_a_cause_and_is_not_quoted, 0,
                        (int)(sizeof refusals / sizeof *refusals));
    tcase_add_loop_test(tcase, a_request_without_an_answer_has_a_cause, 0, (int)(sizeof outages / sizeof *outages));
}
