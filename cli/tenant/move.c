// `rowbell tenant move`. Each statement is a transaction of its own, and can be repeated. schema/tenants has the rules.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/secrets.h"
#include "cli/sql.h"
#include "common/base/flags.h"
#include "common/base/memory.h"
#include "common/base/variables.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "common/secrets/reseal.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The columns of tenant_subscriptions.sql. The plan shows those before SEAL_ID.
enum : int { NAME, KIND, STATE, CUSTOMER, UNDELIVERED, SEAL_ID, ORIGINAL, SECRETS, FACTS };
// A batch moves nothing if its timers have just fired, or are locked.
constexpr int EMPTY_BATCHES_MOST = 3;

struct side {
    struct cli *cli;
    struct seal_keys keys;
    char *id; // owned; of the installation
};

struct move {
    struct side source, target;
    const char *scope;
    bool may_unseal, prints;
    char id[40];           // empty until the source has noted the move
    int64_t timers;        // to move, with the schedules
    struct buffer carried; // an array of seal_ids
    json_object *report;   // what --json prints
};

[[nodiscard]] static bool ask(const struct move *move, const struct side *side, const struct db_statement *statement,
                              int value_count, const char *const *values, PGresult **ret_result,
                              struct error *ret_error) {
    return cli_query(side->cli, statement, value_count, values, ret_result, ret_error) ||
           (side == &move->target && error_wrap(ret_error, "target"));
}

static json_object *report_list(const struct move *move, const char *key) {
    return json_object_object_get(move->report, key);
}

static void report_number(struct move *move, const char *key, int64_t number) {
    json_object_object_add(move->report, key, json_object_new_int64(number));
}

static void report_note(struct move *move, bool is_problem, const char *subscription, const char *note) {
    struct buffer line = {0};
    if (subscription) {
        buffer_format(&line, "subscription %s: ", subscription);
    }
    buffer_text(&line, note);
    json_object_array_add(report_list(move, is_problem ? "problems" : "warnings"), json_object_new_string(line.bytes));
    buffer_free(&line);
}

static void print_notes(const struct move *move, const char *key, const char *label) {
    for (size_t i = 0; i < json_object_array_length(report_list(move, key)); i++) {
        printf("%s: ", label);
        output_text(json_object_get_string(json_object_array_get_idx(report_list(move, key), i)));
        putchar('\n');
    }
}

// ---- the two installations

// Reads a flag, or else its variable. *ret_value is owned, or NULL.
[[nodiscard]] static bool read_setting(const struct cli *cli, const char *flag, char **ret_value,
                                       struct error *ret_error) {
    if (option_given(cli, flag)) {
        *ret_value = memory_copy_text(option_value(cli, flag));
        return true;
    }
    char name[VARIABLE_SIZE];
    return variables_read(flag, flags_traits(flag, nullptr) | FLAG_SECRET, ret_value, name, ret_error);
}

[[nodiscard]] static bool read_target(struct move *move, struct error *ret_error) {
    const struct cli *cli = move->source.cli;
    char *key = nullptr;
    bool ok = read_setting(cli, "target-database-url", &move->target.cli->url, ret_error) &&
              (move->target.cli->url || error_set(ret_error, ERROR_USAGE,
                                                  "no target given: set ROWBELL_TARGET_DATABASE_URL or give "
                                                  "--target-database-url")) &&
              read_setting(cli, "target-secret-key", &key, ret_error) &&
              (!key || !move->may_unseal ||
               error_set(ret_error, ERROR_USAGE, "--unsealed and ROWBELL_TARGET_SECRET_KEY exclude each other")) &&
              (seal_keys_init(&move->target.keys, key, ret_error) ||
               error_set(ret_error, ERROR_USAGE,
                         "ROWBELL_TARGET_SECRET_KEY: give the base64 of 32 bytes, or several with commas between"));
    if (key) {
        explicit_bzero(key, strlen(key));
    }
    free(key);
    return ok;
}

