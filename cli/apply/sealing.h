// sealing: keeps the secrets of rowbell.yaml from the database if ROWBELL_SECRET_KEY is set.
//
// A secret can be sealed only for a subscription that exists. So the document gets a stand-in and fingerprints, by
// which a plan sees a change, and the sealed secret takes the place of the stand-in when its subscription is applied.
#pragma once
#include "cli/line/command.h"
#include "common/webhook/seal.h"
#include <json-c/json.h>

struct sealing {
    struct seal_keys keys;
    json_object *secrets; // owned; for each subscription, the texts that were taken from the document
};

// Close it also after a failure.
bool sealing_init(struct sealing *sealing, json_object *subscriptions, struct error *ret_error);
void sealing_close(struct sealing *sealing);
// Makes the checks that the plan could not make with stand-ins, for a step that is marked `seals` and its entry.
bool sealing_check(struct sealing *sealing, struct cli *cli, json_object *step, json_object *entry,
                   struct error *ret_error);
// Puts the sealed secrets into the options of a subscription that exists.
bool sealing_fill(struct sealing *sealing, struct cli *cli, const char *name, const char *stored_name,
                  json_object *options, struct error *ret_error);
// Replaces the secret that the database has generated for a new webhook with a sealed one.
bool sealing_generate(struct sealing *sealing, struct cli *cli, const char *name, struct error *ret_error);
