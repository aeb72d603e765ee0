// The request that arrives: its body, headers and signatures.
#include "common/secrets/seal.h"
#include "tests/dispatcher/webhook/sink/world.h"
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// As a receiver does it: a way of its own to the signature, from what arrived.
static void expected_signature(const struct received *received, const char *secret, char ret_text[64]) {
    char content[4096];
    int length = snprintf(content, sizeof content, "%s.%s.%s", received_header(received, "webhook-id"),
                          received_header(received, "webhook-timestamp"), received->body);
    unsigned char key[64];
    int key_length = EVP_DecodeBlock(key, (const unsigned char *)secret, (int)strlen(secret));
    unsigned char digest[32];
    HMAC(EVP_sha256(), key, key_length, (unsigned char *)content, (size_t)length, digest, nullptr);
    strcpy(ret_text, "v1,");
    EVP_EncodeBlock((unsigned char *)ret_text + 3, digest, sizeof digest);
}

START_TEST(a_delivery_arrives_byte_for_byte_and_signed) {
    start(false);
    prepare_usual();
    time_t before = time(nullptr);
    struct result result = send_delivery(&usual);
    ck_assert_int_eq(result.outcome.verdict, VERDICT_DELIVERED);
    ck_assert_int_eq(result.outcome.class, CLASS_DELIVERED);
    ck_assert_int_eq(result.outcome.status, 200);
    ck_assert_str_eq(result.error, "");
    struct received received = receiver_get(receiver, 0);
    ck_assert_str_eq(received.path, "/hook");
    ck_assert_str_eq(received.body,
                     "{\"id\":\"019ac2b1-5d1f-7000-8000-00000000002a\",\"type\":\"posts.update\","
                     "\"timestamp\":\"2026-11-29T20:39:22.123456Z\",\"subject\":\"posts/p%201\","
                     "\"data\":{\"key\": \"p%201\", \"op\": \"update\", \"table\": \"posts\"},\"scope\":null}");
    ck_assert_str_eq(received_header(&received, "content-type"), "application/json");
    ck_assert_str_eq(received_header(&received, "user-agent"), "rowbell/" ROWBELL_VERSION);
    ck_assert_str_eq(received_header(&received, "webhook-id"), usual.event_id);
    long long stamp = strtoll(received_header(&received, "webhook-timestamp"), nullptr, 10);
    struct timespec after; // time() can be a tick behind the sink's clock
    clock_gettime(CLOCK_REALTIME, &after);
    ck_assert(before <= stamp && stamp <= after.tv_sec);
    char signature[64];
    expected_signature(&received, SECRET_1, signature);
    ck_assert_str_eq(received_header(&received, "webhook-signature"), signature);
    stop();
}
END_TEST

START_TEST(all_secrets_sign) {
    start(false);
    subscription.secret_count = 2;
    prepare_usual();
    send_delivery(&usual);
    struct received received = receiver_get(receiver, 0);
    char newest[64];
    char oldest[64];
    char both[130];
    expected_signature(&received, SECRET_1, newest);
    expected_signature(&received, SECRET_2, oldest);
    snprintf(both, sizeof both, "%s %s", newest, oldest);
    ck_assert_str_eq(received_header(&received, "webhook-signature"), both);
    stop();
}
END_TEST

static char *sealed_under(const char *key, const char *text) {
    return sealed_for(key, SEAL_SIGNING, text);
}

START_TEST(sealed_secrets_are_opened_each_by_its_key) {
    secret_key = KEY_2 "," KEY_1;
    start(false);
    char *sealed[] = {sealed_under(KEY_1, "whsec_" SECRET_1), sealed_under(KEY_2, "whsec_" SECRET_2)};
    subscription.secrets = sealed;
    subscription.secret_count = 2;
    prepare_usual();
    send_delivery(&usual);
    struct received received = receiver_get(receiver, 0);
    char first[64], second[64], both[130];
    expected_signature(&received, SECRET_1, first);
    expected_signature(&received, SECRET_2, second);
    snprintf(both, sizeof both, "%s %s", first, second);
    ck_assert_str_eq(received_header(&received, "webhook-signature"), both);
    stop();
    free(sealed[0]);
    free(sealed[1]);
}
END_TEST

// Fails closed: an old secret never signs in place of the newest.
START_TEST(a_secret_that_cannot_be_opened_sends_nothing) {
    secret_key = KEY_2;
    start(false);
    char *sealed = sealed_under(KEY_1, "whsec_" SECRET_2);
    char *mixed[] = {sealed, secrets[0]};
    subscription.secrets = mixed;
    subscription.secret_count = 2;
    struct error error;
    ck_assert(!prepare(&error, "{\"url\":\"%s\",\"allow_http\":true}", receiver_url(receiver)));
    ck_assert_msg(strstr(error.text, "which ROWBELL_SECRET_KEY lacks"), "%s", error.text);
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_REJECTED);
    ck_assert_int_eq(receiver_count(receiver), 0);
    stop();
    free(sealed);
}
END_TEST

