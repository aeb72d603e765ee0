// The settings that the sink accepts and refuses.
#include "common/webhook/webhook_settings.h"
#include "tests/dispatcher/webhook/sink/world.h"
#include <stdio.h>
#include <string.h>

static const struct {
    const char *settings;
    const char *secret;
    const char *says;
} refusals[] = {
    {"{}", nullptr, "url: missing"},
    {"[]", nullptr, "not a JSON object"},
    {"{\"url\":1}", nullptr, "url: must be a text"},
    {"{\"url\":\"http://example.com\"}", nullptr, "http is not allowed"},
    {"{\"url\":\"https://u:p@example.com\"}", nullptr, "no user"},
    {"{\"url\":\"https://example.com\",\"allow_http\":\"yes\"}", nullptr, "allow_http: must be true or false"},
    {"{\"url\":\"https://example.com\",\"deadline_ms\":120001}", nullptr, "deadline_ms: must be 100 to 120000"},
    {"{\"url\":\"https://example.com\",\"deadline_ms\":99}", nullptr, "deadline_ms"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"Host\":\"x\"}}", nullptr, "Host is reserved"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"Webhook-Id\":\"x\"}}", nullptr, "Webhook-Id is reserved"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"content-LENGTH\":\"0\"}}", nullptr, "reserved"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"X\":\"a\\r\\nEvil: 1\"}}", nullptr, "line break"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"X\":\"a\\u0000b\"}}", nullptr, "line break"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"X: y\\r\\nZ\":\"a\"}}", nullptr, "not a header name"},
    {"{\"url\":\"https://example.com\",\"headers\":{\"X\":1}}", nullptr, "must be a text"},
    {"{\"url\":\"https://example.com\",\"headers\":[]}", nullptr, "headers: must be an object"},
    {"{\"url\":\"https://example.com\",\"statuses\":{\"4\":\"retry\"}}", nullptr, "statuses: 4"},
    {"{\"url\":\"https://example.com\",\"signature\":\"md5\"}", nullptr, "must be one of standard"},
    {"{\"url\":\"https://example.com\",\"id_header\":\"Content-Length\"}", nullptr, "Content-Length is reserved"},
    {"{\"url\":\"https://example.com\",\"type_header\":\"webhook-a\\r\\nb\"}", nullptr, "is not a header name"},
    {"{\"url\":\"https://example.com\",\"signature_prefix\":\"a\\r\\nEvil: \"}", nullptr, "line break"},
    {"{\"url\":\"https://example.com\"}", "sealed:1:0011223344556677:AAAA", "ROWBELL_SECRET_KEY is not set here"},
    {"{\"url\":\"https://example.com\"}", "whsec_" SECRET_1, "stored in a form"},
    {"{\"url\":\"https://example.com\"}", "plain:whsec_AAAA", "24 to 64 bytes"},
};

START_TEST(bad_settings_are_refused) {
    start(false);
    char secret[128];
    char *list[] = {secret};
    if (refusals[_i].secret) {
        snprintf(secret, sizeof secret, "%s", refusals[_i].secret);
        subscription.secrets = list;
    }
    struct error error;
    ck_assert(!prepare(&error, "%s", refusals[_i].settings));
    ck_assert_msg(strstr(error.text, refusals[_i].says), "%s", error.text);
    ck_assert_ptr_null(subscription.sink_state);
    struct result result = send_delivery(&usual); // what is sent in spite of it
    ck_assert_int_eq(result.outcome.verdict, VERDICT_REJECTED);
    ck_assert_int_eq(result.outcome.class, CLASS_REJECTED);
    stop();
}
END_TEST

START_TEST(a_subscription_without_secrets_is_refused) {
    start(true);
    subscription.secret_count = 0;
    struct error error;
    ck_assert(!prepare(&error, "{\"url\":\"http://example.com\"}"));
    ck_assert_msg(strstr(error.text, "has no signing secret"), "%s", error.text);
    stop();
}
END_TEST

START_TEST(http_for_all_is_an_option) {
    start(true);
    struct error error;
    ck_assert_msg(prepare(&error, "{\"url\":\"%s\"}", receiver_url(receiver)), "%s", error.text);
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_DELIVERED);
    stop();
}
END_TEST

#define WITH_CLIENT(secret)                                                                                            \
    "{\"url\":\"https://127.0.0.1\",\"oauth_token_url\":\"https://127.0.0.1\",\"oauth_client_id\":\"a\","              \
    "\"oauth_client_secret\":\"plain:" secret "\"}"

static bool shares_token(struct subscription copy) {
    ck_assert(sink.prepare(sink.arg, &copy, &(struct error){0}));
    const struct webhook_settings *first = subscription.sink_state, *second = copy.sink_state;
    bool shares = first->oauth == second->oauth;
    sink.forget(sink.arg, &copy);
    return shares;
}

START_TEST(only_equal_copies_of_a_subscription_share_their_token) {
    start(true);
    subscription.state = "paused";
    ck_assert(prepare(&(struct error){0}, WITH_CLIENT("old")));
    struct subscription other = subscription, changed = subscription, rotated = subscription, resumed = subscription;
    resumed.state = "active";
    other.id += 65536; // in the same list
    changed.settings = (char *)WITH_CLIENT("new");
    rotated.secrets = (char *[]){"plain:whsec_" SECRET_1 SECRET_2};
    ck_assert(shares_token(subscription));
    ck_assert(!shares_token(other) && !shares_token(changed) && !shares_token(rotated) && !shares_token(resumed));
    stop();
}
END_TEST

void settings_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "settings", 20);
    tcase_add_loop_test(tcase, bad_settings_are_refused, 0, (int)(sizeof refusals / sizeof *refusals));
    tcase_add_test(tcase, a_subscription_without_secrets_is_refused);
    tcase_add_test(tcase, http_for_all_is_an_option);
    add_long_test(tcase, only_equal_copies_of_a_subscription_share_their_token);
}
