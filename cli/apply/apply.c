// plan and apply. The database makes the plan (schema/apply/). Each of its steps is applied as a document of its own,
// in a transaction of its own, so that a table is locked only for a moment. Steps that are marked `together` share one.
#include "cli/apply/file.h"
#include "cli/apply/sealing.h"
#include "cli/environment.h"
#include "cli/key_check.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/databases.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/line/result_json.h"
#include "cli/migrate/migrate.h"
#include "cli/sql.h"
#include "cli/tracking.h"
#include "common/base/clock.h"
#include "common/base/variables.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

constexpr int TURN_MOST_MS = 10 * 60 * 1000;

struct applying {
    struct cli *cli;
    bool applies; // or only plans
    struct file file;
    struct sealing sealing;
    json_object *shown; // owned; the steps so far, for --json
    int changes;        // among them
    int kept;           // the others
    bool has_skipped;   // a broken entry or an edit was left out
    bool is_put_off;    // the whole file waits for --allow-deletes
    bool is_on_trial;   // the schema is installed only for this plan
    bool holds_table;   // the open transaction has changed a table: others wait for it, so it must not wait long
};

static const char *text_at(json_object *object, const char *key) {
    const char *text = json_object_get_string(json_object_object_get(object, key));
    return text ? text : "";
}

static bool is_action(json_object *step, const char *action) {
    return strcmp(text_at(step, "action"), action) == 0;
}

static bool is_marked(json_object *step, const char *key) {
    return json_object_get_boolean(json_object_object_get(step, key));
}

// Runs a statement that takes a document, a flag and a setting. *ret_steps is owned.
[[nodiscard]] static bool ask(struct cli *cli, const struct db_statement *statement, json_object *document, bool flag,
                              const char *setting, json_object **ret_steps, struct error *ret_error) {
    // A plan's time grows with the file, and it locks no table of the application.
    const char *limit =
        statement == &sql_plan ? "select pg_catalog.set_config('statement_timeout', '10min', true)" : nullptr;
    PGresult *result;
    if (!cli_query_after(cli, limit, statement,
                         DB_VALUES(json_object_to_json_string_ext(document, JSON_C_TO_STRING_PLAIN),
                                   flag ? "true" : "false", option_given(cli, "adopt") ? "true" : "false",
                                   cli->search_path, setting, option_given(cli, "drop-jobs") ? "true" : "false"),
                         &result, ret_error)) {
        return false;
    }
    *ret_steps = result_json_parse(PQgetvalue(result, 0, 0), json_type_array, ret_error);
    PQclear(result);
    return *ret_steps != nullptr;
}

static void show_lines(json_object *lines, const char *prefix) {
    for (size_t i = 0; i < json_object_array_length(lines); i++) {
        fputs(prefix, stdout);
        output_text(json_object_get_string(json_object_array_get_idx(lines, i)));
        putchar('\n');
    }
}

static void show(struct applying *applying, json_object *step) {
    static const char *const fields[] = {"action", "object", "name", "changes", "effects"};
    if (is_action(step, "none")) {
        return;
    }
    json_object *shown = json_object_new_object();
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        json_object_object_add(shown, fields[i], json_object_get(json_object_object_get(step, fields[i])));
    }
    json_object *derived = option_given(applying->cli, "all") ? json_object_object_get(step, "derived") : nullptr;
    if (derived) {
        json_object_object_add(shown, "derived", json_object_get(derived));
    }
    json_object_array_add(applying->shown, shown);
    applying->changes += !is_action(step, "keep");
    applying->kept += is_action(step, "keep");
    if (!applying->cli->json) {
        progress_clear();
        printf("%s %s ", text_at(step, "action"), text_at(step, "object"));
        output_text(text_at(step, "name"));
        putchar('\n');
        show_lines(json_object_object_get(step, "changes"), "    ");
        if (derived) {
            fputs("    derived: ", stdout);
            output_text(
                json_object_to_json_string_ext(derived, JSON_C_TO_STRING_SPACED | JSON_C_TO_STRING_NOSLASHESCAPE));
            putchar('\n');
        }
        show_lines(json_object_object_get(step, "effects"), "  ! ");
    }
}

// The member of `root` for a step's entry in the file; NULL if the file has none.
static json_object *entry_of(json_object *root, json_object *step) {
    char section[32];
    snprintf(section, sizeof section, "%ss", text_at(step, "object"));
    return json_object_object_get(json_object_object_get(root, section), text_at(step, "entry"));
}

