// migrate: what other commands need of it.
#pragma once
#include "cli/line/command.h"

// For a connected command whose check of the schema has failed. If there is no schema, this installs one without roles,
// in a transaction that stays open until the disconnect rolls it back. Otherwise it fails, and keeps the check's error.
[[nodiscard]] bool migrate_on_trial(const struct cli *cli, struct error *ret_error);
