// migrate: updates a database to this program's schema. --print and --sql write the same statements as a script.
//
// One transaction takes the advisory lock, checks the existing schema with verify.sql and reads rowbell.migrations. It
// then runs the files in the order of migrations/steps.py. A failure changes nothing; a lock timeout is retried.
// After its commit, the processes that it refuses lose their sessions, and each published table gets new capture
// functions in a transaction of its own.
//
// No statement names an object of the schema before verify.sql has passed, because another user's view or function
// would run with the rights of the migrating login.
#include "cli/migrate/migrate.h"
#include "cli/environment.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/databases.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/migrate/migration_plan.h"
#include "cli/migrate/migration_script.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/db/db_row.h"
#include "common/db/schema_version.h"
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int BUSY_MOST_MS = 60000;
constexpr int BUSY_PAUSE_MS = 1000;

constexpr int OWNERS_VERSION = 11; // see migrations/upgrade_owners.sql

static int line_at(const char *text, size_t offset) {
    int line = 1;
    for (size_t i = 0; i < offset && text[i] != 0; i++) {
        line += text[i] == '\n';
    }
    return line;
}

// Runs one step; an error names the file and the line that PostgreSQL's position points to.
[[nodiscard]] static bool run_step(struct cli *cli, const struct migration_step *step, struct error *ret_error) {
    struct buffer sql = {0};
    if (step->file) {
        buffer_text(&sql, step->file->sql);
    } else {
        buffer_format(&sql, "delete from rowbell.migrations where name = '%s'", step->name);
    }
    PGresult *result = PQexec(cli->conn, buffer_cstr(&sql));
    bool ok = PQresultStatus(result) == PGRES_COMMAND_OK || PQresultStatus(result) == PGRES_TUPLES_OK;
    const char *position = PQresultErrorField(result, PG_DIAG_STATEMENT_POSITION);
    if (!ok && PQstatus(cli->conn) == CONNECTION_BAD) {
        error_set(ret_error, ERROR_CONNECT, "migrate: the connection was lost: run it again");
    } else if (!ok) {
        cli_error_from_result(result, ret_error);
        if (step->kind == MIGRATION_CHECK && strcmp(ret_error->sqlstate, "55000") == 0) {
            ret_error->code = ERROR_SCHEMA; // the check has listed what needs a decision
            error_wrap(ret_error, "migrate");
        } else if (position && step->file) {
            // Characters, counted from 1; our files are ASCII, so they are bytes.
            error_wrap(ret_error, "migrate: %s line %d", step->file->name,
                       line_at(step->file->sql, strtoul(position, nullptr, 10) - 1));
        } else {
            error_wrap(ret_error, "migrate: %s", step->name);
        }
    }
    PQclear(result);
    buffer_free(&sql);
    return ok;
}

// What the database says of itself.
struct database {
    PGresult *records_result; // owned; NULL: never migrated
    struct migration_record *records;
    size_t record_count;
    bool exists, owned_by_role, recorded, has_tables, without_roles, privileges_lost, may_use_roles;
    char *missing_grant; // owned; NULL: this login may become the schema's owner
};

static void database_close(struct database *database) {
    PQclear(database->records_result);
    free(database->records);
    free(database->missing_grant);
    *database = (struct database){0};
}

// A login may be allowed to SET ROLE to the schema's owner without inheriting its rights.
[[nodiscard]] static bool become_owner(struct cli *cli, const struct database *database, struct error *ret_error) {
    return database->missing_grant || cli_script(cli, migration_sql_become_owner, ret_error);
}

