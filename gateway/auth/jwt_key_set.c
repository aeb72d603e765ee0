// Reads the JSON in which providers publish their keys (jwt_keys.h).
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include "gateway/auth/jwt_keys.h"
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <stdlib.h>
#include <string.h>

constexpr int EXPONENT_MAX_BITS = 64;
constexpr int COORDINATE_MAX_BYTES = 66;
constexpr int KID_MAX_BYTES = 512;

struct jwk_kind {
    const char *kty;
    const char *crv; // NULL: it has none
    enum jwt_key_type type;
    int coordinate_bytes;
    void (*read)(const struct jwk_kind *kind, const struct json_value *jwk, struct jwt_key *key);
};

// Serializers write a member that is not set as null, "" or [].
static const struct json_value *member(const struct json_value *jwk, const char *name) {
    const struct json_value *value = json_member(jwk, name);
    bool empty = json_is(value, JSON_NULL) || (json_is(value, JSON_STRING) && value->text[0] == '\0') ||
                 (json_is(value, JSON_ARRAY) && value->count == 0);
    return empty ? nullptr : value;
}

static unsigned char *member_bytes(const struct json_value *jwk, const char *name, size_t *ret_length) {
    const char *text = json_member_text(jwk, name);
    return text ? base64_decode_key(text, strlen(text), ret_length) : nullptr;
}

// As a number, because some libraries add a leading zero and others drop those that RFC 7518 asks for.
static BIGNUM *member_number(const struct json_value *jwk, const char *name) {
    size_t length;
    unsigned char *bytes = member_bytes(jwk, name, &length);
    BIGNUM *number = bytes ? BN_bin2bn(bytes, (int)length, nullptr) : nullptr;
    free(bytes);
    return number;
}

static EVP_PKEY *key_from_parameters(const char *type, OSSL_PARAM_BLD *builder) {
    EVP_PKEY *public_key = nullptr;
    OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr);
    if (parameters && context && EVP_PKEY_fromdata_init(context) == 1 &&
        EVP_PKEY_fromdata(context, &public_key, EVP_PKEY_PUBLIC_KEY, parameters) != 1) {
        public_key = nullptr;
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(parameters);
    return public_key;
}

static void read_rsa(const struct jwk_kind *kind, const struct json_value *jwk, struct jwt_key *key) {
    BIGNUM *n = member_number(jwk, "n"), *e = member_number(jwk, "e");
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    if (n && e && BN_num_bits(n) <= JWT_RSA_MAX_BITS && BN_num_bits(e) <= EXPONENT_MAX_BITS && BN_is_odd(n) &&
        BN_is_odd(e) && !BN_is_one(e) && OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e)) {
        key->public_key = key_from_parameters("RSA", builder);
    }
    OSSL_PARAM_BLD_free(builder);
    BN_free(n);
    BN_free(e);
}

// OpenSSL refuses a point that is not on the curve.
static void read_curve(const struct jwk_kind *kind, const struct json_value *jwk, struct jwt_key *key) {
    unsigned char point[1 + 2 * COORDINATE_MAX_BYTES] = {POINT_CONVERSION_UNCOMPRESSED};
    int size = kind->coordinate_bytes;
    BIGNUM *x = member_number(jwk, "x"), *y = member_number(jwk, "y");
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    if (x && y && BN_bn2binpad(x, point + 1, size) == size && BN_bn2binpad(y, point + 1 + size, size) == size &&
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, kind->crv, 0) &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, 1 + 2 * (size_t)size)) {
        key->public_key = key_from_parameters("EC", builder);
    }
    OSSL_PARAM_BLD_free(builder);
    BN_free(x);
    BN_free(y);
}

static void read_edwards(const struct jwk_kind *kind, const struct json_value *jwk, struct jwt_key *key) {
    size_t length;
    unsigned char *x = member_bytes(jwk, "x", &length);
    if (x && length == (size_t)kind->coordinate_bytes) {
        key->public_key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, x, length);
    }
    free(x);
}

static void read_secret(const struct jwk_kind *kind, const struct json_value *jwk, struct jwt_key *key) {
    key->secret = member_bytes(jwk, "k", &key->secret_length);
}

static const struct jwk_kind kinds[] = {
    {"RSA", nullptr, JWT_KEY_RSA, 0, read_rsa},
    {"EC", "P-256", JWT_KEY_P256, 32, read_curve},
    {"EC", "P-384", JWT_KEY_P384, 48, read_curve},
    {"EC", "P-521", JWT_KEY_P521, 66, read_curve},
    {"OKP", "Ed25519", JWT_KEY_EDWARDS, 32, read_edwards}, // RFC 8037
    {"oct", nullptr, JWT_KEY_SECRET, 0, read_secret},
};

// NULL: a key for something else.
static const struct jwk_kind *kind_of(const struct json_value *jwk) {
    const char *kty = json_member_text(jwk, "kty");
    const char *crv = json_member_text(jwk, "crv");
    for (size_t i = 0; kty && i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(kinds[i].kty, kty) == 0 && (!kinds[i].crv || (crv && strcmp(kinds[i].crv, crv) == 0))) {
            return &kinds[i];
        }
    }
    return nullptr;
}

static bool is_text(const struct json_value *value, const char *text) {
    return json_is(value, JSON_STRING) && strcmp(value->text, text) == 0;
}

