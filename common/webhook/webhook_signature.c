#include "common/webhook/webhook_signature.h"
#include "common/base/base64.h"
#include "common/base/memory.h"
#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

constexpr int MAX_SECRETS = 8;
constexpr int MAX_SECRET_BYTES = 512;
constexpr int HMAC_KEY_MIN_BYTES = 24; // Standard Webhooks: between 24 and 64 bytes
constexpr int HMAC_KEY_MAX_BYTES = 64;
constexpr int ED25519_SEED_BYTES = 32;
constexpr int ED25519_PAIR_BYTES = 64; // seed, then public key
constexpr int MAX_SIGNATURE_BYTES = 64;

// One secret, ready to sign: one of the three is set.
struct key {
    char *sent;
    EVP_MAC_CTX *hmac;
    EVP_PKEY *ed25519;
    int64_t end_s; // INT64_MAX: never
};

typedef bool key_reader(struct key *key, const char *secret, const char *digest, struct error *ret_error);
static key_reader read_standard, read_text, read_any, read_sent;

// How a signature is written. `content`, `opening` and `prefix` are templates (see expand).
struct style {
    const char *name, *header;
    key_reader *read;
    const char *content;
    const char *opening; // before all signatures
    const char *prefix;  // before each HMAC; NULL: the digest's name and =
    char separator;      // between signatures; 0: only one signature
    const char *encoding, *digest, *timestamp_format;
};

static const struct style styles[] = {
    {"standard", "webhook-signature", read_standard, "{id}.{timestamp}.{body}", "", "v1,", ' ', "base64", "sha256",
     "seconds"},
    {"timestamp", "webhook-signature", read_text, "{timestamp}.{body}", "t={timestamp},", "v1=", ',', "hex", "sha256",
     "seconds"},
    {"body", "x-hub-signature-256", read_text, "{body}", "", nullptr, 0, "hex", "sha256", "seconds"},
    {"secret", "webhook-signature", read_sent, "", "", "", 0, "", "", "seconds"},
};

struct webhook_signer {
    struct style style;
    struct key keys[MAX_SECRETS];
    size_t key_count;
    struct buffer content; // reused between signatures
};

// Moves *text past a word that it begins with. False if it does not.
static bool skip(const char **text, const char *word) {
    bool begins = strncmp(*text, word, strlen(word)) == 0;
    *text += begins ? strlen(word) : 0;
    return begins;
}

// ---- secrets

static void hmac_key(struct key *key, const char *digest, const unsigned char *bytes, size_t length) {
    static EVP_MAC *hmac; // for the life of the process
    if (!hmac) {
        hmac = EVP_MAC_fetch(nullptr, "HMAC", nullptr);
    }
    key->hmac = EVP_MAC_CTX_new(hmac);
    OSSL_PARAM params[] = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char *)digest, 0),
                           OSSL_PARAM_construct_end()};
    int done = EVP_MAC_init(key->hmac, bytes, length, params);
    assert(done == 1);
}

[[nodiscard]] static bool read_text(struct key *key, const char *secret, const char *digest, struct error *ret_error) {
    if (*secret == '\0') {
        return error_set(ret_error, ERROR_USAGE, "secret: empty");
    }
    hmac_key(key, digest, (const unsigned char *)secret, strlen(secret));
    return true;
}

// A receiver drops the spaces around a header's value, so the secret can have none there.
[[nodiscard]] static bool read_sent(struct key *key, const char *secret, const char *digest, struct error *ret_error) {
    (void)digest;
    size_t length = strlen(secret);
    bool fits = length > 0 && secret[0] != ' ' && secret[length - 1] != ' ' && strncmp(secret, "whsk_", 5) != 0;
    for (size_t i = 0; i < length; i++) {
        fits &= secret[i] >= ' ' && secret[i] <= '~';
    }
    key->sent = memory_copy_text(secret);
    return fits || error_set(ret_error, ERROR_USAGE,
                             "secret: it is sent in a header, so it must be printable ASCII without spaces at its "
                             "ends, and no Ed25519 key");
}

// False unless the secret is whsec_ and the base64 of `least` to `most` bytes.
[[nodiscard]] static bool read_whsec(struct key *key, const char *secret, const char *digest, size_t least,
                                     size_t most) {
    unsigned char bytes[MAX_SECRET_BYTES];
    size_t length = 0;
    if (skip(&secret, "whsec_") && base64_decode(secret, strlen(secret), bytes, most, &length) && length >= least) {
        hmac_key(key, digest, bytes, length);
    }
    OPENSSL_cleanse(bytes, sizeof bytes);
    return length >= least;
}

[[nodiscard]] static bool read_any(struct key *key, const char *secret, const char *digest, struct error *ret_error) {
    return read_whsec(key, secret, digest, 1, MAX_SECRET_BYTES) || read_text(key, secret, digest, ret_error);
}

