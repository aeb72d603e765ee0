// status: an overview of the installation, once or every two seconds.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/databases.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

enum { WATCH_MS = 2000 };

// The lists that follow the totals.
static const struct {
    const char *name;
    const struct db_statement *statement;
} sections[] = {
    {"failing", &sql_status_failing},          {"backlog", &sql_status_backlog}, {"processes", &sql_status_processes},
    {"subscriptions", &sql_subscription_list}, {"tables", &sql_status_tables},   {"backfills", &sql_status_backfills},
};
enum { SECTIONS = sizeof sections / sizeof *sections };

static void print_json(const PGresult *totals, PGresult *const *lists) {
    json_object *json = output_json_row(totals, 0);
    for (int i = 0; i < SECTIONS; i++) {
        json_object_object_add(json, sections[i].name, output_json_rows(lists[i]));
    }
    output_json(json);
}

static void print_text(const PGresult *totals, PGresult *const *lists, bool clear_screen) {
    if (clear_screen) {
        fputs("\033[H\033[2J", stdout);
    }
    output_record(totals, 0);
    for (int i = 0; i < SECTIONS; i++) {
        printf("\n%s:\n", sections[i].name);
        output_table(lists[i]);
    }
}

static bool print_status(struct cli *cli, bool clear_screen, struct error *ret_error) {
    PGresult *totals = NULL, *lists[SECTIONS] = {0};
    bool ok = cli_query(cli, &sql_status, 0, NULL, &totals, ret_error);
    for (int i = 0; ok && i < SECTIONS; i++) {
        int filters = sections[i].statement == &sql_subscription_list; // its customer is NULL
        ok = cli_query(cli, sections[i].statement, filters, (const char *[]){NULL}, &lists[i], ret_error);
    }
    if (ok && cli->json) {
        print_json(totals, lists);
    } else if (ok) {
        print_text(totals, lists, clear_screen);
    }
    fflush(stdout);
    PQclear(totals);
    for (int i = 0; i < SECTIONS; i++) {
        PQclear(lists[i]);
    }
    return ok;
}

static bool show_status(struct cli *cli, void *arg, struct error *ret_error) {
    bool watch = option_given(cli, "watch");
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error)) {
        return false;
    }
    do {
        if (!print_status(cli, watch && isatty(STDOUT_FILENO), ret_error)) {
            return false;
        }
    } while (watch && !ferror(stdout) && poll(NULL, 0, WATCH_MS) == 0);
    return true;
}

bool run_status(struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "watch") && option_given(cli, "databases")) {
        return error_set(ret_error, ERROR_USAGE, "--watch cannot be used with --databases: run it under watch(1)");
    }
    return databases_run(cli, &(struct database_work){.run = show_status, .compares = true}, ret_error);
}
