#include "gateway/auth/jwt_keys.h"
#include "common/base/base64.h"
#include "common/base/memory.h"
#include <ctype.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>

// ---- base64 ----

unsigned char *base64_decode_key(const char *text, size_t length, size_t *ret_length) {
    char *plain = memory_alloc(length + 1);
    size_t count = 0;
    for (size_t i = 0; i < length; i++) {
        if (text[i] == '\\' && i + 1 < length && (text[i + 1] == 'n' || text[i + 1] == 'r')) {
            i++;
        } else if (!isspace((unsigned char)text[i])) {
            plain[count++] = (char)(text[i] == '+' ? '-' : text[i] == '/' ? '_' : text[i]);
        }
    }
    while (count > 0 && plain[count - 1] == '=') {
        count--;
    }
    unsigned char *bytes = memory_alloc(count + 1);
    if (count == 0 || !base64url_decode(plain, count, bytes, ret_length)) {
        free(bytes);
        bytes = nullptr;
    }
    OPENSSL_cleanse(plain, length);
    free(plain);
    return bytes;
}

// ---- the set ----

void jwt_key_free(struct jwt_key *key) {
    free(key->kid);
    EVP_PKEY_free(key->public_key);
    if (key->secret) {
        OPENSSL_cleanse(key->secret, key->secret_length);
    }
    free(key->secret);
    *key = (struct jwt_key){0};
}

void jwt_keys_free(struct jwt_keys *keys) {
    for (size_t i = 0; i < keys->count; i++) {
        jwt_key_free(&keys->keys[i]);
    }
    free(keys->keys);
    *keys = (struct jwt_keys){0};
}

void jwt_keys_add(struct jwt_keys *keys, const struct jwt_key *key) {
    keys->keys = memory_resize(keys->keys, keys->count + 1, sizeof *keys->keys);
    keys->keys[keys->count++] = *key;
}

// ---- what a key is for ----

static bool classify(struct jwt_key *key, enum jwt_key_type type, unsigned usual, unsigned others) {
    key->type = type;
    key->usual = usual;
    key->possible = usual | others;
    return true;
}

// RFC 7518, 3.2: a secret is at least as long as the hash.
[[nodiscard]] static bool classify_secret(struct jwt_key *key, struct error *ret_error) {
    size_t length = key->secret_length;
    if (length < JWT_SECRET_MIN_BYTES) {
        return error_set(ret_error, ERROR_USAGE, "a secret for HS256 needs at least %d bytes, this one has %zu",
                         JWT_SECRET_MIN_BYTES, length);
    }
    return classify(key, JWT_KEY_SECRET, JWT_HS256, (length >= 48 ? JWT_HS384 : 0) | (length >= 64 ? JWT_HS512 : 0));
}

[[nodiscard]] static bool classify_rsa(struct jwt_key *key, struct error *ret_error) {
    int bits = EVP_PKEY_get_bits(key->public_key);
    if (bits < JWT_RSA_MIN_BITS || bits > JWT_RSA_MAX_BITS) {
        return error_set(ret_error, ERROR_USAGE, "an RSA key needs %d to %d bits, this one has %d", JWT_RSA_MIN_BITS,
                         JWT_RSA_MAX_BITS, bits);
    }
    return EVP_PKEY_is_a(key->public_key, "RSA-PSS") ? classify(key, JWT_KEY_RSA, JWT_ALL_PS, 0)
                                                     : classify(key, JWT_KEY_RSA, JWT_RS256, JWT_ALL_RS | JWT_ALL_PS);
}

bool jwt_key_classify(struct jwt_key *key, struct error *ret_error) {
    static const struct {
        const char *group;
        enum jwt_key_type type;
        unsigned algorithm;
    } curves[] = {
        {"prime256v1", JWT_KEY_P256, JWT_ES256},
        {"secp384r1", JWT_KEY_P384, JWT_ES384},
        {"secp521r1", JWT_KEY_P521, JWT_ES512},
    };
    char group[64] = "";
    if (!key->public_key) {
        return classify_secret(key, ret_error);
    }
    if (EVP_PKEY_is_a(key->public_key, "RSA") || EVP_PKEY_is_a(key->public_key, "RSA-PSS")) {
        return classify_rsa(key, ret_error);
    }
    if (EVP_PKEY_is_a(key->public_key, "ED25519")) {
        return classify(key, JWT_KEY_EDWARDS, JWT_EDDSA, 0);
    }
    if (EVP_PKEY_is_a(key->public_key, "EC")) {
        EVP_PKEY_get_utf8_string_param(key->public_key, OSSL_PKEY_PARAM_GROUP_NAME, group, sizeof group, nullptr);
    }
    for (size_t i = 0; i < sizeof curves / sizeof curves[0]; i++) {
        if (strcmp(curves[i].group, group) == 0) {
            return classify(key, curves[i].type, curves[i].algorithm, 0);
        }
    }
    return error_set(ret_error, ERROR_USAGE, "not a key of RSA, P-256, P-384, P-521 or Ed25519");
}

