// subscription: the commands that apply to all kinds of subscriptions.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/list.h"
#include "cli/line/managed.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/line/question.h"
#include "cli/line/result_json.h"
#include "cli/sql.h"
#include "cli/subscription/bulk.h"
#include "cli/subscription/option_list.h"
#include "cli/subscription/option_values.h"
#include "cli/subscription/selection.h"
#include "cli/subscription/subscription_test.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Lists the selected subscriptions with their customers. A full page has a cursor, so the last page may be empty.
[[nodiscard]] static bool list_selected(struct cli *cli, struct error *ret_error) {
    const char *after = option_value(cli, "after");
    int64_t limit = after || option_given(cli, "page") ? 50 : INT32_MAX;
    PGresult *rows = nullptr;
    if (!option_integer(cli, "limit", 1, 100000, &limit, ret_error) ||
        !selection_read(cli, after, DB_INT(limit), &rows, ret_error)) {
        return false;
    }
    int count = PQntuples(rows);
    list_print_page(cli, rows, count == limit ? PQgetvalue(rows, count - 1, 0) : "", option_given(cli, "page"));
    PQclear(rows);
    return true;
}

bool run_subscription_list(struct cli *cli, struct error *ret_error) {
    // Scripts rely on the columns of the list that has no flag, or only --customer or --all. So the customer comes
    // last, and only if there is one.
    for (const struct command_option *option = command_find("subscription list")->options; option->flag; option++) {
        if (strcmp(option->flag, "customer") != 0 && strcmp(option->flag, "all") != 0 &&
            option_given(cli, option->flag)) {
            return list_selected(cli, ret_error);
        }
    }
    PGresult *rows = nullptr;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_subscription_list,
                   DB_VALUES(option_value(cli, "customer"), option_given(cli, "all") ? "true" : "false"), &rows,
                   ret_error)) {
        return false;
    }
    if (cli->json) {
        output_json(output_json_rows(rows));
    } else {
        output_table_trimmed(rows);
    }
    PQclear(rows);
    return true;
}

static bool no_such_subscription(const char *name, struct error *ret_error) {
    return error_set(ret_error, ERROR_SQL, "there is no subscription %s: see rowbell subscription list", name);
}

// Prints the row of subscription_show.sql, its options and its backfills.
[[nodiscard]] static bool print_subscription(const struct cli *cli, const PGresult *row, const PGresult *backfills,
                                             struct error *ret_error) {
    json_object *json = output_json_row(row, 0); // its settings are unparsed text
    json_object *parsed = result_json_parse(json_object_to_json_string(json), json_type_object, ret_error);
    if (!parsed) {
        json_object_put(json);
        return false;
    }
    json_object *options = option_list_new(parsed);
    json_object_put(parsed);
    json_object_object_add(json, "options", options);
    if (cli->json) {
        json_object_object_add(json, "backfills", output_json_rows(backfills));
        output_json(json);
        return true;
    }
    output_record(row, 0);
    option_list_print(options);
    if (PQntuples(backfills) > 0) {
        puts("\nbackfills:");
        output_table(backfills);
    }
    json_object_put(json);
    return true;
}

bool run_subscription_show(struct cli *cli, struct error *ret_error) {
    const char *name = cli->arguments[0];
    PGresult *row = nullptr, *backfills = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(cli, &sql_subscription_show, DB_VALUES(name, cli->json ? "true" : "false"), &row, ret_error) &&
              (PQntuples(row) == 1 || no_such_subscription(name, ret_error)) &&
              cli_query(cli, &sql_subscription_backfills, DB_VALUES(name), &backfills, ret_error) &&
              print_subscription(cli, row, backfills, ret_error);
    PQclear(row);
    PQclear(backfills);
    return ok;
}

// Runs a statement that returns whether the subscription exists. The first value is its name.
[[nodiscard]] static bool change(struct cli *cli, const struct db_statement *statement, int value_count,
                                 const char *const *values, struct error *ret_error) {
    PGresult *result = nullptr;
    bool ok = (cli->conn || cli_connect(cli, CONNECT_FOR_WORK, ret_error)) &&
              cli_query(cli, statement, value_count, values, &result, ret_error) &&
              (db_bool(result, 0, 0) || no_such_subscription(values[0], ret_error));
    PQclear(result);
    return ok;
}

static bool print_state(const struct cli *cli, const char *state, const char *text) {
    output_done(cli->json, FIELDS("name", cli->arguments[0], "state", state), "subscription %s %s", cli->arguments[0],
                text);
    return true;
}

bool run_subscription_set_owner(struct cli *cli, struct error *ret_error) {
    const char *name = cli->arguments[0], *owner = cli->arguments[1];
    if (!change(cli, &sql_subscription_set_owner, DB_VALUES(name, owner), ret_error)) {
        return false;
    }
    output_done(cli->json, FIELDS("name", name, "owner", owner), "subscription %s belongs to %s", name, owner);
    managed_note_change(cli, "subscription", name, name);
    return true;
}