[[nodiscard]] static bool read_records(struct cli *cli, struct database *database, struct error *ret_error) {
    if (!become_owner(cli, database, ret_error) ||
        !cli_query(cli, &sql_migration_records, 0, nullptr, &database->records_result, ret_error) ||
        (cli->checks_mark && !cli_query(cli, &sql_migration_mark_reader, 0, nullptr, nullptr, ret_error)) ||
        !environment_check_mark(cli, ret_error) || !cli_script(cli, "reset role", ret_error)) {
        bool denied = database->missing_grant && strcmp(ret_error->sqlstate, "42501") == 0;
        return denied &&
               error_set(ret_error, ERROR_SQL,
                         "migrate: this login may not read rowbell.migrations, and cannot become %s: "
                         "as a role that may grant it: %s",
                         database->owned_by_role ? "rowbell_owner" : "the schema's owner", database->missing_grant);
    }
    const PGresult *rows = database->records_result;
    database->record_count = (size_t)PQntuples(rows);
    database->records = memory_array(database->record_count + 1, sizeof *database->records);
    if (database->record_count == 0 && database->has_tables) {
        return error_set(ret_error, ERROR_SCHEMA,
                         "migrate: rowbell.migrations is empty, but other tables of its schema are there: the database "
                         "was made from a dump without data and without comments, or of a version before 15. Drop the "
                         "schema (drop schema rowbell cascade, which drops its triggers too), migrate, and publish the "
                         "tables again");
    }
    for (int row = 0; row < PQntuples(rows); row++) {
        database->records[row] = (struct migration_record){
            .name = PQgetvalue(rows, row, 0),
            .version = db_int(rows, row, 1),
            .checksum = PQgetvalue(rows, row, 2),
            .applied_at = PQgetvalue(rows, row, 3),
        };
    }
    return true;
}

// Reads only the catalog, because verify.sql has not run yet.
[[nodiscard]] static bool read_schema(struct cli *cli, struct database *database, struct error *ret_error) {
    PGresult *schema;
    if (!cli_query(cli, &sql_migration_schema, 0, nullptr, &schema, ret_error)) {
        return false;
    }
    database->exists = db_bool(schema, 0, 0);
    database->owned_by_role = db_bool(schema, 0, 1);
    database->recorded = db_bool(schema, 0, 2);
    database->has_tables = db_bool(schema, 0, 3);
    database->without_roles = db_bool(schema, 0, 7);
    database->privileges_lost = db_bool(schema, 0, 8);
    database->may_use_roles = db_bool(schema, 0, 9);
    if (!PQgetisnull(schema, 0, 6)) {
        database->missing_grant = memory_copy_text(PQgetvalue(schema, 0, 6));
    }
    bool may_create = db_bool(schema, 0, 5);
    bool ok = database->exists || may_create ||
              error_set(ret_error, ERROR_SQL,
                        "migrate: %s may not create a schema in this database: connect as its owner or as a superuser",
                        PQgetvalue(schema, 0, 4));
    PQclear(schema);
    return ok;
}

[[nodiscard]] static bool verify(struct cli *cli, bool roles, struct error *ret_error) {
    struct buffer sql = {0};
    migration_script_append(&sql, migration_parts_mode, cli, roles);
    PGresult *problems = nullptr;
    bool ok =
        cli_script(cli, buffer_cstr(&sql), ret_error) && cli_query(cli, &sql_verify, 0, nullptr, &problems, ret_error);
    buffer_free(&sql);
    int count = ok ? PQntuples(problems) : 0;
    for (int row = 0; row < count; row++) {
        fprintf(stderr, "rowbell: migrate: %s: %s: %s\n", PQgetvalue(problems, row, 0), PQgetvalue(problems, row, 1),
                PQgetvalue(problems, row, 2));
    }
    if (count > 0) {
        ok = error_set(ret_error, ERROR_SCHEMA, "migrate: %s: nothing of the schema was read or changed",
                       count == 1 ? "there is a problem" : "there are problems");
    }
    PQclear(problems);
    return ok;
}

// Any login can take the lock, so the message names the holder.
[[nodiscard]] static bool wait_for_lock(struct cli *cli, struct error *ret_error) {
    PGresult *holder;
    if (!cli_query(cli, &sql_migration_lock_holder, 0, nullptr, &holder, ret_error)) {
        return false;
    }
    bool known = PQntuples(holder) > 0;
    fprintf(stderr,
            "rowbell: another migration of this database is running: waiting for it (process %s of login %s has the "
            "lock)\n",
            known ? PQgetvalue(holder, 0, 0) : "?", known ? PQgetvalue(holder, 0, 1) : "?");
    PQclear(holder);
    return cli_query(cli, &sql_migration_lock, 0, nullptr, nullptr, ret_error);
}

[[nodiscard]] static bool take_lock(struct cli *cli, struct error *ret_error) {
    PGresult *result;
    if (!cli_query(cli, &sql_migration_lock_try, 0, nullptr, &result, ret_error)) {
        return false;
    }
    bool taken = db_bool(result, 0, 0);
    PQclear(result);
    return (taken || wait_for_lock(cli, ret_error)) && cli_script(cli, migration_sql_lock_timeout, ret_error);
}

