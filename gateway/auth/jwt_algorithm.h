// jwt_algorithm: the signature algorithms of tokens (RFC 7518, 8037, 9864), and the type of key that each needs.
#pragma once
#include <openssl/evp.h>
#include <stddef.h>

enum jwt_key_type { JWT_KEY_SECRET, JWT_KEY_RSA, JWT_KEY_P256, JWT_KEY_P384, JWT_KEY_P521, JWT_KEY_EDWARDS };

// One bit each, so that a set of them is an unsigned.
constexpr int JWT_HS256 = 1 << 0;
constexpr int JWT_HS384 = 1 << 1;
constexpr int JWT_HS512 = 1 << 2;
constexpr int JWT_RS256 = 1 << 3;
constexpr int JWT_RS384 = 1 << 4;
constexpr int JWT_RS512 = 1 << 5;
constexpr int JWT_PS256 = 1 << 6;
constexpr int JWT_PS384 = 1 << 7;
constexpr int JWT_PS512 = 1 << 8;
constexpr int JWT_ES256 = 1 << 9;
constexpr int JWT_ES384 = 1 << 10;
constexpr int JWT_ES512 = 1 << 11;
constexpr int JWT_EDDSA = 1 << 12;
constexpr int JWT_ALL_RS = JWT_RS256 | JWT_RS384 | JWT_RS512;
constexpr int JWT_ALL_PS = JWT_PS256 | JWT_PS384 | JWT_PS512;

#define JWT_ALGORITHM_NAMES "HS, RS, PS or ES with 256, 384 or 512, or EdDSA"

struct jwt_algorithm {
    const char *name;
    unsigned bit;
    enum jwt_key_type key_type;
    const EVP_MD *(*digest)(void); // NULL: the algorithm has its own
};

const struct jwt_algorithm *jwt_algorithm_find(const char *name); // NULL if it is unknown, or name is NULL