static bool locate(const struct applying *applying, json_object *step, struct error *error) {
    int line = json_object_get_int(entry_of(applying->file.lines, step));
    error_wrap(error, "%s %s", text_at(step, "object"), text_at(step, "name"));
    expansion_hide(&applying->file.expansion, error->text, sizeof error->text);
    return line > 0 ? error_wrap(error, "%s:%d", applying->file.path, line) : false;
}

// Adds a problem to each step whose secrets cannot be used. Fails only if it cannot check them.
[[nodiscard]] static bool check_secrets(struct applying *applying, json_object *steps, struct error *ret_error) {
    for (size_t i = 0; i < json_object_array_length(steps); i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        struct error problem = {0};
        if (sealing_check_key(&applying->sealing, applying->cli, step, &problem) &&
            (!is_marked(step, "seals") || sealing_check(&applying->sealing, applying->cli, step,
                                                        entry_of(applying->file.document, step), &problem))) {
            continue;
        }
        if (problem.code != ERROR_USAGE) {
            *ret_error = problem;
            return locate(applying, step, ret_error);
        }
        json_object_object_add(step, "problem", json_object_new_string(problem.text));
    }
    return true;
}

// Gives the step of each broken entry its problem (schema/apply/broken_entries.sql). With --skip-broken, it warns and
// removes the step instead.
static void settle_broken(struct applying *applying, json_object *steps) {
    for (size_t i = 0; i < json_object_array_length(steps);) {
        json_object *step = json_object_array_get_idx(steps, i), *reason = json_object_object_get(step, "broken");
        if (reason && applying->applies && option_given(applying->cli, "skip-broken")) {
            struct error warning;
            error_set(&warning, ERROR_USAGE, "skipped until this is fixed: %s", json_object_get_string(reason));
            locate(applying, step, &warning);
            fprintf(stderr, "rowbell: %s\n", warning.text);
            json_object_array_del_idx(steps, i, 1);
            applying->has_skipped = true;
            continue;
        }
        if (reason) {
            json_object_object_add(step, "problem", json_object_get(reason));
        }
        i++;
    }
}

// True if the step can make a tracked type send many deletes, and the command does not allow that.
static bool lacks_flag(const struct applying *applying, json_object *step) {
    return applying->applies && *text_at(step, "deletes") != '\0' && !option_given(applying->cli, "allow-deletes");
}

// Names every problem, and leaves the last one to the caller.
[[nodiscard]] static bool check_steps(struct applying *applying, json_object *steps, struct error *ret_error) {
    settle_broken(applying, steps);
    bool ok = true;
    for (size_t i = 0; i < json_object_array_length(steps); i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        bool is_denied = applying->applies && *text_at(step, "problem") == '\0';
        const char *problem = text_at(step, is_denied ? "denied" : "problem");
        if (*problem == '\0' && !lacks_flag(applying, step)) {
            continue;
        }
        if (!ok) {
            fprintf(stderr, "rowbell: %s\n", ret_error->text);
        }
        if (*problem != '\0') {
            error_set(ret_error, ERROR_USAGE, "%s", problem);
        } else {
            error_set(ret_error, ERROR_USAGE, "%s: if you mean that, add --allow-deletes", text_at(step, "deletes"));
        }
        ok = locate(applying, step, ret_error);
    }
    return ok;
}

// Takes a step's edit out of the document, warns and alerts.
[[nodiscard]] static bool keep_former(struct applying *applying, json_object *step, struct error *ret_error) {
    struct error warning;
    error_set(&warning, ERROR_USAGE, "it keeps its former definition until you run rowbell apply --allow-deletes: %s",
              text_at(step, "deletes"));
    locate(applying, step, &warning);
    fprintf(stderr, "rowbell: %s\n", warning.text);
    applying->has_skipped = true;
    const char *section = strcmp(text_at(step, "object"), "table") == 0 ? "tables" : "types";
    const char *entry = text_at(step, strchr(text_at(step, "entry"), '*') ? "name" : "entry"); // it wins over a pattern
    json_object_object_add(json_object_object_get(applying->file.document, section), entry,
                           json_object_get(json_object_object_get(step, "former")));
    return cli_query(applying->cli, &sql_apply_kept, DB_VALUES(json_object_to_json_string(step)), nullptr, ret_error);
}

