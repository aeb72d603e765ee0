// A subscription's own authority and client certificate.
#include "common/secrets/seal.h"
#include "tests/dispatcher/webhook/sink/world.h"
#include "tests/support/tls_server.h"
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char *read_file(const char *path) {
    char *text = calloc(1, 16384);
    FILE *file = fopen(path, "r");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_gt(fread(text, 1, 16383, file), 0);
    fclose(file);
    return text;
}

// Settings with these texts in them; NULL leaves one out. Returns what prepare says.
[[nodiscard]] static bool prepare_tls(int port, const char *ca, const char *certificate, const char *key,
                                      struct error *ret_error) {
    static char *text;
    free(text);
    struct json_object *object = json_object_new_object();
    char url[64];
    snprintf(url, sizeof url, "https://127.0.0.1:%d/", port);
    json_object_object_add(object, "url", json_object_new_string(url));
    if (ca) {
        json_object_object_add(object, "ca", json_object_new_string(ca));
    }
    if (certificate) {
        json_object_object_add(object, "client_certificate", json_object_new_string(certificate));
    }
    if (key) {
        json_object_object_add(object, "client_key", json_object_new_string(key));
    }
    text = strdup(json_object_to_json_string(object));
    json_object_put(object);
    subscription.settings = text;
    return sink.prepare(sink.arg, &subscription, ret_error);
}

START_TEST(an_authority_of_its_own_is_trusted_by_that_subscription_alone) {
    start(false);
    struct tls_server tls;
    tls_server_start(&tls, "IP:127.0.0.1");
    char *ca = read_file(tls.ca_file);
    struct error error;
    ck_assert_msg(prepare_tls(tls.port, ca, nullptr, nullptr, &error), "%s", error.text);
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_DELIVERED);
    sink.forget(sink.arg, &subscription);
    ck_assert(prepare_tls(tls.port, nullptr, nullptr, nullptr, &error));
    struct result result = send_delivery(&usual); // neither by its handle nor over its connection
    ck_assert_int_eq(result.outcome.class, CLASS_TLS);
    sink.forget(sink.arg, &subscription);
    char *other, *key;
    tls_identity_make(&other, &key);
    ck_assert(prepare_tls(tls.port, other, nullptr, nullptr, &error));
    ck_assert_int_eq(send_delivery(&usual).outcome.class, CLASS_TLS);
    stop();
    tls_server_stop(&tls);
    free(other);
    free(key);
    free(ca);
}
END_TEST

START_TEST(a_client_certificate_is_shown) {
    char *certificate, *key, *other, *other_key;
    tls_identity_make(&certificate, &key);
    tls_identity_make(&other, &other_key);
    char *sealed = sealed_for(KEY_1, SEAL_CLIENT_KEY, key),
         *other_sealed = sealed_for(KEY_1, SEAL_CLIENT_KEY, other_key);
    secret_key = KEY_1;
    start(false);
    struct tls_server tls;
    tls_server_start_asking(&tls, "IP:127.0.0.1", certificate);
    char *ca = read_file(tls.ca_file);
    struct error error;
    ck_assert_msg(prepare_tls(tls.port, ca, certificate, sealed, &error), "%s", error.text);
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_DELIVERED);
    sink.forget(sink.arg, &subscription);
    ck_assert(prepare_tls(tls.port, ca, nullptr, nullptr,
                          &error)); // none, and not the one of the connection that stands open
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_RETRY);
    sink.forget(sink.arg, &subscription);
    ck_assert(prepare_tls(tls.port, ca, other, other_sealed, &error));
    ck_assert_int_eq(send_delivery(&usual).outcome.verdict, VERDICT_RETRY);
    sink.forget(sink.arg, &subscription);

    ck_assert(!prepare_tls(tls.port, ca, certificate, other_sealed, &error));
    ck_assert_msg(strstr(error.text, "does not belong to client_certificate"), "%s", error.text);
    ck_assert(!prepare_tls(tls.port, ca, certificate, nullptr, &error));
    ck_assert_msg(strstr(error.text, "need each other"), "%s", error.text);
    ck_assert(!prepare_tls(tls.port, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", nullptr, nullptr,
                           &error));
    ck_assert_msg(strstr(error.text, "ca: not a certificate"), "%s", error.text);
    stop();
    tls_server_stop(&tls);
    free(sealed);
    free(other_sealed);
    free(certificate);
    free(key);
    free(other);
    free(other_key);
    free(ca);
}
END_TEST

void certificates_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "certificates", 20);
    tcase_add_test(tcase, an_authority_of_its_own_is_trusted_by_that_subscription_alone);
    tcase_add_test(tcase, a_client_certificate_is_shown);
}
