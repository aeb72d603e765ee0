#include "cli/migrate/migration_plan.h"
#include "common/base/memory.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const state_names[] = {
    [MIGRATION_PENDING] = "pending",
    [MIGRATION_APPLIED] = "applied",
    [MIGRATION_CHANGED] = "changed",
    [MIGRATION_UNKNOWN] = "unknown to this program",
};

const char *migration_state_name(enum migration_state state) {
    return state_names[state];
}

static const struct migration_record *find_record(const struct migration_record *records, size_t count,
                                                  const char *name) {
    for (size_t i = 0; i < count; i++) {
        if (strcmp(records[i].name, name) == 0) {
            return &records[i];
        }
    }
    return nullptr;
}

static struct migration_step step_of(const struct migration_file *file, const struct migration_record *records,
                                     size_t record_count) {
    struct migration_step step = {.kind = file->kind, .file = file, .version = file->version};
    snprintf(step.name, sizeof step.name, "%s", file->step_name);
    step.record = find_record(records, record_count, step.name);
    if (step.record) {
        step.state = strcmp(step.record->checksum, file->sha256) == 0 ? MIGRATION_APPLIED : MIGRATION_CHANGED;
    }
    return step;
}

bool migration_step_is_recorded(const struct migration_step *step) {
    return step->kind != MIGRATION_ROLES && step->kind != MIGRATION_BOOTSTRAP && step->kind != MIGRATION_CHECK;
}

void migration_plan_init(struct migration_plan *plan, const struct migration_file *files, size_t file_count,
                         const struct migration_record *records, size_t record_count) {
    *plan = (struct migration_plan){0};
    plan->steps = memory_array(file_count + record_count, sizeof *plan->steps);
    for (size_t i = 0; i < file_count; i++) {
        struct migration_step step = step_of(&files[i], records, record_count);
        if (step.version > plan->version) {
            plan->version = step.version;
        }
        // A table migration may drop or rename functions.
        plan->functions_pending |=
            (step.kind == MIGRATION_FUNCTIONS || step.kind == MIGRATION_TABLES) && step.state != MIGRATION_APPLIED;
        plan->grants_pending |= step.kind == MIGRATION_GRANTS && step.state != MIGRATION_APPLIED;
        plan->steps[plan->count++] = step;
    }
    size_t known = plan->count;
    for (size_t i = 0; i < record_count; i++) {
        if (records[i].version > plan->database_version) {
            plan->database_version = records[i].version;
        }
        bool found = false;
        for (size_t j = 0; j < known; j++) {
            found |= plan->steps[j].record == &records[i];
        }
        if (found) {
            continue;
        }
        struct migration_step *step = &plan->steps[plan->count++];
        *step = (struct migration_step){.kind = records[i].version > 0 ? MIGRATION_TABLES : MIGRATION_FUNCTIONS,
                                        .state = MIGRATION_UNKNOWN,
                                        .version = records[i].version,
                                        .record = &records[i]};
        snprintf(step->name, sizeof step->name, "%s", records[i].name);
    }
}

void migration_plan_close(struct migration_plan *plan) {
    free(plan->steps);
    plan->steps = nullptr;
}

bool migration_plan_check(const struct migration_plan *plan, struct error *ret_error) {
    if (plan->database_version > plan->version) {
        return error_set(ret_error, ERROR_SCHEMA,
                         "the database is at schema version %d and this program knows up to %d: use a newer rowbell",
                         plan->database_version, plan->version);
    }
    for (size_t i = 0; i < plan->count; i++) {
        const struct migration_step *step = &plan->steps[i];
        if (step->kind == MIGRATION_TABLES && step->state == MIGRATION_CHANGED) {
            return error_set(ret_error, ERROR_SCHEMA,
                             "%s was changed after it was applied to this database: use the rowbell that it came from, "
                             "and put the change into a new migration",
                             step->file->name);
        }
    }
    return true;
}

bool migration_plan_runs(const struct migration_plan *plan, const struct migration_step *step) {
    if (step->state == MIGRATION_UNKNOWN || !migration_step_is_recorded(step)) {
        return false;
    }
    if (step->kind == MIGRATION_FUNCTIONS) {
        return plan->functions_pending;
    }
    if (step->kind == MIGRATION_GRANTS) {
        return plan->functions_pending || plan->grants_pending;
    }
    return step->state == MIGRATION_PENDING;
}

bool migration_plan_executes(const struct migration_plan *plan, const struct migration_step *step, bool roles) {
    if (step->kind == MIGRATION_ROLES) {
        return roles;
    }
    return !migration_step_is_recorded(step) || migration_plan_runs(plan, step) ||
           // Restores revoked rights, even if the file was applied before.
           step->kind == MIGRATION_GRANTS ||
           (step->state == MIGRATION_UNKNOWN && step->kind == MIGRATION_FUNCTIONS && plan->functions_pending);
}