[[nodiscard]] static bool ask_plan(struct applying *applying, json_object **ret_steps, struct error *ret_error) {
    struct cli *cli = applying->cli;
    const char *messages = applying->applies ? "error" : "warning"; // the steps would repeat their warnings
    return ask(cli, &sql_plan, applying->file.document, option_given(cli, "prune"), messages, ret_steps, ret_error) &&
           check_secrets(applying, *ret_steps, ret_error);
}

// True if the file itself is wrong.
static bool has_wrong_entry(json_object *steps) {
    for (size_t i = 0; i < json_object_array_length(steps); i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        if (*text_at(step, "denied") || (*text_at(step, "problem") && !*text_at(step, "broken"))) {
            return true;
        }
    }
    return false;
}

// Gets the checked steps. *ret_steps is owned, also after a failure. With --skip-broken, it plans again without the
// edits that lack their flag, because the options of other tables can derive from them.
[[nodiscard]] static bool make_plan(struct applying *applying, json_object **ret_steps, struct error *ret_error) {
    bool ok = ask_plan(applying, ret_steps, ret_error);
    bool skips = ok && applying->applies && option_given(applying->cli, "skip-broken") && !has_wrong_entry(*ret_steps);
    for (size_t i = 0; ok && skips && i < json_object_array_length(*ret_steps); i++) {
        json_object *step = json_object_array_get_idx(*ret_steps, i);
        ok = !lacks_flag(applying, step) || keep_former(applying, step, ret_error);
    }
    if (!ok || !applying->has_skipped) {
        return ok && check_steps(applying, *ret_steps, ret_error);
    }
    json_object_put(*ret_steps);
    *ret_steps = nullptr;
    struct error problem = {0};
    ok = ask_plan(applying, ret_steps, ret_error);
    if (ok && !check_steps(applying, *ret_steps, &problem)) {
        fprintf(stderr, "rowbell: %s\nrowbell: nothing is applied, because the file needs that edit\n", problem.text);
        json_object_array_del_idx(*ret_steps, 0, json_object_array_length(*ret_steps));
        applying->is_put_off = true;
    }
    return ok;
}

// `options` is a view into *ret_part, which is owned.
static json_object *part_make(const struct applying *applying, json_object *step, json_object **ret_part) {
    json_object *options = nullptr, *entries = json_object_new_object(),
                *entry = entry_of(applying->file.document, step);
    if (is_action(step, "remove")) {
        options = json_tokener_parse("{\"remove\": true}");
    } else if (is_action(step, "stop")) {
        options = json_tokener_parse("{\"stop\": true}");
    } else {
        options = json_object_new_object();
        json_object_object_foreach(entry, key, value) {
            json_object_object_add(options, key, json_object_get(value));
        }
        json_object_object_del(options, "exclude");
        json_object *derived = json_object_object_get(step, "derived");
        if (derived) { // only the whole file tells what its types need
            json_object_object_add(options, "derived", json_object_get(derived));
        }
        if (strcmp(text_at(step, "object"), "subscription") == 0) { // only the whole file tells what is a rename
            const char *stored_name = text_at(step, *text_at(step, "stored_name") ? "stored_name" : "name");
            json_object_object_add(options, "renamed_from", json_object_new_string(stored_name));
        }
    }
    char section[32];
    snprintf(section, sizeof section, "%ss", text_at(step, "object"));
    json_object_object_add(entries, text_at(step, "name"), options);
    *ret_part = json_object_new_object();
    json_object_object_add(*ret_part, section, entries);
    json_object_object_add(*ret_part, "name", json_object_get(json_object_object_get(applying->file.document, "name")));
    return options;
}

static bool is_addition(const char *action) {
    return strcmp(action, "add") == 0 || strcmp(action, "replace") == 0;
}

