// timer: lists, shows, cancels and runs timers; adds, lists and removes schedules.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/managed.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int LIMIT_USUAL = 50;
constexpr int LIMIT_MOST = 100000;
enum : int { ID, KEY, IS_SCHEDULE, MANAGING_FILE }; // the columns of timer_find.sql

[[nodiscard]] static bool list(struct cli *cli, const struct db_statement *statement, struct error *ret_error) {
    int64_t limit = LIMIT_USUAL;
    char *since = nullptr;
    struct buffer types = {0};
    PGresult *rows = nullptr;
    bool ok = option_integer(cli, "limit", 1, LIMIT_MOST, &limit, ret_error) &&
              cli_connect(cli, CONNECT_FOR_WORK, ret_error) && parameter_time(cli, "since", &since, ret_error) &&
              cli_query(cli, statement,
                        DB_VALUES(DB_INT(limit), parameter_array(cli, "type", ',', &types), option_value(cli, "scope"),
                                  option_value(cli, "owner"), option_value(cli, "key"), since,
                                  option_given(cli, "failing") ? "true" : "false"),
                        &rows, ret_error);
    if (ok) {
        output_rows(rows, cli->json);
        if (PQntuples(rows) == limit && !cli->json) {
            fprintf(stderr, "rowbell: these are the first %" PRId64 "; for others, use --limit or --since\n", limit);
        }
    }
    PQclear(rows);
    buffer_free(&types);
    free(since);
    return ok;
}

bool run_timer_list(struct cli *cli, struct error *ret_error) {
    return list(cli, &sql_timer_list, ret_error);
}

bool run_schedule_list(struct cli *cli, struct error *ret_error) {
    return list(cli, &sql_schedule_list, ret_error);
}

static bool is_gone(const struct cli *cli, struct error *ret_error) {
    const char *scope = option_value(cli, "scope");
    return error_set(ret_error, ERROR_SQL,
                     "there is no timer or schedule '%s' %s: it may have fired; see rowbell timer list",
                     cli->arguments[0], scope ? "in this scope" : "as an id, or as a key without a scope");
}

// Connects and runs a statement on the timer that the argument names. The caller owns both results, also after a
// failure. *ret_result has a row whose first column is not NULL.
[[nodiscard]] static bool on_timer(struct cli *cli, bool only_schedule, const struct db_statement *statement,
                                   PGresult **ret_found, PGresult **ret_result, struct error *ret_error) {
    const char *name = cli->arguments[0];
    *ret_found = *ret_result = nullptr;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_timer_find, DB_VALUES(name, option_value(cli, "scope"), option_value(cli, "owner")),
                   ret_found, ret_error)) {
        return false;
    }
    if (PQntuples(*ret_found) == 0) {
        return is_gone(cli, ret_error);
    }
    if (PQntuples(*ret_found) > 1) {
        return error_set(ret_error, ERROR_USAGE, "several roles have a timer '%s': give --owner, or its id", name);
    }
    if (only_schedule && !db_bool(*ret_found, 0, IS_SCHEDULE)) {
        return error_set(ret_error, ERROR_USAGE, "'%s' fires only once: use rowbell timer cancel", name);
    }
    return cli_query(cli, statement, DB_VALUES(PQgetvalue(*ret_found, 0, ID)), ret_result, ret_error) &&
           ((PQntuples(*ret_result) == 1 && !PQgetisnull(*ret_result, 0, 0)) || is_gone(cli, ret_error));
}

bool run_timer_show(struct cli *cli, struct error *ret_error) {
    PGresult *found, *result;
    bool ok = on_timer(cli, false, &sql_timer_show, &found, &result, ret_error);
    if (ok && cli->json) {
        output_json(output_json_row(result, 0));
    } else if (ok) {
        output_record(result, 0);
    }
    PQclear(found);
    PQclear(result);
    return ok;
}

[[nodiscard]] static bool cancel(struct cli *cli, bool only_schedule, struct error *ret_error) {
    PGresult *found, *result;
    bool ok = on_timer(cli, only_schedule, &sql_timer_cancel, &found, &result, ret_error);
    if (ok) {
        const char *id = PQgetvalue(found, 0, ID);
        bool is_schedule = db_bool(found, 0, IS_SCHEDULE);
        output_done(cli->json, FIELDS("timer", id, "state", "cancelled"), "%s %s is %s",
                    is_schedule ? "schedule" : "timer", is_schedule ? PQgetvalue(found, 0, KEY) : id,
                    is_schedule ? "removed" : "cancelled");
        managed_warn(db_text(found, 0, MANAGING_FILE), "schedule", PQgetvalue(found, 0, KEY));
    }
    PQclear(found);
    PQclear(result);
    return ok;
}

bool run_timer_cancel(struct cli *cli, struct error *ret_error) {
    return cancel(cli, false, ret_error);
}

bool run_schedule_remove(struct cli *cli, struct error *ret_error) {
    return cancel(cli, true, ret_error);
}

bool run_timer_run(struct cli *cli, struct error *ret_error) {
    PGresult *found, *result;
    bool ok = on_timer(cli, false, &sql_timer_run, &found, &result, ret_error);
    if (ok) {
        const char *event = PQgetvalue(result, 0, 0);
        output_done(cli->json, FIELDS("timer", PQgetvalue(found, 0, ID), "event", event), "recorded event %s", event);
    }
    PQclear(found);
    PQclear(result);
    return ok;
}

bool run_schedule_add(struct cli *cli, struct error *ret_error) {
    const char *name = cli->arguments[0], *type = option_value(cli, "type");
    int64_t catch_up = 1;
    if (!type) {
        return error_set(ret_error, ERROR_USAGE, "--type is missing: name the type of the events, such as report.due");
    }
    PGresult *times;
    if (!option_integer(cli, "catch-up", 1, 100, &catch_up, ret_error) ||
        !cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error)) {
        return false;
    }
    if (!cli_query(cli, &sql_schedule_add,
                   DB_VALUES(name, cli->arguments[1], type, option_value(cli, "zone"), option_value(cli, "data"),
                             option_value(cli, "scope"), option_value(cli, "subject"), DB_INT(catch_up),
                             option_value(cli, "owner"), option_given(cli, "latest-only") ? "t" : "f"),
                   &times, ret_error)) {
        if (strcmp(ret_error->sqlstate, "22P02") == 0) {
            error_wrap(ret_error, "--data");
        }
        if (strncmp(ret_error->sqlstate, "22", 2) == 0) {
            ret_error->code = ERROR_USAGE;
        }
        return false;
    }
    if (cli->json) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "schedule", json_object_new_string(name));
        json_object_object_add(json, "next", output_json_rows(times));
        output_json(json);
    } else {
        printf("schedule %s fires next at:\n", name);
        output_table(times);
    }
    managed_note_change(cli, "schedule", name, name);
    PQclear(times);
    return true;
}