[[nodiscard]] static bool side_connect(struct side *side, struct error *ret_error) {
    PGresult *row = nullptr;
    bool ok = cli_connect(side->cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(side->cli, &sql_tenant_installation, 0, nullptr, &row, ret_error) &&
              (db_bool(row, 0, 1) || error_set(ret_error, ERROR_REFUSED,
                                               "a move reads and stores secrets, so it needs the owner of the schema "
                                               "rowbell: use the login that runs rowbell migrate"));
    side->id = ok ? memory_copy_text(db_text(row, 0, 0)) : nullptr;
    PQclear(row);
    return ok;
}

// ---- subscriptions

static void report_subscription(struct move *move, const PGresult *rows, int row, const char *action) {
    json_object *entry = json_object_new_object();
    for (int column = NAME; column < UNDELIVERED; column++) {
        const char *text = db_text(rows, row, column);
        json_object_object_add(entry, PQfname(rows, column), text ? json_object_new_string(text) : nullptr);
    }
    json_object_object_add(entry, "undelivered", json_object_new_int64(db_int64(rows, row, UNDELIVERED)));
    json_object_object_add(entry, "action", json_object_new_string(action));
    json_object_array_add(report_list(move, "subscriptions"), entry);
    if (move->prints) {
        progress_clear();
        printf("  %-6s  %s %s: %s, %s undelivered\n", action, db_text(rows, row, KIND), db_text(rows, row, NAME),
               db_text(rows, row, STATE), db_text(rows, row, UNDELIVERED));
    }
}

[[nodiscard]] static bool carry_subscription(struct move *move, const PGresult *rows, int row, bool is_rehearsal,
                                             struct error *ret_error) {
    const char *name = db_text(rows, row, NAME);
    struct buffer secrets = {0};
    PGresult *answer = nullptr;
    bool was_sealed = false;
    bool ok = reseal_for_other_keys(&move->source.keys, &move->target.keys, db_text(rows, row, SEAL_ID),
                                    db_text(rows, row, SECRETS), &secrets, &was_sealed, ret_error) &&
              (!was_sealed || move->target.keys.count > 0 || move->may_unseal ||
               error_set(ret_error, ERROR_USAGE,
                         "its secrets are sealed: set ROWBELL_TARGET_SECRET_KEY to the key of the target's "
                         "dispatchers, or give --unsealed if they have none")) &&
              ask(move, &move->target, &sql_tenant_receive,
                  DB_VALUES(*move->id ? move->id : nullptr, db_text(rows, row, ORIGINAL), secrets.bytes,
                            db_text(rows, row, FACTS), is_rehearsal ? "true" : "false"),
                  &answer, ret_error);
    if (ok && is_rehearsal) {
        report_subscription(move, rows, row, db_text(answer, 0, 0));
        if (db_text(answer, 0, 1)) {
            report_note(move, strcmp(db_text(answer, 0, 0), "refuse") == 0, name, db_text(answer, 0, 1));
        }
    }
    seal_wipe(&secrets);
    PQclear(answer);
    return ok || error_wrap(ret_error, "subscription %s", name);
}

[[nodiscard]] static bool carry_subscriptions(struct move *move, bool is_rehearsal, struct error *ret_error) {
    PGresult *rows = nullptr;
    bool ok = ask(move, &move->source, &sql_tenant_subscriptions, DB_VALUES(move->scope), &rows, ret_error);
    db_array_begin(&move->carried);
    for (int row = 0; ok && row < PQntuples(rows); row++) {
        progress_show("subscription %d of %d", row + 1, PQntuples(rows));
        ok = carry_subscription(move, rows, row, is_rehearsal, ret_error);
        db_array_text(&move->carried, db_text(rows, row, SEAL_ID));
    }
    progress_clear();
    db_array_end(&move->carried);
    if (ok && !is_rehearsal && move->prints) {
        puts("the subscriptions are in the target");
    }
    PQclear(rows);
    return ok;
}

// ---- timers

// *ret_moved is -1 if nothing is left.
[[nodiscard]] static bool carry_batch(struct move *move, int64_t *ret_moved, struct error *ret_error) {
    PGresult *read = nullptr, *staged = nullptr, *withheld = nullptr, *moved = nullptr;
    bool ok = ask(move, &move->source, &sql_tenant_timers, DB_VALUES(move->scope), &read, ret_error) &&
              ask(move, &move->target, &sql_tenant_timers_stage,
                  DB_VALUES(move->id, db_text(read, 0, 0), db_text(read, 0, 1)), &staged, ret_error);
    if (ok && PQntuples(staged) > 0) {
        const char *batch = db_text(staged, 0, 0);
        ok = ask(move, &move->source, &sql_tenant_timers_release, DB_VALUES(batch, db_text(staged, 0, 1)), &withheld,
                 ret_error) &&
             ask(move, &move->target, &sql_tenant_timers_activate, DB_VALUES(move->id, batch, db_text(withheld, 0, 0)),
                 &moved, ret_error);
    }
    *ret_moved = moved ? db_int64(moved, 0, 0) : -1;
    PQclear(read);
    PQclear(staged);
    PQclear(withheld);
    PQclear(moved);
    return ok;
}

// tenant_finish reports the timers that this leaves behind.
[[nodiscard]] static bool carry_timers(struct move *move, struct error *ret_error) {
    int64_t total = 0, moved = 0;
    for (int empty = 0; empty < EMPTY_BATCHES_MOST && moved >= 0; empty = moved == 0 ? empty + 1 : 0) {
        progress_show("timer %lld of %lld", (long long)total, (long long)move->timers);
        if (!carry_batch(move, &moved, ret_error)) {
            return false;
        }
        total += moved > 0 ? moved : 0;
    }
    progress_clear();
    report_number(move, "timers_moved", total);
    if (move->prints) {
        printf("timers and schedules moved: %lld\n", (long long)total);
    }
    return true;
}

// ---- the steps

// Changes nothing. Its problems are in the report.
[[nodiscard]] static bool plan(struct move *move, struct error *ret_error) {
    PGresult *survey = nullptr, *notes = nullptr;
    bool ok =
        ask(move, &move->source, &sql_tenant_survey, DB_VALUES(move->scope), &survey, ret_error) &&
        cli_query(move->target.cli, &sql_tenant_review,
                  DB_VALUES(move->scope, db_text(survey, 0, 0), SEAL_KEY_IDS(&move->target.keys)), &notes, ret_error);
    if (ok && move->prints) {
        printf("scope ");
        output_text(move->scope);
        printf(", from installation %s to %s\n", move->source.id, move->target.id);
    }
    if (ok) {
        snprintf(move->id, sizeof move->id, "%s", PQgetvalue(survey, 0, 1));
        move->timers = db_int64(survey, 0, 2) + db_int64(survey, 0, 3);
        report_number(move, "timers", db_int64(survey, 0, 2));
        report_number(move, "schedules", db_int64(survey, 0, 3));
        for (int row = 0; row < PQntuples(notes); row++) {
            report_note(move, db_bool(notes, row, 0), nullptr, db_text(notes, row, 1));
        }
        ok = carry_subscriptions(move, true, ret_error);
    }
    if (ok && move->prints) {
        printf("  move    timers: %s, schedules: %s\n", db_text(survey, 0, 2), db_text(survey, 0, 3));
        print_notes(move, "warnings", "warning");
        print_notes(move, "problems", "problem");
        fflush(stdout);
    }
    PQclear(survey);
    PQclear(notes);
    return ok;
}

[[nodiscard]] static bool begin(struct move *move, struct error *ret_error) {
    PGresult *row = nullptr;
    bool ok = ask(move, &move->source, &sql_tenant_depart, DB_VALUES(move->scope, move->target.id), &row, ret_error);
    if (ok) {
        snprintf(move->id, sizeof move->id, "%s", db_text(row, 0, 0));
        ok = ask(move, &move->target, &sql_tenant_arrive,
                 DB_VALUES(move->scope, move->id, move->source.id, db_text(row, 0, 1)), nullptr, ret_error);
    }
    if (ok && move->prints) {
        puts("the target's versions are above those of this installation");
    }
    PQclear(row);
    return ok;
}

[[nodiscard]] static bool finish(struct move *move, struct error *ret_error) {
    PGresult *copies;
    if (!ask(move, &move->source, &sql_tenant_finish, DB_VALUES(move->scope, move->carried.bytes), &copies,
             ret_error)) {
        return false;
    }
    json_object_object_add(move->report, "old_subscriptions", output_json_rows(copies));
    bool some_stay = false;
    for (int row = 0; move->prints && row < PQntuples(copies); row++) {
        if (db_bool(copies, row, 2)) {
            printf("old subscription %s is removed\n", db_text(copies, row, 0));
        } else {
            printf("old subscription %s stays, with %s undelivered\n", db_text(copies, row, 0),
                   db_text(copies, row, 1));
            some_stay = true;
        }
    }
    if (move->prints) {
        puts(some_stay ? "The scope has moved: route it to the target. Later, run this again to remove the old "
                         "subscriptions that are empty."
                       : "The scope has moved, and has no old subscription left here.");
    }
    PQclear(copies);
    return true;
}

[[nodiscard]] static bool plan_and_move(struct move *move, bool dry_run, struct error *ret_error) {
    json_object *report = move->report;
    json_object_object_add(report, "scope", json_object_new_string(move->scope));
    json_object_object_add(report, "source", json_object_new_string(move->source.id));
    json_object_object_add(report, "target", json_object_new_string(move->target.id));
    json_object_object_add(report, "dry_run", json_object_new_boolean(dry_run));
    for (const char *const *key = FIELDS("subscriptions", "warnings", "problems", "old_subscriptions"); *key; key++) {
        json_object_object_add(report, *key, json_object_new_array());
    }
    report_number(move, "timers_moved", 0);
    if (!plan(move, ret_error)) {
        return false;
    }
    bool is_refused = json_object_array_length(report_list(move, "problems")) > 0;
    // The subscriptions go first, because a timer that has moved can fire at once.
    if (!is_refused && !dry_run &&
        !(begin(move, ret_error) && carry_subscriptions(move, false, ret_error) && carry_timers(move, ret_error) &&
          finish(move, ret_error))) {
        return error_wrap(ret_error, "the move is unfinished, and continues when you repeat it");
    }
    if (!move->prints) {
        output_json(json_object_get(report));
    }
    return !is_refused || error_set(ret_error, ERROR_REFUSED, "nothing was changed: fix the problems of the plan");
}

bool run_tenant_move(struct cli *cli, struct error *ret_error) {
    struct cli target = {.command = cli->command, .url_origin = "--target-database-url or its variable"};
    struct move move = {.source.cli = cli,
                        .target.cli = &target,
                        .scope = option_value(cli, "scope"),
                        .may_unseal = option_given(cli, "unsealed"),
                        .prints = !cli->json,
                        .report = json_object_new_object()};
    bool ok = (move.scope || error_set(ret_error, ERROR_USAGE, "tenant move: name the tenant with --scope")) &&
              secrets_keys(&move.source.keys, ret_error) && read_target(&move, ret_error) &&
              side_connect(&move.source, ret_error) &&
              (side_connect(&move.target, ret_error) || error_wrap(ret_error, "target")) &&
              plan_and_move(&move, option_given(cli, "dry-run"), ret_error);
    cli_disconnect(&target);
    free(target.url);
    free(move.source.id);
    free(move.target.id);
    seal_keys_close(&move.source.keys);
    seal_keys_close(&move.target.keys);
    buffer_free(&move.carried);
    json_object_put(move.report);
    return ok;
}