[[nodiscard]] static bool begin(struct cli *cli, bool changes, struct error *ret_error) {
    // READ COMMITTED: after waiting for the lock, we must see the other migration's changes.
    struct buffer sql = {0};
    buffer_text(&sql, changes ? "begin isolation level read committed read write;\n"
                              : "begin isolation level repeatable read read only;\n");
    buffer_text(&sql, migration_sql_settings);
    bool ok = cli_script(cli, buffer_cstr(&sql), ret_error) && (!changes || take_lock(cli, ret_error));
    buffer_free(&sql);
    return ok;
}

static void print_status(const struct migration_plan *plan, bool json) {
    json_object *list = json_object_new_array();
    if (!json) {
        printf("%-32s  %-24s  %s\n", "name", "applied at", "state");
    }
    for (size_t i = 0; i < plan->count; i++) {
        const struct migration_step *step = &plan->steps[i];
        if (!migration_step_is_recorded(step)) {
            continue;
        }
        char at[40] = "-";
        if (step->record) {
            snprintf(at, sizeof at, "%.10sT%.8sZ", step->record->applied_at, step->record->applied_at + 11);
        }
        if (!json) {
            printf("%-32s  %-24s  %s\n", step->name, at, migration_state_name(step->state));
            continue;
        }
        json_object *row = json_object_new_object();
        json_object_object_add(row, "name", json_object_new_string(step->name));
        json_object_object_add(row, "version", step->version > 0 ? json_object_new_int(step->version) : nullptr);
        json_object_object_add(row, "applied_at", step->record ? json_object_new_string(at) : nullptr);
        json_object_object_add(row, "state", json_object_new_string(migration_state_name(step->state)));
        json_object_array_add(list, row);
    }
    if (json) {
        output_json(list);
    } else {
        json_object_put(list);
    }
}

// Prints the names of the steps that run.
static void print_steps(const struct migration_plan *plan, bool json, const char *verb) {
    json_object *names = json_object_new_array();
    for (size_t i = 0; i < plan->count; i++) {
        const struct migration_step *step = &plan->steps[i];
        if (!migration_plan_runs(plan, step)) {
            continue;
        }
        if (json) {
            json_object_array_add(names, json_object_new_string(step->name));
        } else {
            printf("%s %s\n", verb, step->name);
        }
    }
    if (json) {
        json_object *document = json_object_new_object();
        json_object_object_add(document, "version", json_object_new_int(plan->version));
        json_object_object_add(document, verb, names);
        output_json(document);
    } else {
        json_object_put(names);
    }
}

static void print_summary(const struct cli *cli, const struct migration_plan *plan, bool changes) {
    int steps = 0, tables = 0;
    for (size_t i = 0; i < plan->count; i++) {
        bool runs = migration_plan_runs(plan, &plan->steps[i]);
        steps += runs;
        tables += runs && plan->steps[i].kind == MIGRATION_TABLES;
    }
    if (steps == 0) {
        printf("nothing to do: the schema is at version %d\n", plan->version);
    } else if (changes && plan->database_version == 0) {
        printf("installed Rowbell: the schema is at version %d\n", plan->version);
        if (!cli->is_step) {
            puts("next, capture the changes of a table: rowbell publish TABLE");
        }
    } else if (changes && tables > 0) {
        printf("upgraded from version %d with %d migration%s: the schema is at version %d\n", plan->database_version,
               tables, tables == 1 ? "" : "s", plan->version);
    } else if (changes) {
        printf("renewed functions and grants: the schema is at version %d\n", plan->version);
    }
}

[[nodiscard]] static bool run_steps(struct cli *cli, const struct migration_plan *plan, bool roles,
                                    struct error *ret_error) {
    for (size_t i = 0; i < plan->count; i++) {
        const struct migration_step *step = &plan->steps[i];
        progress_show("step %zu of %zu: %s", i + 1, plan->count, step->name);
        if (migration_plan_executes(plan, step, roles) && !run_step(cli, step, ret_error)) {
            return false;
        }
        if (step->kind == MIGRATION_BOOTSTRAP && !cli_script(cli, migration_sql_after_bootstrap, ret_error)) {
            return false;
        }
    }
    return true;
}

