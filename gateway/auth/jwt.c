#include "gateway/auth/jwt.h"
#include "common/base/base64.h"
#include "common/base/buffer.h"
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include <math.h>
#include <openssl/crypto.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/rsa.h>
#include <stdlib.h>
#include <string.h>

constexpr int SIGNATURE_MAX_BYTES = JWT_RSA_MAX_BITS / 8;
// The most keys that are tried for one token.
constexpr int CANDIDATES_MAX = 8;

// The end of the year 9999.
static const double latest_ms = 253402300800000.0;

struct token {
    const char *signed_part; // header and payload with the dot between them; view
    size_t signed_length;
    unsigned char signature[SIGNATURE_MAX_BYTES];
    size_t signature_length;
    struct json_document *header;
    struct json_document *payload;
};

// ---- parts ----

// A JSON object in base64url. NULL when it is not.
static struct json_document *decode_object(const char *text, size_t length) {
    size_t decoded;
    unsigned char *bytes = memory_alloc(length + 1);
    struct json_document *document = nullptr;
    if (base64url_decode(text, length, bytes, &decoded)) {
        document = json_read((const char *)bytes, decoded, nullptr);
    }
    free(bytes);
    if (document && !json_is(json_root(document), JSON_OBJECT)) {
        json_free(document);
        document = nullptr;
    }
    return document;
}

[[nodiscard]] static const char *token_split(const char *text, struct token *token) {
    size_t length = strnlen(text, JWT_MAX_BYTES + 1);
    if (length > JWT_MAX_BYTES) {
        return "the token is longer than 8 KiB";
    }
    const char *payload = strchr(text, '.');
    const char *signature = payload ? strchr(payload + 1, '.') : nullptr;
    if (!signature || strchr(signature + 1, '.')) {
        return "not a token of three parts";
    }
    size_t signature_text = strlen(signature + 1);
    if (signature_text > (SIGNATURE_MAX_BYTES * 4 + 2) / 3 ||
        !base64url_decode(signature + 1, signature_text, token->signature, &token->signature_length)) {
        return "the token's signature cannot be read";
    }
    token->signed_part = text;
    token->signed_length = (size_t)(signature - text);
    token->header = decode_object(text, (size_t)(payload - text));
    if (!token->header) {
        return "the token's header cannot be read";
    }
    token->payload = decode_object(payload + 1, (size_t)(signature - payload - 1));
    return token->payload ? nullptr : "the token's payload cannot be read";
}

// ---- signatures ----

[[nodiscard]] static bool verify_hmac(const struct token *token, const struct jwt_key *key,
                                      const struct jwt_algorithm *algorithm) {
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned digest_length = 0;
    return HMAC(algorithm->digest(), key->secret, (int)key->secret_length, (const unsigned char *)token->signed_part,
                token->signed_length, digest, &digest_length) &&
           token->signature_length == digest_length && CRYPTO_memcmp(token->signature, digest, digest_length) == 0;
}

// RFC 7518, 3.5: the salt is as long as the hash.
[[nodiscard]] static bool choose_pss(EVP_PKEY_CTX *context) {
    return EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) > 0 &&
           EVP_PKEY_CTX_set_rsa_pss_saltlen(context, RSA_PSS_SALTLEN_DIGEST) > 0;
}

[[nodiscard]] static bool verify_public(const struct token *token, const struct jwt_key *key,
                                        const struct jwt_algorithm *algorithm, const unsigned char *signature,
                                        size_t length) {
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *key_context = nullptr;
    const EVP_MD *digest = algorithm->digest ? algorithm->digest() : nullptr;
    bool valid = context && EVP_DigestVerifyInit(context, &key_context, digest, nullptr, key->public_key) == 1 &&
                 (!(algorithm->bit & JWT_ALL_PS) || choose_pss(key_context)) &&
                 EVP_DigestVerify(context, signature, length, (const unsigned char *)token->signed_part,
                                  token->signed_length) == 1;
    EVP_MD_CTX_free(context);
    ERR_clear_error();
    return valid;
}

// RFC 7518, 3.4: r and s, each as long as the curve's order. OpenSSL wants them in DER.
[[nodiscard]] static bool verify_curve(const struct token *token, const struct jwt_key *key,
                                       const struct jwt_algorithm *algorithm) {
    int half = (EVP_PKEY_get_bits(key->public_key) + 7) / 8;
    if (token->signature_length != 2 * (size_t)half) {
        return false;
    }
    ECDSA_SIG *pair = ECDSA_SIG_new();
    ECDSA_SIG_set0(pair, BN_bin2bn(token->signature, half, nullptr), BN_bin2bn(token->signature + half, half, nullptr));
    unsigned char *der = nullptr;
    int length = i2d_ECDSA_SIG(pair, &der);
    bool valid = length > 0 && verify_public(token, key, algorithm, der, (size_t)length);
    OPENSSL_free(der);
    ECDSA_SIG_free(pair);
    return valid;
}

