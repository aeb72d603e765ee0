#include "gateway/auth/jwt_algorithm.h"
#include <string.h>

static const struct jwt_algorithm algorithms[] = {
    {"HS256", JWT_HS256, JWT_KEY_SECRET, EVP_sha256}, {"HS384", JWT_HS384, JWT_KEY_SECRET, EVP_sha384},
    {"HS512", JWT_HS512, JWT_KEY_SECRET, EVP_sha512}, {"RS256", JWT_RS256, JWT_KEY_RSA, EVP_sha256},
    {"RS384", JWT_RS384, JWT_KEY_RSA, EVP_sha384},    {"RS512", JWT_RS512, JWT_KEY_RSA, EVP_sha512},
    {"PS256", JWT_PS256, JWT_KEY_RSA, EVP_sha256},    {"PS384", JWT_PS384, JWT_KEY_RSA, EVP_sha384},
    {"PS512", JWT_PS512, JWT_KEY_RSA, EVP_sha512},    {"ES256", JWT_ES256, JWT_KEY_P256, EVP_sha256},
    {"ES384", JWT_ES384, JWT_KEY_P384, EVP_sha384},   {"ES512", JWT_ES512, JWT_KEY_P521, EVP_sha512},
    {"EdDSA", JWT_EDDSA, JWT_KEY_EDWARDS, nullptr},   {"Ed25519", JWT_EDDSA, JWT_KEY_EDWARDS, nullptr}, // RFC 9864
};

const struct jwt_algorithm *jwt_algorithm_find(const char *name) {
    for (size_t i = 0; name && i < sizeof algorithms / sizeof algorithms[0]; i++) {
        if (strcmp(algorithms[i].name, name) == 0) {
            return &algorithms[i];
        }
    }
    return nullptr;
}