[[nodiscard]] static bool read_ed25519(struct key *key, const char *secret, struct error *ret_error) {
    unsigned char bytes[ED25519_PAIR_BYTES];
    size_t length;
    if (!base64_decode(secret, strlen(secret), bytes, sizeof bytes, &length) ||
        (length != ED25519_SEED_BYTES && length != ED25519_PAIR_BYTES)) {
        return error_set(
            ret_error, ERROR_USAGE,
            "secret: whsk_ must be followed by the base64 of a 32-byte seed, or of the seed and its public key");
    }
    key->ed25519 = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, bytes, ED25519_SEED_BYTES);
    assert(key->ed25519);
    unsigned char public_key[32];
    size_t public_length = sizeof public_key;
    EVP_PKEY_get_raw_public_key(key->ed25519, public_key, &public_length);
    bool matches =
        length == ED25519_SEED_BYTES || memcmp(bytes + ED25519_SEED_BYTES, public_key, sizeof public_key) == 0;
    OPENSSL_cleanse(bytes, sizeof bytes);
    return matches || error_set(ret_error, ERROR_USAGE, "secret: the public part of whsk_ does not belong to its seed");
}

[[nodiscard]] static bool read_standard(struct key *key, const char *secret, const char *digest,
                                        struct error *ret_error) {
    if (skip(&secret, "whsk_")) {
        return read_ed25519(key, secret, ret_error);
    }
    if (read_whsec(key, secret, digest, HMAC_KEY_MIN_BYTES, HMAC_KEY_MAX_BYTES)) {
        return true;
    }
    if (skip(&secret, "whsec_")) {
        return error_set(ret_error, ERROR_USAGE, "secret: whsec_ must be followed by the base64 of %d to %d bytes",
                         HMAC_KEY_MIN_BYTES, HMAC_KEY_MAX_BYTES);
    }
    return error_set(ret_error, ERROR_USAGE, "secret: must begin with whsec_ (HMAC) or whsk_ (Ed25519)");
}

// ---- signatures

static size_t sign_hmac(const struct key *key, const struct buffer *content, unsigned char *ret_signature) {
    size_t length = 0;
    int done = EVP_MAC_init(key->hmac, nullptr, 0, nullptr) && // the key of before
               EVP_MAC_update(key->hmac, (const unsigned char *)buffer_cstr(content), content->length) &&
               EVP_MAC_final(key->hmac, ret_signature, &length, MAX_SIGNATURE_BYTES);
    assert(done);
    return length;
}

static size_t sign_ed25519(const struct key *key, const struct buffer *content, unsigned char *ret_signature) {
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    size_t length = MAX_SIGNATURE_BYTES;
    int done =
        EVP_DigestSignInit(context, nullptr, nullptr, nullptr, key->ed25519) &&
        EVP_DigestSign(context, ret_signature, &length, (const unsigned char *)buffer_cstr(content), content->length);
    assert(done);
    EVP_MD_CTX_free(context);
    return length;
}

// ---- the signer

[[nodiscard]] static struct webhook_signer *signer_new(struct style style, const char *const *secrets, int secret_count,
                                                       struct error *ret_error) {
    if (secret_count < 1 || secret_count > MAX_SECRETS) {
        error_set(ret_error, ERROR_USAGE, "secret: there are %d, but only 1 to %d can sign", secret_count, MAX_SECRETS);
        return nullptr;
    }
    struct webhook_signer *signer = memory_alloc(sizeof *signer);
    signer->style = style;
    bool ok = true;
    for (int i = 0; ok && i < (style.separator ? secret_count : 1); i++) {
        struct key *key = &signer->keys[signer->key_count++];
        key->end_s = INT64_MAX;
        ok = strlen(secrets[i]) > MAX_SECRET_BYTES
                 ? error_set(ret_error, ERROR_USAGE, "secret: longer than %d bytes", MAX_SECRET_BYTES)
                 : style.read(key, secrets[i], style.digest, ret_error);
    }
    if (!ok) {
        webhook_signer_free(signer);
        return nullptr;
    }
    return signer;
}

static const char *given_or(const char *given, const char *fallback) {
    return given ? given : fallback;
}