[[nodiscard]] static bool verify(const struct token *token, const struct jwt_key *key,
                                 const struct jwt_algorithm *algorithm) {
    if (key->type == JWT_KEY_SECRET) {
        return verify_hmac(token, key, algorithm);
    }
    if (key->type == JWT_KEY_RSA || key->type == JWT_KEY_EDWARDS) {
        return verify_public(token, key, algorithm, token->signature, token->signature_length);
    }
    return verify_curve(token, key, algorithm);
}

static size_t count_named(const struct jwt_keys *keys, const char *kid) {
    size_t count = 0;
    for (size_t i = 0; i < keys->count; i++) {
        count += keys->keys[i].kid && strcmp(keys->keys[i].kid, kid) == 0;
    }
    return count;
}

// kid: NULL when it does not choose. If no key has it, the keys without a name are tried.
static bool is_chosen(const struct jwt_key *key, const char *kid, bool known) {
    return !kid || (key->kid ? strcmp(key->kid, kid) == 0 : !known);
}

static enum jwt_verdict check_signature(const struct token *token, const struct jwt_keys *keys,
                                        const struct jwt_rules *rules, const char **ret_problem) {
    const struct json_value *header = json_root(token->header);
    const struct json_value *kid = json_member(header, "kid");
    const struct jwt_algorithm *algorithm = jwt_algorithm_find(json_member_text(header, "alg"));
    *ret_problem = "the token's algorithm is not " JWT_ALGORITHM_NAMES;
    if (!algorithm) {
        return JWT_REFUSED;
    }
    *ret_problem = "the token's algorithm is not in --jwt-algorithm";
    if (rules->algorithms != 0 && !(rules->algorithms & algorithm->bit)) {
        return JWT_REFUSED;
    }
    // RFC 7515, 4.1.11: a token with unknown critical extensions must be refused.
    *ret_problem = "the token's header has critical extensions, or a kid that is not a string";
    if (json_member(header, "crit") || (kid && !json_is(kid, JSON_STRING))) {
        return JWT_REFUSED;
    }
    const char *name = keys->named && kid ? kid->text : nullptr;
    bool known = name && count_named(keys, name) > 0;
    size_t tried = 0;
    *ret_problem = "the token's algorithm does not match the key";
    for (size_t i = 0; i < keys->count && tried < CANDIDATES_MAX; i++) {
        const struct jwt_key *key = &keys->keys[i];
        if (!is_chosen(key, name, known) || !(key->possible & algorithm->bit)) {
            continue;
        }
        if (rules->algorithms == 0 && !(key->usual & algorithm->bit)) {
            *ret_problem = "the token's algorithm is not the usual one of the key: name it in --jwt-algorithm";
            continue;
        }
        tried++;
        if (verify(token, key, algorithm)) {
            *ret_problem = nullptr;
            return JWT_VALID;
        }
        *ret_problem = "the token's signature is wrong";
    }
    if (keys->named && !known) {
        *ret_problem = "the token's key is not known";
        return JWT_UNKNOWN_KEY;
    }
    return JWT_REFUSED;
}

// ---- claims ----

// Seconds since 1970, possibly with a fraction (RFC 7519, 2: NumericDate).
[[nodiscard]] static bool read_date_ms(const struct json_value *value, int64_t *ret_ms) {
    if (!json_is(value, JSON_NUMBER)) {
        return false;
    }
    double ms = strtod(value->text, nullptr) * 1000;
    if (!isfinite(ms) || ms < -latest_ms) {
        return false;
    }
    *ret_ms = (int64_t)(ms > latest_ms ? latest_ms : ms);
    return true;
}