// The database plans the part again, so what another deploy has done meanwhile is not done twice. Marks the
// step as `done` if it has changed something.
[[nodiscard]] static bool apply_step(struct applying *applying, json_object *step, struct error *ret_error) {
    json_object *part, *options = part_make(applying, step, &part), *done = nullptr;
    bool seals = json_object_object_get(options, "fingerprints") != nullptr;
    bool is_new = is_addition(text_at(step, "action"));
    if (is_action(step, "replace")) {
        json_object_object_add(options, "replace", json_object_new_boolean(true));
    }
    const char *lock_timeout = applying->holds_table ? "800ms" : "10s";
    bool ok = (!seals || sealing_fill(&applying->sealing, applying->cli, step, is_new, options, ret_error)) &&
              ask(applying->cli, &sql_apply, part, is_marked(step, "is_checked"), lock_timeout, &done, ret_error);
    const char *action = ok ? json_object_get_string(json_object_array_get_idx(done, 0)) : nullptr;
    if (seals && action && is_addition(action) != is_new) { // its secrets are sealed for the wrong place
        ok = error_set(ret_error, ERROR_SQL, "it was changed meanwhile: run apply again");
    }
    applying->holds_table |= json_object_object_get(json_object_object_get(step, "options"), "grants") != nullptr;
    json_object_object_add(step, "done", json_object_new_boolean(action != nullptr));
    json_object_put(done);
    json_object_put(part);
    return ok || locate(applying, step, ret_error);
}

// Such a table gets its options before the subscriptions, and its triggers after them: its writers wait only for those.
static bool locks_last(json_object *step) {
    return is_marked(step, "together") && is_marked(step, "leaves");
}

[[nodiscard]] static bool apply_options(struct applying *applying, json_object *step, struct error *ret_error) {
    applying->holds_table = true;
    return cli_query(applying->cli, &sql_apply_options, DB_VALUES(json_object_to_json_string(step)), nullptr,
                     ret_error) ||
           locate(applying, step, ret_error);
}

// Applies the steps from `first` to before `end` in one transaction, and then shows them.
[[nodiscard]] static bool apply_steps(struct applying *applying, json_object *steps, size_t first, size_t end,
                                      struct error *ret_error) {
    // A single statement commits without a further round trip, for which writers would wait.
    bool begins = end > first + 1 || is_marked(json_object_array_get_idx(steps, first), "seals");
    bool ok = !begins || cli_script(applying->cli, "begin", ret_error);
    applying->holds_table = false;
    for (size_t i = first; ok && i < end; i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        progress_show("step %zu of %zu", i + 1, json_object_array_length(steps));
        ok = locks_last(step) ? apply_options(applying, step, ret_error) : apply_step(applying, step, ret_error);
    }
    for (size_t i = first; ok && i < end; i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        ok = !locks_last(step) || apply_step(applying, step, ret_error);
    }
    ok = ok && (!begins || cli_script(applying->cli, "commit", ret_error));
    for (size_t i = first; ok && i < end; i++) {
        json_object *step = json_object_array_get_idx(steps, i);
        if (is_marked(step, "done") || locks_last(step)) {
            show(applying, step);
        }
        if (is_action(step, "change") && strcmp(text_at(step, "object"), "subscription") == 0) {
            key_check_rest(applying->cli, &applying->sealing.keys, text_at(step, "name"));
        }
    }
    return ok;
}

// The index after the last step that shares the transaction of step `first`.
static size_t transaction_end(json_object *steps, size_t first) {
    size_t end = first;
    while (end < json_object_array_length(steps) && is_marked(json_object_array_get_idx(steps, end), "together")) {
        end++;
    }
    return end > first ? end : first + 1;
}

[[nodiscard]] static bool note_entries(const struct applying *applying, struct error *ret_error) {
    const char *document = json_object_to_json_string_ext(applying->file.document, JSON_C_TO_STRING_PLAIN);
    return cli_query(applying->cli, &sql_apply_entries, DB_VALUES(document), nullptr, ret_error);
}

// The steps name single tables, so the database has not seen the file's patterns yet.
[[nodiscard]] static bool note_patterns(const struct applying *applying, struct error *ret_error) {
    const char *document = json_object_to_json_string_ext(applying->file.document, JSON_C_TO_STRING_PLAIN);
    return cli_query(applying->cli, &sql_apply_patterns, DB_VALUES(document, applying->cli->search_path), nullptr,
                     ret_error);
}

[[nodiscard]] static bool take_turn(struct cli *cli, struct error *ret_error) {
    uint64_t give_up_ms = clock_ms() + TURN_MOST_MS;
    for (bool told = false;
         !cli_query(cli, &sql_apply_lock, DB_VALUES(DB_INT(PQbackendPID(cli->conn))), nullptr, ret_error);
         told = true) {
        if (strcmp(ret_error->sqlstate, "55P03") != 0 || clock_ms() > give_up_ms) {
            return error_wrap(ret_error, "waiting for another apply");
        }
        if (!told) {
            fputs("rowbell: waiting for another apply, for up to ten minutes\n", stderr);
        }
    }
    return true;
}

