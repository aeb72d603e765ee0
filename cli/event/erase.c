// event erase: runs the steps of rowbell.erase_events (schema/erasure/), and asks between the count and the change.
// Each step is one transaction, so the command can be interrupted and run again.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/line/question.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { STEP_ERASURE, STEP_PHASE, STEP_EVENTS, STEP_SEQ }; // the columns of erase_step.sql
enum { NAMES_SHOWN = 20 };

// Runs steps until the phase `last` is next; NULL means the end. *step is the latest result, also after a failure.
static bool run_steps(struct cli *cli, PGresult **step, const char *last, const char *verb, struct error *ret_error) {
    bool ok = true;
    while (ok && db_text(*step, 0, STEP_PHASE) && !(last && strcmp(db_text(*step, 0, STEP_PHASE), last) == 0)) {
        PGresult *next = NULL;
        ok = cli_query(cli, &sql_erase_step, DB_VALUES(db_text(*step, 0, STEP_ERASURE)), &next, ret_error);
        if (ok) {
            PQclear(*step);
            *step = next;
            const char *seq = db_text(next, 0, STEP_SEQ);
            progress_show("%" PRId64 " events %s%s%s", db_int64(next, 0, STEP_EVENTS), verb, seq ? ", at event " : "",
                          seq ? seq : "");
        }
    }
    progress_clear();
    return ok;
}

static int64_t count_of(const json_object *report, const char *name) {
    return json_object_get_int64(json_object_object_get(report, name));
}

static void print_counts(const json_object *report, bool is_done) {
    int64_t events = count_of(report, "events"), jobs = count_of(report, "jobs");
    printf("%" PRId64 " event%s %s, %" PRId64 " open job%s %s\n", events, events == 1 ? "" : "s",
           is_done ? "erased" : "to erase", jobs, jobs == 1 ? "" : "s", is_done ? "cancelled" : "to cancel");
    if (count_of(report, "deletes") > 0) {
        printf("deletes among these jobs, of which their receivers will not learn: %" PRId64 "\n",
               count_of(report, "deletes"));
    }
    if (count_of(report, "running") > 0) {
        printf("jobs that were being sent, and may still arrive: %" PRId64 "\n", count_of(report, "running"));
    }
}

static void print_names(const json_object *names) {
    size_t count = json_object_array_length(names);
    for (size_t i = 0; i < count && i < NAMES_SHOWN; i++) {
        fputs(i == 0 ? "      " : ", ", stdout);
        output_text(json_object_get_string(json_object_array_get_idx(names, i)));
    }
    if (count > NAMES_SHOWN) {
        printf(" and %zu more, which --json lists", count - NAMES_SHOWN);
    }
    putchar('\n');
}

static void print_remains(const json_object *report) {
    const json_object *remains = json_object_object_get(report, "remains");
    puts("\nwhat this command cannot reach:");
    for (size_t i = 0; i < json_object_array_length(remains); i++) {
        const json_object *place = json_object_array_get_idx(remains, i);
        printf("  - %s\n", json_object_get_string(json_object_object_get(place, "detail")));
        if (json_object_object_get(place, "names")) {
            print_names(json_object_object_get(place, "names"));
        }
    }
}

static bool print_report(struct cli *cli, const PGresult *step, bool as_json, struct error *ret_error) {
    PGresult *result = NULL;
    if (!cli_query(cli, &sql_erase_report, DB_VALUES(db_text(step, 0, STEP_ERASURE)), &result, ret_error)) {
        return false;
    }
    if (as_json) {
        output_json(output_json_verbatim(db_text(result, 0, 0)));
    } else {
        json_object *report = json_tokener_parse(db_text(result, 0, 0));
        print_counts(report, !db_text(step, 0, STEP_PHASE));
        print_remains(report);
        json_object_put(report);
    }
    PQclear(result);
    return true;
}

static bool confirm(struct cli *cli, const PGresult *counted, struct error *ret_error) {
    if (!print_report(cli, counted, cli->json, ret_error)) {
        return false;
    }
    if (cli->json || !question_can_be_asked()) {
        return error_set(ret_error, ERROR_USAGE, "nothing was erased: add --yes to confirm");
    }
    return question_ask("\nErase these events?") || error_set(ret_error, ERROR_CANCELLED, "nothing was erased");
}

static bool begin(struct cli *cli, PGresult **ret_step, struct error *ret_error) {
    const char *force = option_given(cli, "force") ? "true" : "false";
    if (cli_query(cli, &sql_erase_begin, DB_VALUES(option_value(cli, "scope"), option_value(cli, "subject"), force),
                  ret_step, ret_error)) {
        return true;
    }
    if (strcmp(ret_error->sqlstate, "42501") == 0) { // the usual advice is to become an operator
        error_set(ret_error, ret_error->code,
                  "only the owner of the schema rowbell may erase events: use the login "
                  "that runs rowbell migrate");
    }
    return false;
}

bool run_event_erase(struct cli *cli, struct error *ret_error) {
    if (!option_given(cli, "scope") && !option_given(cli, "subject")) {
        return error_set(ret_error, ERROR_USAGE, "give --scope, --subject, or both");
    }
    PGresult *step = NULL;
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) && begin(cli, &step, ret_error) &&
              run_steps(cli, &step, "confirm", "counted", ret_error);
    if (ok && !option_given(cli, "dry-run")) {
        ok = (option_given(cli, "yes") || confirm(cli, step, ret_error)) &&
             (run_steps(cli, &step, NULL, "erased", ret_error) ||
              error_wrap(ret_error, "the erasure is not complete, so run it again"));
    }
    ok = ok && print_report(cli, step, cli->json, ret_error);
    PQclear(step);
    return ok;
}