struct webhook_signer *webhook_signer_new_for(const struct settings *settings, const char *const *secrets,
                                              int secret_count, struct error *ret_error) {
    const char *name = given_or(settings->signature, "standard");
    for (const struct style *row = styles; row < styles + sizeof styles / sizeof *styles; row++) {
        if (strcmp(row->name, name) != 0) {
            continue;
        }
        struct style style = *row;
        style.header = given_or(settings->signature_header, style.header);
        if (style.read != read_standard) { // the standard fixes the rest
            style.content = given_or(settings->signature_content, style.content);
            style.prefix = given_or(settings->signature_prefix, style.prefix);
            style.encoding = given_or(settings->signature_encoding, style.encoding);
            style.digest = given_or(settings->signature_digest, style.digest);
            style.timestamp_format = given_or(settings->timestamp_format, style.timestamp_format);
        }
        return signer_new(style, secrets, secret_count, ret_error);
    }
    error_set(ret_error, ERROR_USAGE, "signature: %.40s is not one of standard, timestamp, body, secret", name);
    return nullptr;
}

struct webhook_signer *webhook_signer_new(const char *style, const char *const *secrets, int secret_count,
                                          struct error *ret_error) {
    return webhook_signer_new_for(&(struct settings){.signature = style}, secrets, secret_count, ret_error);
}

struct webhook_signer *webhook_signer_new_beside(const char *const *secrets, int secret_count,
                                                 struct error *ret_error) {
    struct style style = styles[0];
    style.read = read_any;
    return signer_new(style, secrets, secret_count, ret_error);
}

void webhook_signer_free(struct webhook_signer *signer) {
    if (!signer) {
        return;
    }
    for (size_t i = 0; i < signer->key_count; i++) {
        if (signer->keys[i].sent) {
            OPENSSL_cleanse(signer->keys[i].sent, strlen(signer->keys[i].sent));
        }
        free(signer->keys[i].sent);
        EVP_MAC_CTX_free(signer->keys[i].hmac);
        EVP_PKEY_free(signer->keys[i].ed25519);
    }
    buffer_free(&signer->content);
    free(signer);
}

void webhook_signer_end(struct webhook_signer *signer, int index, int64_t end_s) {
    assert(index > 0);
    if ((size_t)index < signer->key_count) {
        signer->keys[index].end_s = end_s;
    }
}

const char *webhook_signer_header(const struct webhook_signer *signer) {
    return signer->style.header;
}

const char *webhook_signer_sent_secret(const struct webhook_signer *signer) {
    return signer->keys[0].sent;
}

void webhook_signer_write_timestamp(const struct webhook_signer *signer, int64_t timestamp_s, struct buffer *text) {
    const char *format = signer->style.timestamp_format;
    if (strcmp(format, "iso8601") == 0) {
        char date[40];
        struct tm parts;
        gmtime_r(&(time_t){timestamp_s}, &parts);
        buffer_append(text, date, strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%SZ", &parts));
    } else {
        buffer_int(text, strcmp(format, "milliseconds") == 0 ? timestamp_s * 1000 : timestamp_s);
    }
}

struct message {
    const char *id;
    int64_t timestamp_s;
    const char *body; // NULL in a header
    size_t body_length;
};

// Appends a template, with the values of {id}, {timestamp} and {body}.
static void expand(const struct webhook_signer *signer, const char *at, const struct message *message,
                   struct buffer *text) {
    while (*at) {
        if (skip(&at, "{id}")) {
            buffer_text(text, message->id);
        } else if (skip(&at, "{timestamp}")) {
            webhook_signer_write_timestamp(signer, message->timestamp_s, text);
        } else if (message->body && skip(&at, "{body}")) {
            buffer_append(text, message->body, message->body_length);
        } else {
            buffer_char(text, *at++);
        }
    }
}

void webhook_signer_sign(struct webhook_signer *signer, const char *id, int64_t timestamp_s, const char *body,
                         size_t body_length, struct buffer *value) {
    const struct style *style = &signer->style;
    const struct message head = {.id = id, .timestamp_s = timestamp_s};
    if (signer->keys[0].sent) {
        expand(signer, style->prefix, &head, value);
        buffer_text(value, signer->keys[0].sent);
        return;
    }
    buffer_clear(&signer->content);
    expand(signer, style->content, &(struct message){id, timestamp_s, body, body_length}, &signer->content);

    expand(signer, style->opening, &head, value);
    for (size_t i = 0; i < signer->key_count; i++) {
        const struct key *key = &signer->keys[i];
        if (key->end_s <= timestamp_s) {
            continue;
        }
        if (i > 0) {
            buffer_char(value, style->separator);
        }
        if (key->ed25519) {
            buffer_text(value, "v1a,");
        } else if (style->prefix) {
            expand(signer, style->prefix, &head, value);
        } else {
            buffer_format(value, "%s=", style->digest);
        }
        unsigned char signature[MAX_SIGNATURE_BYTES];
        size_t length = (key->ed25519 ? sign_ed25519 : sign_hmac)(key, &signer->content, signature);
        (strcmp(style->encoding, "hex") == 0 ? buffer_hex : base64_encode)(value, signature, length);
    }
}
