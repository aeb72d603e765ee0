// backfill: starts, follows, pauses and cancels the sending of existing rows. A dispatcher does the work.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "cli/subscription/bulk.h"
#include "cli/subscription/option_values.h"
#include "common/base/plain_text.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

constexpr int LOOK_MS = 300;
constexpr int LOOKS_PER_LOG_LINE = 10;
enum : int {
    TABLE,
    STATE,
    SENT,
    SKIPPED,
    ROWS_READ,
    ROWS_EXPECTED,
    STARTED_AT,
    UPDATED_AT,
    DETAIL
}; // backfill_status.sql

[[nodiscard]] static bool check_table(const struct cli *cli, struct error *ret_error) {
    int tables = 0;
    for (int i = 0; i < cli->given_count; i++) {
        tables += strcmp(cli->given[i].option->flag, "table") == 0;
    }
    return tables <= 1 || error_set(ret_error, ERROR_USAGE, "--table takes one table: run the command for each");
}

static bool has_state(const PGresult *rows, int row, const char *state) {
    return strcmp(PQgetvalue(rows, row, STATE), state) == 0;
}

static bool has_ended(const PGresult *rows, int row) {
    return has_state(rows, row, "done") || has_state(rows, row, "cancelled");
}

static int count_cancelled(const PGresult *rows) {
    int count = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        count += has_state(rows, row, "cancelled");
    }
    return count;
}

// Returns the row of the table whose turn it is, or -1 if all have ended.
static int find_current(const PGresult *rows, int *ret_left) {
    int current = -1;
    *ret_left = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        if (!has_ended(rows, row)) {
            (*ret_left)++;
            current = current < 0 || !has_state(rows, row, "queued") ? row : current;
        }
    }
    return current;
}

static void print_progress(const PGresult *rows, int row, int left, bool as_line) {
    long long read = db_int64(rows, row, ROWS_READ), expected = db_int64(rows, row, ROWS_EXPECTED);
    const char *detail = has_state(rows, row, "paused") ? "it is paused" : PQgetvalue(rows, row, DETAIL);
    char text[520];
    snprintf(text, sizeof text, "%.140s: %lld of about %lld rows read, %s sent, %d more tables%s%.240s",
             PQgetvalue(rows, row, TABLE), read, expected > read ? expected : read, PQgetvalue(rows, row, SENT),
             left - 1, *detail ? "; " : "", detail);
    plain_text_make(text, strlen(text));
    if (as_line) {
        fprintf(stderr, "%s\n", text);
    } else {
        progress_show("%s", text);
    }
}

// Waits until every table has ended. *rows is the last status. If the command is interrupted, the backfill continues.
[[nodiscard]] static bool follow(struct cli *cli, PGresult **rows, struct error *ret_error) {
    const bool terminal = isatty(STDERR_FILENO);
    const int cancelled_before = count_cancelled(*rows);
    int left, current;
    for (int look = 0; (current = find_current(*rows, &left)) >= 0; look++) {
        if (has_state(*rows, current, "failing")) {
            return error_set(ret_error, ERROR_SQL, "%s. The backfill continues when that is fixed",
                             PQgetvalue(*rows, current, DETAIL));
        }
        print_progress(*rows, current, left, !terminal && look % LOOKS_PER_LOG_LINE == 0);
        nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000L}, nullptr);
        PQclear(*rows);
        *rows = nullptr;
        if (!cli_query(cli, &sql_backfill_status, 1, cli->arguments, rows, ret_error)) {
            return false;
        }
    }
    progress_clear();
    return count_cancelled(*rows) <= cancelled_before ||
           error_set(ret_error, ERROR_SQL, "a table was cancelled: see rowbell backfill status %s", cli->arguments[0]);
}

[[nodiscard]] static bool print_status(struct cli *cli, bool waits, struct error *ret_error) {
    PGresult *rows = nullptr;
    bool ok = cli_query(cli, &sql_backfill_status, 1, cli->arguments, &rows, ret_error) &&
              (!waits || follow(cli, &rows, ret_error));
    if (ok) {
        output_rows(rows, cli->json);
    }
    PQclear(rows);
    return ok;
}

[[nodiscard]] static bool change(struct cli *cli, const struct db_statement *statement, const char *value,
                                 struct error *ret_error) {
    PGresult *result = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) &&
              cli_query(cli, statement, DB_VALUES(cli->arguments[0], value), &result, ret_error) &&
              (db_bool(result, 0, 0) ||
               error_set(ret_error, ERROR_SQL, "no such backfill is under way: see rowbell backfill status %s",
                         cli->arguments[0]));
    PQclear(result);
    return ok && print_status(cli, false, ret_error);
}

[[nodiscard]] static bool start(struct cli *cli, const char *name, json_object *settings, struct error *ret_error) {
    const char *rate = json_object_get_string(json_object_object_get(settings, "rate"));
    return cli_query(cli, &sql_backfill, DB_VALUES(name, option_value(cli, "table"), rate), nullptr, ret_error);
}

[[nodiscard]] static bool start_selected(struct bulk *bulk, const char *name, const char *kind,
                                         struct error *ret_error) {
    return start(bulk->cli, name, bulk->arg, ret_error);
}

static bool takes_backfills(const struct bulk *bulk, const char *kind) {
    return (option_kinds_of_stored(kind) & option_rule_find("backfill")->kinds) != 0;
}

bool run_backfill_start(struct cli *cli, struct error *ret_error) {
    json_object *settings = json_object_new_object();
    bool ok = check_table(cli, ret_error) &&
              option_values_of_flag(cli, "rate", option_rule_find("rate"), settings, ret_error);
    if (cli->argument_count == 0) {
        struct bulk bulk = {.cli = cli,
                            .change = start_selected,
                            .arg = settings,
                            .suits = takes_backfills,
                            .action = "backfill",
                            .verb = "given a backfill"};
        ok = ok && bulk_run(&bulk, ret_error);
    } else {
        ok = ok && cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) &&
             start(cli, cli->arguments[0], settings, ret_error) &&
             print_status(cli, !option_given(cli, "no-wait"), ret_error);
    }
    json_object_put(settings);
    return ok;
}

bool run_backfill_status(struct cli *cli, struct error *ret_error) {
    return cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) && print_status(cli, false, ret_error);
}

bool run_backfill_pause(struct cli *cli, struct error *ret_error) {
    return change(cli, &sql_backfill_set_state, "paused", ret_error);
}

bool run_backfill_resume(struct cli *cli, struct error *ret_error) {
    return change(cli, &sql_backfill_set_state, "active", ret_error);
}

bool run_backfill_cancel(struct cli *cli, struct error *ret_error) {
    return check_table(cli, ret_error) && change(cli, &sql_backfill_cancel, option_value(cli, "table"), ret_error);
}
