// secrets: creates and stores secrets. They are sealed if ROWBELL_SECRET_KEY is set.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"
#include "common/rules/kinds.h"
#include "common/secrets/hidden.h"
#include <json-c/json.h>

struct new_secret {
    struct buffer text;  // the secret; if empty, the database generates one
    struct buffer shown; // the secret or public key to print; empty if the user supplied the secret
    bool is_public;      // shown is an Ed25519 public key (whpk_...)
};

// From --ed25519 or --secret-file of the command. Wipe it in any case. ERROR_USAGE or ERROR_IO, never with the secret.
[[nodiscard]] bool new_secret_make(struct cli *cli, const struct seal_keys *keys, enum kind_secret purpose,
                                   struct new_secret *secret, struct error *ret_error);
// Writes the unsealed stored form. It is empty if the database should generate the secret.
void new_secret_plain(const struct new_secret *secret, struct buffer *ret_form);
void new_secret_wipe(struct new_secret *secret);
// Prints the secret. `from_database` is the secret that the database generated, or "".
void new_secret_print(const struct new_secret *secret, const char *from_database, json_object *json);

[[nodiscard]] bool secrets_keys(struct seal_keys *keys, struct error *ret_error); // of ROWBELL_SECRET_KEY

// The database cannot check what is sealed, so every secret from a user passes here first. `kind` is that of its
// subscription, or NULL for a secret setting. `signature` is a webhook's style, or NULL for the default. ERROR_USAGE,
// never with the secret.
[[nodiscard]] bool secret_check(const char *kind, const char *signature, const char *text, struct error *ret_error);
// If `changes` give an existing webhook the standard signature, checks that its sealed secrets can make it. Skips those
// that this login may not read or the keys do not open; the database warns of them. Call it outside a transaction.
[[nodiscard]] bool secrets_check_stored(struct cli *cli, const struct seal_keys *keys, const char *name,
                                        json_object *changes, struct error *ret_error);

// The place that a subscription's secrets are sealed for.
struct secret_place {
    char seal_id[40];
    const char *kind; // static; NULL if it is unknown
    enum kind_secret secret;
};
// `new_kind` is the kind of a subscription that the open transaction is about to add, or NULL for one that exists. An
// unknown subscription is ERROR_SQL.
[[nodiscard]] bool secret_place_read(struct cli *cli, const char *name, const char *new_kind,
                                     struct secret_place *ret_place, struct error *ret_error);
// The place of the signing secret, or of a search engine's authorization.
struct seal_place secret_place_main(const struct secret_place *place);
// Seals each member of `texts` into the option of the same key, which is `secret` or that of a secret setting.
// Also seals the headers and the secret URL among the options, as for a new subscription.
void secrets_seal(const struct seal_keys *keys, const struct secret_place *place, json_object *texts,
                  json_object *options);
void secret_generate(struct buffer *text); // appends a whsec_ secret

// What an existing webhook or broker has. place.seal_id is NULL if there is none of that name.
struct stored_hidden {
    struct hidden_place place;
    PGresult *row;
};
// Close it also after a failure.
[[nodiscard]] bool stored_hidden_read(struct cli *cli, const char *name, struct stored_hidden *ret_stored,
                                      struct error *ret_error);
void stored_hidden_close(struct stored_hidden *stored);
// Seals the headers and the URL among `options` for an existing subscription. Does nothing if there is none, or no key.
[[nodiscard]] bool secrets_seal_hidden(struct cli *cli, const struct seal_keys *keys, const char *name,
                                       json_object *options, struct error *ret_error);
