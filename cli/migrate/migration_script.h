// migration_script: fills the command's flags into the scripts of migrations/scripts.py. Pure.
#pragma once
#include "cli/line/command.h"
#include "cli/migrate/migration_files.h"
#include "common/base/buffer.h"

void migration_script_append(struct buffer *sql, const struct migration_part *parts, const struct cli *cli, bool roles);
// For any driver: one statement, which may be part of the caller's transaction and leaves its settings as they were.
// It has no character that a migration tool takes for a placeholder or a delimiter.
void migration_script_plain(struct buffer *sql, const struct cli *cli, bool roles);
