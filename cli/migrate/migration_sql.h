// migration_sql: the statements of a migration that `rowbell migrate` and its scripts share. Pure.
#pragma once
#include "cli/line/command.h"
#include "cli/migrate/migration_plan.h"
#include "common/base/buffer.h"

extern const char migration_sql_lock_timeout[];
extern const char migration_sql_after_bootstrap[];

// Settings that our files depend on and that a database or role may have changed. They last until the transaction ends.
void migration_sql_settings(struct buffer *sql);
// The names of all settings of PostgreSQL that a migration changes, with commas between them.
void migration_sql_setting_names(struct buffer *sql);
// The flags that verify.sql and the checks read.
void migration_sql_mode(struct buffer *sql, const struct cli *cli, bool roles);
// Begins a transaction for one statement of migration_renewals.sql, with the settings and the role of the migration.
void migration_sql_renewal_begin(struct buffer *sql);
// A file, and its row in rowbell.migrations.
void migration_sql_step(struct buffer *sql, const struct migration_step *step);
