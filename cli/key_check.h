// key_check: keeps a command with a wrong or missing ROWBELL_SECRET_KEY from storing secrets. Every command that stores
// one asks here first. schema/secrets/key_check.sql has the rule.
#pragma once
#include "cli/line/command.h"
#include "common/secrets/seal.h"
#include <json-c/json.h>

// What a command is about to store. All are views.
struct secret_write {
    const char *subscription; // NULL for a new one
    json_object *options;     // may be NULL; only the names of its secrets and headers are sent
    bool has_secret;          // a signing secret, password or authorization that is not among the options
    bool replaces_key;        // as with --replace-key
};

// Reads the command's --replace-key and --unsealed. ERROR_USAGE if it must not store this.
[[nodiscard]] bool key_check(struct cli *cli, const struct seal_keys *keys, struct secret_write write,
                             struct error *ret_error);
// After a change, warns of the subscription's secrets that the keys cannot open. Call it outside a transaction.
void key_check_rest(struct cli *cli, const struct seal_keys *keys, const char *subscription);
// True if the keys stand for those of the dispatchers: there is one, or --unsealed says that they have none.
bool key_check_knows_keys(const struct cli *cli, const struct seal_keys *keys);
