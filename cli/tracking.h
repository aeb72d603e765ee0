// tracking: what the commands that change tables and types do for tracked types.
#pragma once
#include "cli/line/command.h"

// Returns --allow-deletes as the parameter of a statement (schema/tracking/track_edits.sql).
const char *tracking_allows_deletes(const struct cli *cli);

// Waits until the types of a file, or one type, have begun; the other name is NULL. While no dispatcher makes progress,
// it takes the first walk itself. It also removes the copies of types that have ended. With --no-wait it does neither.
// A type that cannot begin now gets a warning on stderr, and is no failure: a deploy may start its dispatchers next.
[[nodiscard]] bool tracking_finish(struct cli *cli, const char *file, const char *type, struct error *ret_error);