static bool is_listed(const struct json_value *value, const struct jwt_names *names) {
    for (size_t i = 0; json_is(value, JSON_STRING) && i < names->count; i++) {
        if (strcmp(value->text, names->items[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool names_audience(const struct json_value *aud, const struct jwt_names *audiences) {
    for (const struct json_value *item = json_is(aud, JSON_ARRAY) ? aud->first : nullptr; item; item = item->next) {
        if (is_listed(item, audiences)) {
            return true;
        }
    }
    return is_listed(aud, audiences);
}

[[nodiscard]] static const char *check_dates(const struct json_value *claims, const struct jwt_rules *rules,
                                             int64_t now_ms, int64_t *ret_end_ms) {
    const struct json_value *nbf = json_member(claims, "nbf");
    int64_t exp_ms;
    int64_t nbf_ms;
    if (!read_date_ms(json_member(claims, "exp"), &exp_ms)) {
        return "the token has no exp";
    }
    *ret_end_ms = exp_ms + rules->leeway_ms;
    if (now_ms >= *ret_end_ms) {
        return "the token has expired";
    }
    if (nbf && !read_date_ms(nbf, &nbf_ms)) {
        return "the token's nbf is not a date";
    }
    return nbf && now_ms < nbf_ms - rules->leeway_ms ? "the token is not valid yet" : nullptr;
}

[[nodiscard]] static const char *check_parties(const struct json_value *claims, const struct jwt_rules *rules) {
    const struct json_value *aud = json_member(claims, rules->audience_claim ? rules->audience_claim : "aud");
    if (rules->audiences.count == 0 && aud) {
        return "the token has an aud, but --jwt-audience is not set";
    }
    if (rules->audiences.count > 0 && !names_audience(aud, &rules->audiences)) {
        return "the token is for another audience";
    }
    if (rules->issuers.count > 0 && !is_listed(json_member(claims, "iss"), &rules->issuers)) {
        return "the token is from another issuer";
    }
    return nullptr;
}

// ---- scopes ----

// The next part of a JSON Pointer (RFC 6901), ~0 and ~1 undone in place. *pointer is behind it, or NULL at the end.
static const char *next_reference(char **pointer) {
    char *part = *pointer + 1;
    char *end = strchr(part, '/');
    *pointer = end;
    if (end) {
        *end = '\0';
    }
    char *out = part;
    for (const char *c = part; *c != '\0'; c++) {
        if (c[0] == '~' && (c[1] == '0' || c[1] == '1')) {
            *out++ = c[1] == '0' ? '~' : '/';
            c++;
        } else {
            *out++ = *c;
        }
    }
    *out = '\0';
    return part;
}

// RFC 6901, 4: an index is decimal, and has no leading zero.
static const struct json_value *find_child(const struct json_value *value, const char *reference) {
    if (!json_is(value, JSON_ARRAY)) {
        return json_member(value, reference);
    }
    size_t digits = strspn(reference, "0123456789");
    if (digits == 0 || reference[digits] != '\0' || (reference[0] == '0' && digits > 1)) {
        return nullptr;
    }
    const struct json_value *item = value->first;
    for (unsigned long index = strtoul(reference, nullptr, 10); item && index > 0; index--) {
        item = item->next;
    }
    return item;
}

static const struct json_value *find_claim(const struct json_value *claims, const char *name) {
    if (name[0] != '/') {
        return json_member(claims, name);
    }
    char *copy = memory_copy_text(name);
    char *at = copy;
    const struct json_value *value = claims;
    while (at && value) {
        // next_reference puts a NUL where the next part's slash was.
        value = find_child(value, next_reference(&at));
    }
    free(copy);
    return value;
}

[[nodiscard]] static const char *read_scopes(const struct json_value *claims, const struct jwt_rules *rules,
                                             struct grant *grant) {
    if (!grant_add_scopes(grant, find_claim(claims, rules->claim), rules->every_scope)) {
        return "the token's scopes claim has an entry that is not a valid scope, scope_prefix, subject or subject_prefix";
    }
    return grant->overflow ? "the token has too many scopes, prefixes or subjects" : nullptr;
}

// A subject is unique per issuer (RFC 7519, 4.1.2). Without `sub`, the token itself is the subject.
static void set_subject(const struct json_value *claims, const char *token, struct grant *grant) {
    const char *sub = json_member_text(claims, "sub");
    const char *iss = json_member_text(claims, "iss");
    struct buffer kind = {0};
    buffer_format(&kind, "%s %s", sub ? "sub" : "token", sub && iss ? iss : "");
    grant_set_subject(grant, kind.bytes, sub ? sub : token);
    buffer_free(&kind);
}

enum jwt_verdict jwt_check(const char *text, const struct jwt_keys *keys, const struct jwt_rules *rules, int64_t now_ms,
                           struct grant *grant, int64_t *ret_end_ms, const char **ret_problem) {
    struct token token = {0};
    enum jwt_verdict verdict = JWT_REFUSED;
    *ret_problem = token_split(text, &token);
    if (!*ret_problem) {
        verdict = check_signature(&token, keys, rules, ret_problem);
    }
    if (verdict == JWT_VALID) {
        const struct json_value *claims = json_root(token.payload);
        *ret_problem = check_dates(claims, rules, now_ms, ret_end_ms);
        if (!*ret_problem) {
            *ret_problem = check_parties(claims, rules);
        }
        if (!*ret_problem) {
            *ret_problem = read_scopes(claims, rules, grant);
        }
        verdict = *ret_problem ? JWT_REFUSED : JWT_VALID;
        set_subject(claims, text, grant);
    }
    json_free(token.header);
    json_free(token.payload);
    return verdict;
}