// A first walk can be long, and another deploy must not wait for it.
[[nodiscard]] static bool finish_tracking(const struct applying *applying, struct error *ret_error) {
    struct cli *cli = applying->cli;
    const char *name = text_at(applying->file.document, "name");
    return cli_query(cli, &sql_apply_unlock, DB_VALUES(DB_INT(PQbackendPID(cli->conn))), nullptr, ret_error) &&
           tracking_finish(cli, *name ? name : "default", nullptr, ret_error);
}

// Runs `rowbell migrate` on a connection of its own. Its report goes to stderr, because stdout is the plan.
[[nodiscard]] static bool migrate(const struct cli *cli, struct error *ret_error) {
    struct cli migration = *cli;
    struct given_option given[3];
    migration.command = command_find("schema migrate");
    migration.json = false;
    migration.is_step = true;
    migration.given = given;
    migration.given_count = 0;
    static const char *const passed[] = {"database-url", "no-roles", "allow-newer"};
    for (size_t i = 0; i < sizeof passed / sizeof *passed; i++) {
        if (option_given(cli, passed[i])) {
            given[migration.given_count++] =
                (struct given_option){option_find(&migration, passed[i]), (char *)option_value(cli, passed[i])};
        }
    }
    int output = dup(STDOUT_FILENO);
    if (output < 0) {
        return error_set(ret_error, ERROR_IO, "cannot use stdout: %m");
    }
    dup2(STDERR_FILENO, STDOUT_FILENO);
    bool ok = run_migrate(&migration, ret_error);
    fflush(stdout);
    dup2(output, STDOUT_FILENO);
    close(output);
    cli_disconnect(&migration);
    return ok;
}

[[nodiscard]] static bool connect_to_schema(struct applying *applying, struct error *ret_error) {
    if (cli_connect(applying->cli, CONNECT_FOR_APPLY, ret_error)) {
        return true;
    }
    applying->is_on_trial = !applying->applies && ret_error->code == ERROR_SCHEMA;
    return applying->is_on_trial && migrate_on_trial(applying->cli, ret_error);
}

static bool checks_mark(const struct cli *cli) {
    return option_given(cli, "check-environment") || variables_has("environment", 0);
}

[[nodiscard]] static bool with_database(struct cli *cli, void *arg, struct error *ret_error) {
    struct applying *applying = arg;
    bool applies = applying->applies;
    json_object *steps = nullptr;
    cli->checks_mark = applies && checks_mark(cli);
    bool migrates = applies && (cli->is_release || option_given(cli, "migrate"));
    bool ok = cli_read_urls(cli, ret_error) && (!migrates || migrate(cli, ret_error)) &&
              connect_to_schema(applying, ret_error) && environment_check_mark(cli, ret_error) &&
              (!applies || take_turn(cli, ret_error)) &&
              sealing_compare(&applying->sealing, cli, applying->file.document, ret_error) &&
              make_plan(applying, &steps, ret_error) && (!applies || note_entries(applying, ret_error));
    bool planned = ok;
    for (size_t i = 0, end; ok && i < json_object_array_length(steps); i = end) {
        json_object *step = json_object_array_get_idx(steps, i);
        end = applies ? transaction_end(steps, i) : i + 1;
        if (applies && !is_action(step, "keep")) {
            ok = apply_steps(applying, steps, i, end, ret_error);
        } else {
            show(applying, step);
        }
    }
    ok = ok && (!applies || applying->is_put_off || note_patterns(applying, ret_error));
    progress_clear();
    const char *plural = applying->changes == 1 ? "" : "s";
    if (planned && cli->json) {
        output_json(json_object_get(applying->shown));
    } else if (ok && applying->changes == 0 && !applying->has_skipped && applying->kept > 0) {
        printf("nothing to change, but the database keeps %d entr%s that %s no longer has\n", applying->kept,
               applying->kept == 1 ? "y" : "ies", applying->file.path);
    } else if (ok && applying->changes == 0 && !applying->has_skipped) {
        printf("nothing to change: the database matches %s\n", applying->file.path);
    } else if (planned && applies) {
        printf("%d change%s made%s\n", applying->changes, plural, ok ? "" : "; the next apply continues with the rest");
    }
    if (ok && !applies && applying->changes > 0) {
        ok = error_set(ret_error, ERROR_PROBLEMS, "%d change%s to make: run rowbell apply%s", applying->changes, plural,
                       applying->is_on_trial ? " --migrate, with --no-roles for a single login" : "");
    }
    json_object_put(steps);
    return ok ? !applies || finish_tracking(applying, ret_error) : cli_refusal(ret_error);
}

