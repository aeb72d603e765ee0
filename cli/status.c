// status: an overview of the installation, once or every two seconds. As text, it begins with doctor's verdict.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/databases.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/db/db_row.h"
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

// With over MANY subscriptions, a brief report has only the WORST in each list.
constexpr int WATCH_MS = 2000;
constexpr int MANY = 50;
constexpr int WORST = 10;

constexpr int VERDICT_LASTS_MS = 15000; // doctor's checks are too many for each round of --watch

// The lists that follow the totals.
enum section { HEALTH, FAILING, BACKLOG, PROCESSES, GATEWAYS, SUBSCRIPTIONS, TABLES, BACKFILLS, TRACKERS, SECTIONS };
static const char *const section_names[SECTIONS] = {"health",        "failing", "backlog",   "processes", "gateways",
                                                    "subscriptions", "tables",  "backfills", "trackers"};

struct report {
    PGresult *totals;
    PGresult *lists[SECTIONS]; // HEALTH is NULL unless the report is brief
    bool is_cut;               // FAILING and SUBSCRIPTIONS have only the worst
};

struct verdict {
    struct buffer line;
    uint64_t until_ms;
};

// The rest of the report is still useful if the checks fail.
static void verdict_renew(struct verdict *verdict, struct cli *cli) {
    if (clock_ms() < verdict->until_ms) {
        return;
    }
    PGresult *row = nullptr;
    struct error error;
    buffer_clear(&verdict->line);
    if (cli_query(cli, &sql_status_verdict, 0, nullptr, &row, &error)) {
        buffer_text(&verdict->line, PQgetvalue(row, 0, 0));
    } else {
        buffer_text(&verdict->line, "unknown: the checks have failed; for the reason, run: rowbell doctor");
    }
    verdict->until_ms = clock_ms() + VERDICT_LASTS_MS;
    PQclear(row);
}

static int64_t count_subscriptions(const PGresult *health) {
    int64_t count = 0;
    for (int row = 0; row < PQntuples(health); row++) {
        count += db_int64(health, row, PQfnumber(health, "subscriptions"));
    }
    return count;
}

[[nodiscard]] static bool report_read(struct report *report, struct cli *cli, struct error *ret_error) {
    PGresult **lists = report->lists;
    bool is_brief = option_given(cli, "brief") || !(cli->json || option_given(cli, "all"));
    if (is_brief && !cli_query(cli, &sql_status_health, 0, nullptr, &lists[HEALTH], ret_error)) {
        return false;
    }
    report->is_cut = is_brief && count_subscriptions(lists[HEALTH]) > MANY;
    const char *worst = DB_INT(WORST), *limit = report->is_cut ? worst : nullptr;
    const char *all = option_given(cli, "all") ? "true" : "false";
    const char *all_trackers = cli->json ? "true" : all; // scripts wait there for the end of a first walk
    return cli_query(cli, &sql_status, 0, nullptr, &report->totals, ret_error) &&
           cli_query(cli, &sql_status_failing, 1, &limit, &lists[FAILING], ret_error) &&
           cli_query(cli, &sql_status_backlog, 0, nullptr, &lists[BACKLOG], ret_error) &&
           cli_query(cli, &sql_status_processes, 0, nullptr, &lists[PROCESSES], ret_error) &&
           cli_query(cli, &sql_status_gateways, 0, nullptr, &lists[GATEWAYS], ret_error) &&
           (report->is_cut || option_given(cli, "brief")
                ? cli_query(cli, &sql_status_worst, 1, &limit, &lists[SUBSCRIPTIONS], ret_error)
                : cli_query(cli, &sql_subscription_list, DB_VALUES(nullptr, all), &lists[SUBSCRIPTIONS], ret_error)) &&
           cli_query(cli, &sql_status_tables, 0, nullptr, &lists[TABLES], ret_error) &&
           cli_query(cli, &sql_status_backfills, 0, nullptr, &lists[BACKFILLS], ret_error) &&
           cli_query(cli, &sql_status_trackers, 1, &all_trackers, &lists[TRACKERS], ret_error);
}

static void print_json(const struct report *report) {
    json_object *json = output_json_row(report->totals, 0);
    for (int i = 0; i < SECTIONS; i++) {
        if (report->lists[i]) {
            json_object_object_add(json, section_names[i], output_json_rows(report->lists[i]));
        }
    }
    output_json(json);
}

static void print_rest(const struct report *report, int section) {
    if (section == FAILING && PQntuples(report->lists[FAILING]) == WORST) {
        printf("the %d longest outages; for all, run: rowbell subscription list --health failing,disabled\n", WORST);
    } else if (section == SUBSCRIPTIONS) {
        printf("the worst %d of %lld; for others, run: rowbell subscription list --search TEXT, or rowbell status "
               "--all\n",
               WORST, (long long)count_subscriptions(report->lists[HEALTH]));
    }
}

static void print_text(const struct report *report, const struct verdict *verdict, bool clear_screen) {
    if (clear_screen) {
        fputs("\033[H\033[2J", stdout);
    }
    output_text(verdict->line.bytes);
    puts("\n");
    output_record(report->totals, 0);
    for (int i = report->is_cut ? HEALTH : FAILING; i < SECTIONS; i++) {
        if ((i == GATEWAYS || i == TRACKERS) && PQntuples(report->lists[i]) == 0) {
            continue;
        }
        printf("\n%s:\n", section_names[i]);
        if (i == FAILING || i == SUBSCRIPTIONS) { // their last column is the customer
            output_table_trimmed(report->lists[i]);
        } else {
            output_table(report->lists[i]);
        }
        if (report->is_cut) {
            print_rest(report, i);
        }
    }
}

[[nodiscard]] static bool print_status(struct cli *cli, struct verdict *verdict, bool clear_screen,
                                       struct error *ret_error) {
    struct report report = {0};
    bool ok = report_read(&report, cli, ret_error);
    if (ok && cli->json) {
        print_json(&report);
    } else if (ok) {
        verdict_renew(verdict, cli);
        print_text(&report, verdict, clear_screen);
    }
    fflush(stdout);
    PQclear(report.totals);
    for (int i = 0; i < SECTIONS; i++) {
        PQclear(report.lists[i]);
    }
    return ok;
}

[[nodiscard]] static bool show_status(struct cli *cli, void *arg, struct error *ret_error) {
    bool watch = option_given(cli, "watch");
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error)) {
        return false;
    }
    struct verdict verdict = {0};
    bool ok;
    do {
        ok = print_status(cli, &verdict, watch && isatty(STDOUT_FILENO), ret_error);
    } while (ok && watch && !ferror(stdout) && poll(nullptr, 0, WATCH_MS) == 0);
    buffer_free(&verdict.line);
    return ok;
}

bool run_status(struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "watch") && option_given(cli, "databases")) {
        return error_set(ret_error, ERROR_USAGE, "--watch cannot be used with --databases: run it under watch(1)");
    }
    if (option_given(cli, "all") && option_given(cli, "brief")) {
        return error_set(ret_error, ERROR_USAGE, "--all and --brief exclude each other: give one");
    }
    return databases_run(cli, &(struct database_work){.run = show_status, .compares = true}, ret_error);
}
