#include "common/webhook/pem.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"
#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

constexpr int TEXT_BYTES = 1024;

struct identity {
    char certificate[TEXT_BYTES], key[TEXT_BYTES], encrypted_key[TEXT_BYTES];
};

static struct identity make_identity(void) {
    struct identity identity = {0};
    EVP_PKEY *key = EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519");
    X509 *certificate = X509_new();
    X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 60);
    ck_assert(X509_set_pubkey(certificate, key) && X509_sign(certificate, key, nullptr));
    BIO *bio = BIO_new(BIO_s_mem());
    char passphrase[] = "passphrase";
    PEM_write_bio_X509(bio, certificate);
    ck_assert_int_gt(BIO_read(bio, identity.certificate, TEXT_BYTES - 1), 0);
    PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr);
    ck_assert_int_gt(BIO_read(bio, identity.key, TEXT_BYTES - 1), 0);
    PEM_write_bio_PrivateKey(bio, key, EVP_aes_128_cbc(), nullptr, 0, nullptr, passphrase);
    ck_assert_int_gt(BIO_read(bio, identity.encrypted_key, TEXT_BYTES - 1), 0);
    BIO_free(bio);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return identity;
}

START_TEST(every_certificate_of_a_chain_must_parse) {
    struct identity identity = make_identity();
    char chain[2 * TEXT_BYTES];
    int length = snprintf(chain, sizeof chain, "%s%s", identity.certificate, identity.certificate);
    ck_assert(pem_certificates_check(chain, "ca", nullptr));
    chain[length - 60] = '\0';
    ck_assert(!pem_certificates_check(chain, "ca", nullptr));
    ck_assert(!pem_certificates_check("", "ca", nullptr));
    ck_assert(!pem_certificates_check(identity.key, "ca", nullptr));
    ck_assert_uint_eq(ERR_peek_error(), 0); // a leftover error would confuse the next TLS call
}
END_TEST

START_TEST(a_key_must_match_and_have_no_passphrase) {
    struct identity ours = make_identity(), other = make_identity();
    struct error error = {0};
    ck_assert(pem_pair_check(ours.certificate, ours.key, &error));
    ck_assert(!pem_pair_check(ours.certificate, other.key, &error));
    ck_assert_str_eq(error.text, "client_key: it does not belong to client_certificate");
    ck_assert(!pem_pair_check(ours.certificate, ours.encrypted_key, &error));
    ck_assert_str_eq(error.text, "client_key: not a private key in PEM without a passphrase");
    ck_assert_uint_eq(ERR_peek_error(), 0);
}
END_TEST

void pem_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "pem", 30);
    tcase_add_test(tcase, every_certificate_of_a_chain_must_parse);
    tcase_add_test(tcase, a_key_must_match_and_have_no_passphrase);
}