START_TEST(an_old_secret_stops_at_its_end) {
    start(false);
    char past[128], future[128];
    snprintf(past, sizeof past, "until=%lld;plain:whsec_" SECRET_2, (long long)time(nullptr));
    snprintf(future, sizeof future, "until=%lld;plain:whsec_" SECRET_2, (long long)time(nullptr) + 3600);
    char *rotated[] = {secrets[0], past, future};
    subscription.secrets = rotated;
    subscription.secret_count = 3;
    prepare_usual();
    send_delivery(&usual);
    struct received received = receiver_get(receiver, 0);
    char newest[64], old[64], both[130];
    expected_signature(&received, SECRET_1, newest);
    expected_signature(&received, SECRET_2, old);
    snprintf(both, sizeof both, "%s %s", newest, old);
    ck_assert_str_eq(received_header(&received, "webhook-signature"), both);
    sink.forget(sink.arg, &subscription);

    rotated[0] = future;
    struct error error;
    ck_assert(!prepare(&error, "{\"url\":\"%s\",\"allow_http\":true}", receiver_url(receiver)));
    ck_assert_msg(strstr(error.text, "the newest secret must not expire"), "%s", error.text);
    stop();
}
END_TEST

START_TEST(a_key_that_is_none_ends_the_start) {
    struct sink none;
    struct error error;
    struct sink_options options = {.egress = &egress, .clock = &clock_unknown, .secret_key = "AAECAwQF"};
    ck_assert(!sink_webhook_init(&none, &loop, &options, &error));
    ck_assert_int_eq(error.code, ERROR_USAGE);
    ck_assert_msg(strstr(error.text, "ROWBELL_SECRET_KEY") && !strstr(error.text, "AAEC"), "%s", error.text);
}
END_TEST

// json-c would turn these numbers and this repeated key into something else.
START_TEST(data_passes_through_untouched) {
    static const char data[] =
        "{\"n\": 12345678901234567890.123456789, \"e\": 1E400, \"u\": \"\\u00e4/\\/\", \"u\": 2}";
    start(false);
    prepare_usual();
    struct delivery delivery = usual;
    delivery.data = data;
    delivery.subject = nullptr;
    send_delivery(&delivery);
    struct received received = receiver_get(receiver, 0);
    ck_assert_ptr_nonnull(strstr(received.body, ",\"subject\":null,\"data\":"));
    ck_assert_ptr_nonnull(strstr(received.body, data));
    stop();
}
END_TEST

START_TEST(custom_headers_are_sent) {
    start(false);
    struct error error;
    ck_assert_msg(
        prepare(&error,
                "{\"url\":\"%s\",\"allow_http\":true,\"headers\":{\"Authorization\":\"Bearer x y\",\"X-Empty\":\"\"}}",
                receiver_url(receiver)),
        "%s", error.text);
    send_delivery(&usual);
    struct received received = receiver_get(receiver, 0);
    ck_assert_str_eq(received_header(&received, "authorization"), "Bearer x y");
    ck_assert_str_eq(received_header(&received, "x-empty"), "");
    stop();
}
END_TEST

START_TEST(other_signature_styles_are_a_setting) {
    start(false);
    struct error error;
    ck_assert_msg(
        prepare(&error, "{\"url\":\"%s\",\"allow_http\":true,\"signature\":\"body\"}", receiver_url(receiver)), "%s",
        error.text);
    send_delivery(&usual);
    struct received received = receiver_get(receiver, 0);
    ck_assert_int_eq(strncmp(received_header(&received, "x-hub-signature-256"), "sha256=", 7), 0);
    ck_assert_ptr_null(received_header(&received, "webhook-signature"));
    ck_assert_str_eq(received_header(&received, "webhook-id"), usual.event_id);
    stop();
}
END_TEST

// The outcome was not written after the call: the attempt is made again, and the receiver can tell that it knows it.
START_TEST(field_4_a_repeated_attempt_has_the_same_id_and_body) {
    start(false);
    prepare_usual();
    send_delivery(&usual);
    struct delivery again = usual;
    again.attempt = 2;
    send_delivery(&again);
    struct received first = receiver_get(receiver, 0), second = receiver_get(receiver, 1);
    ck_assert_str_eq(received_header(&first, "webhook-id"), received_header(&second, "webhook-id"));
    ck_assert_str_eq(first.body, second.body);
    stop();
}
END_TEST

void requests_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "requests", 20);
    tcase_add_test(tcase, a_delivery_arrives_byte_for_byte_and_signed);
    tcase_add_test(tcase, all_secrets_sign);
    tcase_add_test(tcase, sealed_secrets_are_opened_each_by_its_key);
    tcase_add_test(tcase, a_secret_that_cannot_be_opened_sends_nothing);
    tcase_add_test(tcase, an_old_secret_stops_at_its_end);
    tcase_add_test(tcase, a_key_that_is_none_ends_the_start);
    tcase_add_test(tcase, data_passes_through_untouched);
    tcase_add_test(tcase, custom_headers_are_sent);
    tcase_add_test(tcase, other_signature_styles_are_a_setting);
    TCase *field = suite_case(suite, "requests_field", 300);
    tcase_add_test(field, field_4_a_repeated_attempt_has_the_same_id_and_body);
}
