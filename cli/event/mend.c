// subscription mend: runs a list of actions for each selected subscription. If an action fails, the rest of that
// subscription's actions are left out, and the next subscription follows. Each action commits by itself.
#include "cli/event/scan.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "cli/subscription/option_values.h"
#include "cli/subscription/selection.h"
#include "cli/subscription/subscription_test.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <string.h>

enum action {
    ACTION_TEST,
    ACTION_PAUSE,
    ACTION_RESUME,
    ACTION_RETRY,
    ACTION_REQUEUE,
    ACTION_BACKFILL,
    ACTION_SET,
    ACTIONS
};
static const char *const action_names[ACTIONS] = {"test", "pause", "resume", "retry", "requeue", "backfill", "set"};

struct mend {
    struct cli *cli;
    enum action actions[ACTIONS]; // in the order given
    int action_count;
    struct outbound outbound;
    struct seal_keys keys;
    json_object *changes; // the options of the action set
    PGresult *selected;
    int mended, failed;
    int64_t requeued;
    json_object *failures; // NULL: for people
};

// ---- the actions

static bool has_action(const struct mend *mend, enum action action) {
    for (int i = 0; i < mend->action_count; i++) {
        if (mend->actions[i] == action) {
            return true;
        }
    }
    return false;
}

static bool add_action(void *arg, const char *name) {
    struct mend *mend = arg;
    for (enum action action = 0; action < ACTIONS; action++) {
        if (strcmp(name, action_names[action]) == 0 && !has_action(mend, action)) {
            mend->actions[mend->action_count++] = action;
            return true;
        }
    }
    return false;
}

// Runs a statement that takes a name and a value, and returns whether the subscription exists.
static bool change_state(struct cli *cli, const struct db_statement *statement, const char *name, const char *value,
                         struct error *ret_error) {
    PGresult *found = NULL;
    bool ok = cli_query(cli, statement, DB_VALUES(name, value), &found, ret_error) &&
              (db_bool(found, 0, 0) || error_set(ret_error, ERROR_SQL, "there is no such subscription"));
    PQclear(found);
    return ok;
}

static bool requeue(struct mend *mend, const struct db_statement *step, const char *name, const char *states,
                    struct error *ret_error) {
    // Our flags select subscriptions, and must not be read as filters of jobs.
    struct cli unfiltered = *mend->cli;
    unfiltered.command = command_find("job requeue");
    unfiltered.given_count = 0;
    struct scan scan = {.step = step, .defaults = {.subscription = name, .states = states}, .noun = "jobs"};
    return scan_change_quietly(&unfiltered, &scan, &mend->requeued, ret_error);
}

static bool run_action(struct mend *mend, enum action action, const char *name, const char *kind,
                       struct error *ret_error) {
    switch (action) {
    case ACTION_TEST: // not for a broker, whose address is usually private; see rowbell.doctor_jobs
        return strcmp(kind, "webhook") != 0 ||
               subscription_test_quietly(mend->cli, &mend->outbound, &mend->keys, name, ret_error);
    case ACTION_PAUSE:
        return change_state(mend->cli, &sql_subscription_set_state, name, "paused", ret_error);
    case ACTION_RESUME:
        return change_state(mend->cli, &sql_subscription_resume, name, NULL, ret_error);
    case ACTION_RETRY:
        return requeue(mend, &sql_requeue_jobs, name, "{waiting}", ret_error);
    case ACTION_REQUEUE:
        return requeue(mend, &sql_requeue_matching, name, "{poisoned}", ret_error);
    case ACTION_SET:
        return change_state(mend->cli, &sql_subscription_set, name, json_object_to_json_string(mend->changes),
                            ret_error);
    default:
        return cli_query(mend->cli, &sql_backfill, DB_VALUES(name, NULL, NULL), NULL, ret_error);
    }
}

// ---- the subscriptions

// `customer` may be NULL.
static void note_failure(struct mend *mend, const char *name, const char *customer, enum action action,
                         const char *error) {
    mend->failed++;
    if (mend->failures) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "name", json_object_new_string(name));
        json_object_object_add(json, "customer", customer ? json_object_new_string(customer) : NULL);
        json_object_object_add(json, "action", json_object_new_string(action_names[action]));
        json_object_object_add(json, "error", json_object_new_string(error));
        json_object_array_add(mend->failures, json);
        return;
    }
    struct buffer line = {0};
    buffer_format(&line, "%s%s%s: %s failed: %s", name, customer ? " of customer " : "", customer ? customer : "",
                  action_names[action], error);
    progress_clear();
    output_text(buffer_cstr(&line));
    putchar('\n');
    fflush(stdout);
    buffer_free(&line);
}

