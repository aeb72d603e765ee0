// option_flags: the flags of `subscription add KIND`, `subscription set` and `endpoint import`, made from
// common/rules/options.def.
#pragma once
#include "cli/line/command.h"

#define BODY_FILE_FLAG FLAG("body-file", "FILE", "a file with the template, instead of --body")
#define REPLACE_KEY_FLAG                                                                                               \
    FLAG("replace-key", nullptr, "seal with ROWBELL_SECRET_KEY although stored secrets have another key, which is lost")
#define UNSEALED_FLAG FLAG("unsealed", nullptr, "without ROWBELL_SECRET_KEY: let plain text replace sealed secrets")
#define ED25519_FLAG FLAG("ed25519", nullptr, "sign with a new Ed25519 key (v1a) and print its public key")

// Returns the flags of any command, or NULL if it has none. They last as long as the program.
const struct command_option *option_flags_of(const struct command *command);
// Returns the flags of `subscription add` for one of the bits FOR_*.
const struct command_option *option_flags_to_add(unsigned kind);
// Returns the kind that a command adds, or 0.
unsigned option_flags_kind(const struct command *command);
