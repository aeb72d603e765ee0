// credentials: the secret and the client key that `subscription add` and `subscription set` read from files.
#pragma once
#include "cli/secrets.h"

struct credentials {
    struct seal_keys keys;
    struct new_secret secret; // a signing secret, a password or an authorization
    struct buffer client_key;
};

// Reads those that the command has flags for. `options` has its other options, and gets the secret unless that is to be
// sealed. What is to be sealed gets the stand-in `sealed:`. Close the credentials also after a failure.
bool credentials_read(struct credentials *credentials, struct cli *cli, json_object *options, struct error *ret_error);
// Replaces the stand-ins in `options`. The subscription, which is the command's first argument, must exist.
bool credentials_seal(const struct credentials *credentials, struct cli *cli, json_object *options,
                      struct error *ret_error);
void credentials_close(struct credentials *credentials);
