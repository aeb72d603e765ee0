// jwt_keys: the keys that tokens are checked with: of a secret, of PEM, or of a JWK Set (RFC 7517). A key's algorithms
// follow from what the key is and never from what a token says (RFC 8725, 3.1).
//
// Keys come from the operator or the provider, so their spelling is forgiven. That of tokens is not.
#pragma once
#include "common/base/error.h"
#include "gateway/auth/jwt_algorithm.h"
#include <openssl/evp.h>
#include <stddef.h>

constexpr int JWT_SECRET_MIN_BYTES = 32;
constexpr int JWT_RSA_MIN_BITS = 2048;
constexpr int JWT_RSA_MAX_BITS = 8192;
constexpr int JWT_KEYS_MAX = 64;

struct jwt_key {
    enum jwt_key_type type;
    unsigned possible;     // the algorithms that it can check
    unsigned usual;        // those of them that count when the operator names none
    char *kid;             // owned; NULL: it has none
    EVP_PKEY *public_key;  // owned; NULL for a secret
    unsigned char *secret; // owned
    size_t secret_length;
};

struct jwt_keys {
    struct jwt_key *keys; // owned
    size_t count;
    bool named;      // a JWK Set: a token's `kid` chooses. Else it means nothing.
    size_t unusable; // keys of a JWK Set that were left out because they are damaged, weak, or too many
};

// Each fills empty keys. ERROR_USAGE says what is wrong and names no secret; nothing is left in keys then.
// Only this one adds to keys, and leaves them as they were after an error. The secret is its bytes.
[[nodiscard]] bool jwt_keys_from_secret(struct jwt_keys *keys, const char *secret, struct error *ret_error);
// PUBLIC KEY, RSA PUBLIC KEY and CERTIFICATE blocks, or the base64 of one without its frame. A private key is refused.
[[nodiscard]] bool jwt_keys_from_pem(struct jwt_keys *keys, const char *pem, size_t length, struct error *ret_error);
// A JWK Set, an array of JWKs, one JWK, or an object of PEM texts by their kid (jwt_key_set.c). Keys that are not for
// checking signatures, unsupported, damaged or weak are left out; a set without any usable key is an error.
// secrets: `oct` keys count (they do not belong into what is fetched from a URL).
[[nodiscard]] bool jwt_keys_from_jwks(struct jwt_keys *keys, const char *json, size_t length, bool secrets,
                                      struct error *ret_error);
void jwt_keys_free(struct jwt_keys *keys); // wipes secrets; the keys are empty afterwards

// Sets the type and the algorithms from the public key or the secret. False if it is unsupported or weak.
[[nodiscard]] bool jwt_key_classify(struct jwt_key *key, struct error *ret_error);
void jwt_key_free(struct jwt_key *key);
void jwt_keys_add(struct jwt_keys *keys, const struct jwt_key *key); // takes the key
// The key in a certificate or a public key, given as base64. NULL if it is neither.
EVP_PKEY *jwt_public_key_read(const char *base64, size_t length);

// Reads base64 in either alphabet, with or without padding, white space, and line ends that are written as \n. The
// result is owned; NULL if the text is empty or not base64.
unsigned char *base64_decode_key(const char *text, size_t length, size_t *ret_length);