// Asks only on a terminal, so scripts need no flag.
[[nodiscard]] static bool confirm_removal(const struct cli *cli, struct error *ret_error) {
    return option_given(cli, "yes") || !question_can_be_asked() ||
           question_ask("Remove subscription %s with its secrets and undelivered jobs?", cli->arguments[0]) ||
           error_set(ret_error, ERROR_CANCELLED, "subscription %s was not removed", cli->arguments[0]);
}

bool run_subscription_remove(struct cli *cli, struct error *ret_error) {
    if (!confirm_removal(cli, ret_error) || !cli_connect(cli, CONNECT_FOR_WORK, ret_error)) {
        return false;
    }
    char *file = managed_file(cli, "subscription", cli->arguments[0]);
    bool ok = change(cli, &sql_subscription_remove, 1, cli->arguments, ret_error);
    if (ok) {
        print_state(cli, "removed", "and its jobs were removed");
        managed_warn(file, "subscription", cli->arguments[0]);
    }
    free(file);
    return ok;
}

[[nodiscard]] static bool pause_selected(struct bulk *bulk, const char *name, const char *kind,
                                         struct error *ret_error) {
    return change(bulk->cli, &sql_subscription_set_state, DB_VALUES(name, "paused"), ret_error);
}

bool run_subscription_pause(struct cli *cli, struct error *ret_error) {
    if (cli->argument_count == 0) {
        return bulk_run(&(struct bulk){.cli = cli, .change = pause_selected, .action = "pause", .verb = "paused"},
                        ret_error);
    }
    return change(cli, &sql_subscription_set_state, DB_VALUES(cli->arguments[0], "paused"), ret_error) &&
           print_state(cli, "paused", "is paused: its jobs are held");
}

// A pause leaves most of a large backlog for the dispatchers to hold. Jobs that are not held yet would ignore the rate.
[[nodiscard]] static bool finish_pause(struct cli *cli, const char *name, struct error *ret_error) {
    bool ok = true;
    int steps = 0;
    for (bool more = true; more;) {
        PGresult *result = nullptr;
        progress_show("holding the backlog, step %d", ++steps);
        ok = cli_query(cli, &sql_subscription_hold, DB_VALUES(name), &result, ret_error);
        more = ok && PQntuples(result) > 0 && db_bool(result, 0, 0);
        PQclear(result);
    }
    progress_clear();
    return ok;
}

[[nodiscard]] static bool resume(struct cli *cli, const char *name, const char *rate, struct error *ret_error) {
    return (!rate || finish_pause(cli, name, ret_error)) &&
           change(cli, &sql_subscription_resume, DB_VALUES(name, rate), ret_error);
}

struct resuming {
    const char *rate;         // may be NULL
    struct outbound outbound; // this and the keys are for --test
    struct seal_keys keys;
};

// A broker is not tested, because its address is usually private; see rowbell.doctor_jobs.
[[nodiscard]] static bool resume_selected(struct bulk *bulk, const char *name, const char *kind,
                                          struct error *ret_error) {
    const struct resuming *resuming = bulk->arg;
    bulk->action = "test";
    if (option_given(bulk->cli, "test") && strcmp(kind, "webhook") == 0 &&
        !subscription_test_quietly(bulk->cli, &resuming->outbound, &resuming->keys, name, ret_error)) {
        return false;
    }
    bulk->action = "resume";
    return resume(bulk->cli, name, resuming->rate, ret_error);
}

[[nodiscard]] static bool resume_many(struct cli *cli, const char *rate, struct error *ret_error) {
    struct resuming resuming = {.rate = rate};
    struct bulk bulk = {.cli = cli, .change = resume_selected, .arg = &resuming, .action = "resume", .verb = "resumed"};
    bool ok = (!option_given(cli, "test") ||
               (outbound_read(cli, &resuming.outbound, ret_error) && secrets_keys(&resuming.keys, ret_error))) &&
              bulk_run(&bulk, ret_error);
    outbound_close(&resuming.outbound);
    seal_keys_close(&resuming.keys);
    return ok;
}

bool run_subscription_resume(struct cli *cli, struct error *ret_error) {
    const char *test_flag = outbound_flag_given(cli);
    if (test_flag && !option_given(cli, "test")) {
        return error_set(ret_error, ERROR_USAGE, "--%s is only for the test event: add --test, or leave it out",
                         test_flag);
    }
    json_object *settings = json_object_new_object();
    bool ok = option_values_of_flag(cli, "rate", option_rule_find("resume_rate"), settings, ret_error);
    const char *rate = json_object_get_string(json_object_object_get(settings, "resume_rate"));
    if (cli->argument_count == 0) {
        ok = ok && resume_many(cli, rate, ret_error);
    } else {
        ok = ok && cli_connect(cli, CONNECT_FOR_WORK, ret_error) && resume(cli, cli->arguments[0], rate, ret_error) &&
             print_state(cli, "active", "is active");
    }
    json_object_put(settings);
    return ok;
}