[[nodiscard]] static bool apply(struct cli *cli, const struct migration_plan *plan, bool roles,
                                struct error *ret_error) {
    PGresult *raised = nullptr;
    bool ok = run_steps(cli, plan, roles, ret_error) &&
              cli_query(cli, &sql_raise_sequences, 0, nullptr, &raised, ret_error) &&
              cli_script(cli, sql_migration_note.sql, ret_error) && cli_script(cli, "commit", ret_error);
    progress_clear();
    for (int row = 0; ok && row < PQntuples(raised); row++) {
        fprintf(stderr, "rowbell: migrate: %s was behind its table; its next number is %s\n",
                PQgetvalue(raised, row, 0), PQgetvalue(raised, row, 1));
    }
    PQclear(raised);
    return ok;
}

[[nodiscard]] static bool drop_schema(struct cli *cli, struct error *ret_error) {
    if (cli_script(cli, sql_uninstall.sql, ret_error)) {
        return cli_script(cli, "commit", ret_error);
    }
    if (strcmp(ret_error->sqlstate, "57014") == 0) {
        error_set(ret_error, ERROR_SQL,
                  "migrate: the tables are busy (stop Rowbell's processes, or unpublish each table first)");
        memcpy(ret_error->sqlstate, "55P03", sizeof "55P03"); // retried like a lock timeout
    }
    return false;
}

[[nodiscard]] static bool uninstall(struct cli *cli, const struct database *database, struct error *ret_error) {
    if (!database->has_tables) {
        puts(cli->json ? "[]" : "nothing to do: Rowbell is not installed in this database");
        return true;
    }
    PGresult *plan = nullptr;
    if ((database->owned_by_role && !cli_script(cli, "set local role rowbell_owner", ret_error)) ||
        !cli_query(cli, &sql_uninstall_plan, 0, nullptr, &plan, ret_error)) {
        return false;
    }
    bool blocked = strcmp(PQgetvalue(plan, 0, 0), "drop") != 0, dry_run = option_given(cli, "dry-run");
    bool drops = !blocked && !dry_run && option_given(cli, "yes");
    if (drops && !drop_schema(cli, ret_error)) {
        PQclear(plan);
        return false;
    }
    output_rows(plan, cli->json);
    PQclear(plan);
    if (blocked) {
        return error_set(ret_error, ERROR_REFUSED,
                         "migrate: nothing was dropped: first remove the objects listed as \"blocked by\"");
    }
    if (drops && !cli->json) {
        printf("Rowbell was removed from this database%s\n",
               database->owned_by_role ? "; its roles remain, because other databases may use them" : "");
    }
    return drops || dry_run || error_set(ret_error, ERROR_USAGE, "migrate: nothing was dropped: add --yes to confirm");
}

// Checks who can change the schema, and then reads which migrations it has.
[[nodiscard]] static bool read_verified(struct cli *cli, struct database *database, bool roles,
                                        struct error *ret_error) {
    return verify(cli, roles, ret_error) && (!database->recorded || read_records(cli, database, ret_error));
}

// --no-roles, and in a release step the login's rights, decide only for a new installation.
static bool uses_roles(const struct cli *cli, const struct database *database) {
    bool wants_roles = !option_given(cli, "no-roles") && (!cli->is_release || database->may_use_roles);
    return database->owned_by_role || (wants_roles && !database->without_roles);
}

[[nodiscard]] static bool uninstall_once(struct cli *cli, struct error *ret_error) {
    struct database database = {0};
    bool ok = begin(cli, !option_given(cli, "dry-run"), ret_error) && read_schema(cli, &database, ret_error) &&
              read_verified(cli, &database, database.owned_by_role, ret_error) && uninstall(cli, &database, ret_error);
    database_close(&database);
    return ok;
}

[[nodiscard]] static bool status_once(struct cli *cli, struct error *ret_error) {
    struct database database = {0};
    bool ok =
        begin(cli, false, ret_error) && read_schema(cli, &database, ret_error) &&
        read_verified(cli, &database, database.exists ? database.owned_by_role : uses_roles(cli, &database), ret_error);
    if (ok) {
        struct migration_plan plan;
        migration_plan_init(&plan, migration_files, migration_files_count, database.records, database.record_count);
        print_status(&plan, cli->json);
        migration_plan_close(&plan);
    }
    database_close(&database);
    return ok;
}