// RFC 7517, 4.2 and 4.3. A public key that was cut from its private one may still say "sign".
static bool is_for_signatures(const struct json_value *jwk) {
    const struct json_value *use = member(jwk, "use"), *operations = member(jwk, "key_ops");
    if (use && !is_text(use, "sig")) {
        return false;
    }
    for (const struct json_value *each = operations ? operations->first : nullptr; each; each = each->next) {
        if (is_text(each, "verify") || is_text(each, "sign")) {
            return true;
        }
    }
    return !operations;
}

// False when it is damaged or weak. algorithm: what `alg` says, or NULL.
[[nodiscard]] static bool read_jwk(const struct jwk_kind *kind, const struct json_value *jwk,
                                   const struct jwt_algorithm *algorithm, struct jwt_key *key) {
    struct error error;
    const struct json_value *chain = member(jwk, "x5c");
    bool has_numbers = member(jwk, "n") || member(jwk, "x") || member(jwk, "k");
    if (!has_numbers && chain && json_is(chain->first, JSON_STRING)) {
        key->public_key = jwt_public_key_read(chain->first->text, strlen(chain->first->text)); // RFC 7517, 4.7
    } else {
        kind->read(kind, jwk, key);
    }
    if ((!key->public_key && !key->secret) || !jwt_key_classify(key, &error) || key->type != kind->type) {
        return false;
    }
    if (algorithm) {
        key->usual = key->possible &= algorithm->bit;
    } else if (key->public_key) {
        key->usual = key->possible; // the provider leaves the choice to its tokens
    }
    return key->usual != 0;
}

// Takes the key. kid may be NULL.
static void add_named(struct jwt_keys *keys, struct jwt_key *key, bool usable, const char *kid) {
    if (usable && keys->count < JWT_KEYS_MAX && (!kid || strlen(kid) <= KID_MAX_BYTES)) {
        key->kid = memory_copy_text(kid);
        jwt_keys_add(keys, key);
    } else {
        jwt_key_free(key);
        keys->unusable++;
    }
    ERR_clear_error();
}

static void add_jwk(struct jwt_keys *keys, const struct json_value *jwk, bool secrets) {
    const struct jwk_kind *kind = kind_of(jwk);
    const struct json_value *alg = member(jwk, "alg"), *kid = member(jwk, "kid");
    const struct jwt_algorithm *algorithm = alg ? jwt_algorithm_find(alg->text) : nullptr;
    if (!kind || !is_for_signatures(jwk) || (kind->type == JWT_KEY_SECRET && !secrets) ||
        (alg && (!algorithm || algorithm->key_type != kind->type))) {
        return;
    }
    struct jwt_key key = {0};
    add_named(keys, &key, read_jwk(kind, jwk, algorithm, &key), kid ? kid->text : nullptr);
}

// Firebase publishes {"KID": "-----BEGIN CERTIFICATE-----..."}. Of a chain, only the first key signs tokens.
static void add_pem(struct jwt_keys *keys, const struct json_value *entry) {
    struct jwt_keys found = {0};
    struct jwt_key key = {0};
    struct error error;
    bool usable = jwt_keys_from_pem(&found, entry->text, strlen(entry->text), &error);
    if (usable) {
        key = found.keys[0];
        found.keys[0] = (struct jwt_key){0};
    }
    jwt_keys_free(&found);
    add_named(keys, &key, usable, entry->name);
}

static bool is_pem(const struct json_value *value) {
    return json_is(value, JSON_STRING) && strncmp(value->text, "-----BEGIN ", 11) == 0;
}

[[nodiscard]] static bool add_document(struct jwt_keys *keys, const struct json_value *root, bool secrets,
                                       struct error *ret_error) {
    const struct json_value *array = json_is(root, JSON_ARRAY) ? root : json_member(root, "keys");
    if (json_is(array, JSON_ARRAY)) {
        for (const struct json_value *jwk = array->first; jwk; jwk = jwk->next) {
            add_jwk(keys, jwk, secrets);
        }
    } else if (json_member(root, "kty")) {
        add_jwk(keys, root, secrets);
    } else if (json_is(root, JSON_OBJECT) && is_pem(root->first)) {
        for (const struct json_value *entry = root->first; is_pem(entry); entry = entry->next) {
            add_pem(keys, entry);
        }
    } else if (json_member(root, "jwks_uri")) {
        return error_set(ret_error, ERROR_USAGE,
                         "not a JWK Set but an OpenID configuration: give the URL in its jwks_uri");
    } else {
        return error_set(ret_error, ERROR_USAGE, "not a JWK Set: no array `keys`");
    }
    return keys->count > 0 ||
           error_set(ret_error, ERROR_USAGE,
                     "no usable key in it (%zu damaged or weak): it needs a signing key of RSA, P-256, P-384, P-521 or "
                     "Ed25519%s",
                     keys->unusable, secrets ? ", or a secret" : "");
}

bool jwt_keys_from_jwks(struct jwt_keys *keys, const char *json, size_t length, bool secrets, struct error *ret_error) {
    size_t mark = length >= 3 && memcmp(json, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
    struct json_document *document = json_read(json + mark, length - mark, ret_error);
    if (!document) {
        ret_error->code = ERROR_USAGE;
        return memmem(json, length, "-----BEGIN ", 11) &&
               error_set(ret_error, ERROR_USAGE, "this is PEM, not a JWK Set: give it as the file of --jwt-key");
    }
    keys->named = true;
    bool read = add_document(keys, json_root(document), secrets, ret_error);
    json_free(document);
    if (!read) {
        jwt_keys_free(keys);
    }
    return read;
}