bool jwt_keys_from_secret(struct jwt_keys *keys, const char *secret, struct error *ret_error) {
    struct jwt_key key = {.secret = (unsigned char *)memory_copy_text(secret), .secret_length = strlen(secret)};
    if (!jwt_key_classify(&key, ret_error)) {
        jwt_key_free(&key);
        return false;
    }
    jwt_keys_add(keys, &key);
    return true;
}

// ---- PEM ----

// Labels are not reliable: keys of either form are published as PUBLIC KEY and as RSA PUBLIC KEY.
EVP_PKEY *jwt_public_key_read(const char *base64, size_t length) {
    size_t size;
    unsigned char *der = base64_decode_key(base64, length, &size);
    if (!der) {
        return nullptr;
    }
    X509 *certificate = d2i_X509(nullptr, &(const unsigned char *){der}, (long)size);
    EVP_PKEY *public_key =
        certificate ? X509_get_pubkey(certificate) : d2i_PUBKEY(nullptr, &(const unsigned char *){der}, (long)size);
    if (!public_key) {
        public_key = d2i_PublicKey(EVP_PKEY_RSA, nullptr, &(const unsigned char *){der}, (long)size);
    }
    X509_free(certificate);
    OPENSSL_cleanse(der, size); // it may have been a private key
    free(der);
    ERR_clear_error();
    return public_key;
}

// Takes the key.
[[nodiscard]] static bool add_public_key(struct jwt_keys *keys, EVP_PKEY *public_key, struct error *ret_error) {
    struct jwt_key key = {.public_key = public_key};
    bool usable = keys->count < JWT_KEYS_MAX ? jwt_key_classify(&key, ret_error)
                                             : error_set(ret_error, ERROR_USAGE, "more than %d keys", JWT_KEYS_MAX);
    if (usable) {
        jwt_keys_add(keys, &key);
    } else {
        jwt_key_free(&key);
    }
    return usable;
}

[[nodiscard]] static bool add_block(struct jwt_keys *keys, const char *label, const char *body,
                                    struct error *ret_error) {
    if (strstr(label, "PRIVATE KEY")) {
        return error_set(ret_error, ERROR_USAGE, "PRIVATE KEY: give the public key, not the private key");
    }
    if (strcmp(label, "PUBLIC KEY") != 0 && strcmp(label, "RSA PUBLIC KEY") != 0 && strcmp(label, "CERTIFICATE") != 0) {
        return true; // other blocks, such as EC PARAMETERS, are ignored
    }
    EVP_PKEY *public_key = jwt_public_key_read(body, strlen(body));
    if (!public_key) {
        return error_set(ret_error, ERROR_USAGE, "%s: damaged", label);
    }
    return add_public_key(keys, public_key, ret_error) || error_wrap(ret_error, "%s", label);
}

// True if this point is in a line that starts with `#`, as when an old key was switched off.
static bool is_commented(const char *text, const char *at) {
    while (at > text && at[-1] != '\n') {
        at--;
    }
    return at[strspn(at, " \t")] == '#';
}

// Unlike OpenSSL's reader, this takes blocks that are indented or on one line, as YAML and variables leave them.
[[nodiscard]] static bool add_blocks(struct jwt_keys *keys, char *text, struct error *ret_error) {
    static const char begin[] = "-----BEGIN ", dashes[] = "-----", end[] = "-----END ";
    for (char *at = text; (at = strstr(at, begin));) {
        char *label = at + strlen(begin);
        if (is_commented(text, at)) {
            at = label;
            continue;
        }
        char *label_end = strstr(label, dashes);
        char *body_end = label_end ? strstr(label_end + strlen(dashes), end) : nullptr;
        if (!body_end) {
            return error_set(ret_error, ERROR_USAGE, "a PEM block is damaged: it has no END line");
        }
        *label_end = *body_end = '\0';
        if (!add_block(keys, label, label_end + strlen(dashes), ret_error)) {
            return false;
        }
        at = body_end + 1;
    }
    return true;
}

bool jwt_keys_from_pem(struct jwt_keys *keys, const char *pem, size_t length, struct error *ret_error) {
    char *copy = memcpy(memory_alloc(length + 1), pem, length);
    char *text = strncmp(copy, "\xEF\xBB\xBF", 3) == 0 ? copy + 3 : copy;
    bool read;
    if (strstr(text, "-----BEGIN ")) {
        read = add_blocks(keys, text, ret_error);
    } else if (text[strspn(text, " \t\r\n")] == '{') {
        read = error_set(ret_error, ERROR_USAGE, "this is JSON, not PEM: give it as --jwt-jwks");
    } else {
        EVP_PKEY *public_key = jwt_public_key_read(text, strlen(text)); // Keycloak shows its key without the frame
        read = !public_key || add_public_key(keys, public_key, ret_error);
    }
    if (read && keys->count == 0) {
        read = error_set(ret_error, ERROR_USAGE, "no PUBLIC KEY and no CERTIFICATE in it");
    }
    if (!read) {
        jwt_keys_free(keys);
    }
    OPENSSL_cleanse(copy, length);
    free(copy);
    return read;
}
