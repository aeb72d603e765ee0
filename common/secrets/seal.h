// seal: encrypts the secrets in rowbell.subscriptions (the column secrets, and secret settings). No I/O.
//
//   stored = ["until=" seconds ";"] form        Unix time at which the secret stops signing
//   form   = "plain:" text | ("sealed:2:" | "sealed:1:") key id ":" base64(nonce[12] ciphertext tag[16])
//
// The cipher is AES-256-GCM, with a key from ROWBELL_SECRET_KEY. The key id is part of a hash of the key. It selects
// one of several keys, or names a missing one.
//
// The prefix before the base64 is authenticated. sealed:2 also authenticates the place (seal_place), so a form cannot
// be opened for another subscription or purpose. The older sealed:1 has no place. It can still be opened, but the SQL
// functions reject it as input, and `rowbell secrets rekey` replaces it.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include <stdint.h>

constexpr int SEAL_KEYS_MAX = 8;
constexpr int SEAL_KEY_ID_BYTES = 17;
constexpr int SEAL_TEXT_MAX_BYTES = 8192;
constexpr int SEAL_KEY_IDS_BYTES = SEAL_KEYS_MAX * SEAL_KEY_ID_BYTES + 2;

struct seal_key {
    unsigned char bytes[32];
    char id[SEAL_KEY_ID_BYTES];
};
struct seal_keys {
    struct seal_key keys[SEAL_KEYS_MAX];
    int count; // 0: nothing can be sealed, and only plain: opened
};

// Parses ROWBELL_SECRET_KEY: one or more base64 keys of 32 bytes, separated by commas. The first key seals; all keys
// open. NULL or "" means no key. ERROR_USAGE never contains a key.
[[nodiscard]] bool seal_keys_init(struct seal_keys *keys, const char *text, struct error *ret_error);
void seal_keys_close(struct seal_keys *keys); // wipes them
// Writes the ids as an array of PostgreSQL, the sealing key first, and returns ret_ids.
const char *seal_key_ids(const struct seal_keys *keys, char ret_ids[SEAL_KEY_IDS_BYTES]);
#define SEAL_KEY_IDS(keys) seal_key_ids(keys, (char[SEAL_KEY_IDS_BYTES]){0}) // valid until its block ends

// Returns the form of a stored secret (a view) and its expiry in Unix time, or INT64_MAX. If "until=" is malformed, it
// returns the whole text, which seal_open rejects.
const char *seal_split(const char *stored, int64_t *ret_end_s);

// The purpose of a secret. That of a secret setting is its key.
#define SEAL_SIGNING "signing"
#define SEAL_AUTHORIZATION "authorization"
#define SEAL_CLIENT_KEY "client_key"
#define SEAL_OAUTH_CLIENT_SECRET "oauth_client_secret"

// Where a form can be opened: a subscription's seal_id (a view) and a purpose. Both are required.
struct seal_place {
    const char *id;
    const char *purpose;
};

// Appends the text sealed under the first key for this place. At least one key, at most SEAL_TEXT_MAX_BYTES of text.
void seal_text(const struct seal_keys *keys, struct seal_place place, const char *text, struct buffer *ret_form);
// Appends the plain text of a form. ERROR_KEY names a missing key. ERROR_USAGE: the form is malformed, was changed, or
// was sealed for another place. Errors never contain the secret.
[[nodiscard]] bool seal_open(const struct seal_keys *keys, struct seal_place place, const char *form,
                             struct buffer *ret_text, struct error *ret_error);
bool seal_is_plain(const char *form);
// True if the form is sealed:2 with the first key.
bool seal_is_current(const struct seal_keys *keys, const char *form);
// Overwrites a buffer that held a secret, and frees it.
void seal_wipe(struct buffer *text);
