// sealing: keeps the secrets of rowbell.yaml from the database if ROWBELL_SECRET_KEY is set.
//
// A subscription's secrets are sealed in the transaction that applies it, because only then is their place known. Until
// then the document has them sealed for no subscription, with fingerprints by which a plan sees a change.
#pragma once
#include "cli/line/command.h"
#include "common/secrets/seal.h"
#include <json-c/json.h>

struct sealing {
    struct seal_keys keys;
    json_object *secrets; // owned; for each subscription, the texts that were taken from the document
};

// Close it also after a failure.
[[nodiscard]] bool sealing_init(struct sealing *sealing, json_object *subscriptions, struct error *ret_error);
void sealing_close(struct sealing *sealing);
// Notes in the document which of its headers equal the sealed ones of this database, and which keys can be used.
// Call it before the plan.
[[nodiscard]] bool sealing_compare(struct sealing *sealing, struct cli *cli, json_object *document,
                                   struct error *ret_error);
// Checks that the keys may store the secrets of a step, if it has any (cli/key_check.h).
[[nodiscard]] bool sealing_check_key(const struct sealing *sealing, struct cli *cli, json_object *step,
                                     struct error *ret_error);
// Makes the checks that the plan could not make on sealed secrets, for a step that is marked `seals` and its entry.
[[nodiscard]] bool sealing_check(struct sealing *sealing, struct cli *cli, json_object *step, json_object *entry,
                                 struct error *ret_error);
// Seals the secrets in `options`, a copy of the step's entry, for its subscription. Call it in the step's transaction.
// `is_new`: the step adds or replaces it. A new webhook without a secret gets one.
[[nodiscard]] bool sealing_fill(struct sealing *sealing, struct cli *cli, json_object *step, bool is_new,
                                json_object *options, struct error *ret_error);