static const char *selected_text(const struct mend *mend, int row, const char *column) {
    return db_text(mend->selected, row, PQfnumber(mend->selected, column));
}

// Counts a name of --subscription as failed if it was not selected.
static bool check_named(void *arg, const char *name) {
    struct mend *mend = arg;
    for (int row = 0; row < PQntuples(mend->selected); row++) {
        if (strcmp(selected_text(mend, row, "name"), name) == 0) {
            return true;
        }
    }
    note_failure(mend, name, NULL, mend->actions[0], "there is no such subscription, or another flag excludes it");
    return true;
}

static void mend_one(struct mend *mend, int row) {
    const char *name = selected_text(mend, row, "name");
    for (int i = 0; i < mend->action_count && !option_given(mend->cli, "dry-run"); i++) {
        struct error error = {0};
        if (!run_action(mend, mend->actions[i], name, selected_text(mend, row, "kind"), &error)) {
            note_failure(mend, name, selected_text(mend, row, "customer"), mend->actions[i], error.text);
            return;
        }
    }
    mend->mended++;
}

static void print_result(const struct mend *mend) {
    bool dry_run = option_given(mend->cli, "dry-run");
    bool requeues = !dry_run && (has_action(mend, ACTION_RETRY) || has_action(mend, ACTION_REQUEUE));
    if (!mend->failures) {
        printf("%d subscriptions %smended", mend->mended, dry_run ? "would be " : "");
        if (requeues) {
            printf(", %lld jobs requeued", (long long)mend->requeued);
        }
        putchar('\n');
        return;
    }
    json_object *json = json_object_new_object();
    json_object_object_add(json, "mended", json_object_new_int(mend->mended));
    if (requeues) {
        json_object_object_add(json, "requeued", json_object_new_int64(mend->requeued));
    }
    json_object_object_add(json, "failed", json_object_get(mend->failures));
    json_object_object_add(json, "dry_run", json_object_new_boolean(dry_run));
    output_json(json);
}

static bool mend_all(struct mend *mend, struct error *ret_error) {
    option_each(mend->cli, "subscription", ',', check_named, mend);
    int row = 0, count = PQntuples(mend->selected);
    for (; row < count && PQstatus(mend->cli->conn) == CONNECTION_OK; row++) {
        progress_show("subscription %d of %d", row + 1, count);
        mend_one(mend, row);
    }
    progress_clear();
    print_result(mend);
    if (PQstatus(mend->cli->conn) != CONNECTION_OK) {
        return error_set(ret_error, ERROR_CONNECT, "the database went away, and %d subscriptions were not tried",
                         count - row);
    }
    return mend->failed == 0 ||
           error_set(ret_error, ERROR_SQL, "%d of %d subscriptions failed", mend->failed, mend->failed + mend->mended);
}

bool run_subscription_mend(struct cli *cli, struct error *ret_error) {
    struct mend mend = {.cli = cli};
    if (!option_each_part(cli->arguments[0], ',', add_action, &mend)) {
        return error_set(ret_error, ERROR_USAGE,
                         "the actions are test, pause, resume, retry, requeue, backfill and set: give each at most "
                         "once, as in test,resume");
    }
    if (!selection_given(cli) && !option_given(cli, "all")) {
        return error_set(
            ret_error, ERROR_USAGE,
            "select the subscriptions with --health, --customer, --subscription, another filter, or --all");
    }
    if (has_action(&mend, ACTION_SET) != option_given(cli, "expire-after")) {
        return error_set(ret_error, ERROR_USAGE, "the action set and --expire-after need each other");
    }
    mend.changes = json_object_new_object();
    mend.failures = cli->json ? json_object_new_array() : NULL;
    bool ok =
        option_values_of_flag(cli, "expire-after", option_rule_find("expire_after_ms"), mend.changes, ret_error) &&
        (!has_action(&mend, ACTION_TEST) ||
         (outbound_read(cli, &mend.outbound, ret_error) && secrets_keys(&mend.keys, ret_error))) &&
        selection_read(cli, NULL, NULL, &mend.selected, ret_error) && mend_all(&mend, ret_error);
    PQclear(mend.selected);
    json_object_put(mend.changes);
    json_object_put(mend.failures);
    outbound_close(&mend.outbound);
    seal_keys_close(&mend.keys);
    return ok;
}