// For --allow-newer: a release that was rolled back must not put its own functions into a newer schema.
[[nodiscard]] static bool accept_newer(struct cli *cli, const struct database *database, int version,
                                       struct error *ret_error) {
    PGresult *versions = nullptr;
    bool ok = become_owner(cli, database, ret_error) &&
              cli_query(cli, &(struct db_statement){.sql = schema_version_sql}, 0, nullptr, &versions, ret_error) &&
              schema_version_check(versions, nullptr, ret_error);
    PQclear(versions);
    if (ok && cli->json) {
        print_steps(&(struct migration_plan){.version = version}, true,
                    option_given(cli, "dry-run") ? "pending" : "applied");
    } else if (ok) {
        printf("nothing to do: the schema is at the newer version %d, which this release can use\n", version);
    }
    return ok;
}

[[nodiscard]] static bool migrate_once(struct cli *cli, struct error *ret_error) {
    bool changes = !option_given(cli, "dry-run");
    struct database database = {0};
    struct migration_plan plan = {0};
    bool ok = begin(cli, changes, ret_error) && read_schema(cli, &database, ret_error);
    bool roles = uses_roles(cli, &database);
    ok = ok && read_verified(cli, &database, roles, ret_error);
    if (!ok) {
        goto done;
    }
    migration_plan_init(&plan, migration_files, migration_files_count, database.records, database.record_count);
    plan.functions_pending |= database.privileges_lost;
    if (plan.database_version > plan.version && (cli->is_release || option_given(cli, "allow-newer"))) {
        ok = accept_newer(cli, &database, plan.database_version, ret_error);
        goto done;
    }
    ok = migration_plan_check(&plan, ret_error);
    if (ok && changes) {
        ok = apply(cli, &plan, roles, ret_error);
    }
    if (ok && !changes && plan.database_version > 0 && plan.database_version < OWNERS_VERSION) {
        fputs(
            "rowbell: migrate: this upgrade introduces owners. If it needs --owner, it lists why and changes nothing\n",
            stderr);
    }
    if (ok && (cli->json || !changes || option_given(cli, "verbose"))) {
        print_steps(&plan, cli->json, changes ? "applied" : "pending");
    }
    if (ok && !cli->json) {
        print_summary(cli, &plan, changes);
        if (!roles && !option_given(cli, "no-roles") && (!cli->is_release || !database.recorded)) {
            puts("this installation does not use Rowbell's roles; docs/setup/roles.md says how to change that");
        }
    }
done:
    migration_plan_close(&plan);
    database_close(&database);
    return ok;
}

bool migrate_on_trial(const struct cli *cli, struct error *ret_error) {
    struct cli trial = {.command = command_find("schema migrate"), .conn = cli->conn, .transaction_sets = true};
    struct database database = {0};
    struct migration_plan plan;
    migration_plan_init(&plan, migration_files, migration_files_count, nullptr, 0);
    struct error error = {0};
    bool is_missing = begin(&trial, false, &error) && read_schema(&trial, &database, &error) && !database.exists;
    bool ok = is_missing && cli_script(&trial, "rollback", &error) && begin(&trial, true, &error) &&
              read_schema(&trial, &database, &error) &&
              (!database.exists || error_set(&error, ERROR_SQL, "it has been installed meanwhile: run plan again")) &&
              verify(&trial, false, &error) && run_steps(&trial, &plan, false, &error);
    if (!ok && (is_missing || !database.exists)) {
        *ret_error = error;
        error_wrap(ret_error, "plan cannot install Rowbell on trial");
    }
    progress_clear();
    migration_plan_close(&plan);
    database_close(&database);
    return ok;
}

[[nodiscard]] static bool end_outdated_sessions(struct cli *cli, struct error *ret_error) {
    return cli_script(cli, migration_sql_renewal_begin, ret_error) &&
           cli_script(cli, sql_end_outdated_sessions.sql, ret_error) && cli_script(cli, "commit", ret_error);
}

// The work for each table and sequence, in short transactions. What a failure leaves undone is found again by the next
// call.
[[nodiscard]] static bool renew_tables(struct cli *cli, struct error *ret_error) {
    PGresult *renewals = nullptr;
    bool ok = cli_script(cli, migration_sql_renewal_begin, ret_error) &&
              cli_script(cli, sql_end_outdated_sessions.sql, ret_error) &&
              cli_query(cli, &sql_migration_renewals, 0, nullptr, &renewals, ret_error) &&
              cli_script(cli, "commit", ret_error);
    bool of_tables = false;
    for (int row = 0; ok && row < PQntuples(renewals); row++) {
        of_tables = db_bool(renewals, row, 1);
        progress_show("capture functions: step %d of %d", row + 1, PQntuples(renewals));
        ok = cli_script(cli, migration_sql_renewal_begin, ret_error) &&
             cli_script(cli, db_text(renewals, row, 0), ret_error) && cli_script(cli, "commit", ret_error);
    }
    progress_clear();
    if (!ok) {
        error_wrap(ret_error, "migrate: the schema is up to date, but some tables still have their earlier capture "
                              "functions, which work until the next migrate renews them");
    } else if (of_tables && !cli->json) {
        puts("renewed the capture functions of the published tables");
    }
    PQclear(renewals);
    return ok;
}

