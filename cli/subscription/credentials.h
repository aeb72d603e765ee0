// credentials: the secrets that `subscription add` and `subscription set` read from files.
#pragma once
#include "cli/secrets.h"

struct credentials {
    struct seal_keys keys;
    struct new_secret secret; // a signing secret, a password or an authorization
    json_object *unsealed;    // owned; the texts that credentials_seal still has to seal, by their options
};

// Reads those that the command has flags for. `options` has its other options, and gets the secrets if there is no key.
// Close the credentials also after a failure.
[[nodiscard]] bool credentials_read(struct credentials *credentials, struct cli *cli, json_object *options,
                                    struct error *ret_error);
// Gives `options` the secrets if there is a key, sealed for the subscription of this name.
// `new_kind` is that of secret_place_read. Fails as key_check does.
[[nodiscard]] bool credentials_seal(const struct credentials *credentials, struct cli *cli, const char *name,
                                    const char *new_kind, json_object *options, struct error *ret_error);
void credentials_close(struct credentials *credentials);
