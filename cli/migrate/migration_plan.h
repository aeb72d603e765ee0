// migration_plan: decides which compiled-in migrations a database needs, from the files and the rows of
// rowbell.migrations. Pure.
#pragma once
#include "cli/migrate/migration_files.h"
#include "common/base/error.h"
#include <stddef.h>

// UNKNOWN: recorded in the database, not in this program.
enum migration_state { MIGRATION_PENDING, MIGRATION_APPLIED, MIGRATION_CHANGED, MIGRATION_UNKNOWN };

// A row of rowbell.migrations; views.
struct migration_record {
    const char *name;
    int version; // 0: NULL
    const char *checksum;
    const char *applied_at;
};

struct migration_step {
    enum migration_kind kind;
    enum migration_state state;
    const struct migration_file *file;     // NULL when UNKNOWN
    char name[100];                        // as in rowbell.migrations: 0001_outbox, functions/publish, grants
    int version;                           // table migrations, else 0
    const struct migration_record *record; // NULL when it was never applied
};

struct migration_plan {
    struct migration_step *steps; // owned; in the order of the files, unknown ones last
    size_t count;
    int version;          // this program's
    int database_version; // 0: none
    // All functions are replaced together. Grants then run too, because PUBLIC can execute a new function.
    bool functions_pending;
    bool grants_pending;
};

const char *migration_state_name(enum migration_state state); // static
// Never fails, so --status can show a plan that migration_plan_check rejects. `records` must outlive the plan.
void migration_plan_init(struct migration_plan *plan, const struct migration_file *files, size_t file_count,
                         const struct migration_record *records, size_t record_count);
void migration_plan_close(struct migration_plan *plan);
// ERROR_SCHEMA: the database is newer than this program, or an applied table migration was edited.
[[nodiscard]] bool migration_plan_check(const struct migration_plan *plan, struct error *ret_error);
// False for the steps that run every time: they have no row in rowbell.migrations.
bool migration_step_is_recorded(const struct migration_step *step);
// True if this step runs.
bool migration_plan_runs(const struct migration_plan *plan, const struct migration_step *step);
// True if the step's file is executed, also if it runs every time, or if the record of a removed function file is
// deleted.
bool migration_plan_executes(const struct migration_plan *plan, const struct migration_step *step, bool roles);