static bool is_busy(const struct error *error) {
    return strcmp(error->sqlstate, "55P03") == 0 || strcmp(error->sqlstate, "40P01") == 0;
}

// Repeats `work` for a minute while other transactions are in its way. `undone` says what a failed try leaves.
[[nodiscard]] static bool run_patiently(struct cli *cli, bool (*work)(struct cli *, struct error *), const char *undone,
                                        struct error *ret_error) {
    bool ok = true, told = false;
    uint64_t give_up_ms = clock_ms() + BUSY_MOST_MS;
    while (ok && !(ok = work(cli, ret_error)) && is_busy(ret_error) && clock_ms() < give_up_ms) {
        progress_clear();
        if (!told) {
            fprintf(stderr, "rowbell: %s: %s: trying again for a minute\n", ret_error->text, undone);
        }
        told = true;
        poll(nullptr, 0, BUSY_PAUSE_MS); // lets the queued sessions go first
        ok = cli_script(cli, "rollback", ret_error);
    }
    return ok;
}

[[nodiscard]] static bool connect_and_run(struct cli *cli, bool (*work)(struct cli *, struct error *),
                                          struct error *ret_error) {
    return cli_connect(cli, CONNECT_FOR_MIGRATE, ret_error) &&
           run_patiently(cli, work, "nothing was changed", ret_error);
}

[[nodiscard]] static bool status_of_database(struct cli *cli, void *arg, struct error *ret_error) {
    return connect_and_run(cli, status_once, ret_error);
}

[[nodiscard]] static bool uninstall_database(struct cli *cli, void *arg, struct error *ret_error) {
    return connect_and_run(cli, uninstall_once, ret_error);
}

[[nodiscard]] static bool migrate_database(struct cli *cli, void *arg, struct error *ret_error) {
    if (!connect_and_run(cli, migrate_once, ret_error)) {
        return false;
    }
    bool committed = PQtransactionStatus(cli->conn) == PQTRANS_IDLE; // not after a dry run, nor on a newer schema
    if (!committed || !cli->leaves_renewal) {
        return !committed || run_patiently(cli, renew_tables, "no event is lost", ret_error);
    }
    // The old processes are refused by now, so nothing here may hold back the new ones.
    struct error error = {0};
    if (!end_outdated_sessions(cli, &error)) {
        fprintf(stderr, "rowbell: end the sessions of the old processes: %s\n", error.text);
    }
    return true;
}

bool run_schema_status(struct cli *cli, struct error *ret_error) {
    return databases_run(cli, &(struct database_work){.run = status_of_database, .changes = true}, ret_error);
}

bool run_schema_uninstall(struct cli *cli, struct error *ret_error) {
    return databases_run(cli, &(struct database_work){.run = uninstall_database, .changes = true}, ret_error);
}

bool run_migrate(struct cli *cli, struct error *ret_error) {
    bool roles = !option_given(cli, "no-roles");
    bool script = option_given(cli, "print") || option_given(cli, "sql");
    if (option_given(cli, "print") + option_given(cli, "sql") + option_given(cli, "dry-run") > 1) {
        return error_set(ret_error, ERROR_USAGE, "--print, --sql and --dry-run exclude each other: give one");
    }
    if (!script) {
        return databases_run(cli, &(struct database_work){.run = migrate_database, .changes = true}, ret_error);
    }
    if (option_given(cli, "databases") || option_given(cli, "timeout")) {
        return error_set(ret_error, ERROR_USAGE,
                         "--print and --sql use no database: leave out --databases and --timeout");
    }
    struct buffer sql = {0};
    if (option_given(cli, "sql")) {
        migration_script_plain(&sql, cli, roles);
    } else {
        migration_script_append(&sql, migration_parts_psql, cli, roles);
    }
    fputs(buffer_cstr(&sql), stdout);
    buffer_free(&sql);
    return true;
}