// Names what else is wrong with a file whose types have wrong keys, if the database can tell.
static bool tell_more_faults(struct cli *cli, void *arg, struct error *ret_error) {
    (void)ret_error;
    struct applying *applying = arg;
    struct error last = {0};
    json_object *steps = nullptr;
    if (cli_read_urls(cli, &last) && connect_to_schema(applying, &last) &&
        ask(cli, &sql_plan, applying->file.document, option_given(cli, "prune"), "error", &steps, &last) &&
        !check_steps(applying, steps, &last)) {
        fprintf(stderr, "rowbell: %s\n", last.text);
    }
    json_object_put(steps);
    return true;
}

[[nodiscard]] static bool read_file(struct applying *applying, struct error *ret_error) {
    const char *path = option_value(applying->cli, "file");
    struct file *file = &applying->file;
    if (file_read(file, path ? path : "rowbell.yaml", ret_error)) {
        return true;
    }
    for (size_t i = 0; file->faults && i < json_object_array_length(file->faults); i++) {
        fprintf(stderr, "rowbell: %s\n", json_object_get_string(json_object_array_get_idx(file->faults, i)));
    }
    if (file->is_read) {
        json_object_object_del(file->document, "subscriptions"); // their secrets are not sealed
        (void)databases_run(applying->cli, &(struct database_work){.run = tell_more_faults, .arg = applying},
                            &(struct error){0});
    }
    return false;
}

[[nodiscard]] static bool run(struct cli *cli, bool applies, struct error *ret_error) {
    if (option_given(cli, "drop-jobs") && !option_given(cli, "prune")) {
        return error_set(ret_error, ERROR_USAGE, "--drop-jobs is an option of --prune: give both, or neither");
    }
    struct applying applying = {.cli = cli, .applies = applies, .shown = json_object_new_array()};
    bool ok =
        read_file(&applying, ret_error) &&
        sealing_init(&applying.sealing, json_object_object_get(applying.file.document, "subscriptions"), ret_error) &&
        databases_run(cli, &(struct database_work){.run = with_database, .arg = &applying, .changes = applies},
                      ret_error);
    json_object_put(applying.shown);
    sealing_close(&applying.sealing);
    file_close(&applying.file);
    return ok;
}

bool run_plan(struct cli *cli, struct error *ret_error) {
    return run(cli, false, ret_error);
}

bool run_apply(struct cli *cli, struct error *ret_error) {
    const char *flag = option_given(cli, "no-roles") ? "no-roles" : "allow-newer";
    if (option_given(cli, flag) && !option_given(cli, "migrate")) {
        return error_set(ret_error, ERROR_USAGE, "--%s is an option of --migrate: give both, or neither", flag);
    }
    return run(cli, true, ret_error);
}

[[nodiscard]] static bool only_migrate(struct cli *cli, void *arg, struct error *ret_error) {
    cli->checks_mark = checks_mark(cli);
    bool ok = cli_read_urls(cli, ret_error) && migrate(cli, ret_error);
    if (ok && cli->json) {
        output_json(json_object_new_array()); // the changes of the file
    }
    return ok;
}

// It goes on as `apply`, with the same flags. So those that it lacks, such as --prune, are never given.
bool run_release(struct cli *cli, struct error *ret_error) {
    bool only_schema = option_given(cli, "schema-only");
    if (only_schema && option_given(cli, "file")) {
        return error_set(ret_error, ERROR_USAGE, "--schema-only reads no file: leave out one of the two flags");
    }
    cli->command = command_find("apply");
    cli->is_release = true;
    cli->leaves_renewal = only_schema;
    for (int i = 0; i < cli->given_count; i++) {
        const struct command_option *same = option_find(cli, cli->given[i].option->flag);
        cli->given[i].option = same ? same : cli->given[i].option;
    }
    return only_schema ? databases_run(cli, &(struct database_work){.run = only_migrate, .changes = true}, ret_error)
                       : run(cli, true, ret_error);
}
