// credentials: the secrets that `subscription add` and `subscription set` read from files.
#pragma once
#include "cli/secrets.h"
#include "common/rules/options.h"

enum { CREDENTIALS_SETTINGS_MOST = 4 };

struct credentials {
    struct seal_keys keys;
    struct new_secret secret; // a signing secret, a password or an authorization
    struct secret_setting {
        const struct option_rule *rule;
        struct buffer text;
    } settings[CREDENTIALS_SETTINGS_MOST]; // those that the command gives, such as a client key
    int setting_count;
};

// Reads those that the command has flags for. `options` has its other options, and gets the secret unless that is to be
// sealed. What is to be sealed gets the stand-in `sealed:`. Close the credentials also after a failure.
bool credentials_read(struct credentials *credentials, struct cli *cli, json_object *options, struct error *ret_error);
// Replaces the stand-ins in `options`. The subscription, which is the command's first argument, must exist.
bool credentials_seal(const struct credentials *credentials, struct cli *cli, json_object *options,
                      struct error *ret_error);
// Returns the options that a new subscription is stored without, because they need a sealed secret (owned).
json_object *credentials_postponed(const struct credentials *credentials, json_object *options);
void credentials_close(struct credentials *credentials);
