// event erase: runs the steps of rowbell.erase_events (schema/erasure/), and asks between the count and the change.
// Each step is one transaction, so the command can be interrupted and run again.
#include "cli/event/erase_alphabet.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/line/question.h"
#include "cli/sql.h"
#include "common/base/text_file.h"
#include "common/db/db_row.h"
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <unistr.h>

enum : int {
    STEP_ERASURE,
    STEP_PHASE,
    STEP_EVENTS,
    STEP_SEQ,
    BEGIN_HOLD
}; // the columns of erase_step.sql, erase_begin.sql
constexpr int NAMES_SHOWN = 20;
constexpr int TEXTS_MOST_BYTES = 8192;

#define INCOMPLETE "the erasure is incomplete, so run it again"

struct erasure {
    struct cli *cli;
    PGresult *step;     // the latest, also after a failure
    json_object *texts; // of --text-file, with their alphabet
    int64_t hold;       // the function that takes them; 0 without texts
};

// Runs a statement about the erasure. Its texts last only for one transaction, and are no parameter, which the server
// might log.
[[nodiscard]] static bool query(struct erasure *erasure, const struct db_statement *statement, PGresult **ret_result,
                                struct error *ret_error) {
    struct cli *cli = erasure->cli;
    return (!erasure->hold ||
            (cli_script(cli, "begin isolation level read committed; set local client_encoding = 'UTF8'", ret_error) &&
             cli_call_unlogged(cli, erasure->hold, json_object_to_json_string(erasure->texts), ret_error) &&
             cli_script(cli, "set local client_encoding to default", ret_error))) &&
           cli_query(cli, statement, DB_VALUES(db_text(erasure->step, 0, STEP_ERASURE)), ret_result, ret_error) &&
           (!erasure->hold || cli_script(cli, "commit", ret_error));
}

// Runs steps until the phase `last` is next; NULL means the end.
[[nodiscard]] static bool run_steps(struct erasure *erasure, const char *last, const char *verb,
                                    struct error *ret_error) {
    bool ok = true;
    const char *phase = nullptr;
    while (ok && (phase = db_text(erasure->step, 0, STEP_PHASE)) && !(last && strcmp(phase, last) == 0)) {
        PGresult *next = nullptr;
        ok = query(erasure, &sql_erase_step, &next, ret_error);
        if (next) {
            PQclear(erasure->step);
            erasure->step = next;
            const char *seq = db_text(next, 0, STEP_SEQ);
            progress_show("%" PRId64 " events %s%s%s", db_int64(next, 0, STEP_EVENTS), verb, seq ? ", at event " : "",
                          seq ? seq : "");
        }
    }
    progress_clear();
    return ok;
}

static void on_signal(int number) {
    static const char words[] = "\nrowbell: interrupted: " INCOMPLETE "\n";
    ssize_t ignored = write(STDERR_FILENO, words, sizeof words - 1);
    (void)ignored;
    raise(number); // with its default action again
}

// After SIGKILL, only doctor can tell.
static void announce_interruptions(void) {
    static const int numbers[] = {SIGHUP, SIGINT, SIGTERM};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        struct sigaction was;
        if (sigaction(numbers[i], nullptr, &was) == 0 && was.sa_handler != SIG_IGN) { // as under nohup
            sigaction(numbers[i], &(struct sigaction){.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND}, nullptr);
        }
    }
}

static int64_t count_of(const json_object *report, const char *name) {
    return json_object_get_int64(json_object_object_get(report, name));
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

static void print_groups(const json_object *groups) {
    size_t count = json_object_array_length(groups);
    for (size_t i = 0; i < count && i < NAMES_SHOWN; i++) {
        const json_object *group = json_object_array_get_idx(groups, i);
        const char *type = json_object_get_string(json_object_object_get(group, "type"));
        const char *scope = json_object_get_string(json_object_object_get(group, "scope"));
        printf("%8" PRId64 "  ", count_of(group, "events"));
        output_text(type ? type : "a removed type");
        fputs(scope ? " of " : " without a scope", stdout);
        output_text(scope ? scope : "");
        putchar('\n');
    }
    if (count > NAMES_SHOWN) {
        printf("          and %zu more, which --json lists\n", count - NAMES_SHOWN);
    }
}

// By their numbers, because the output may be logged.
static void print_texts(const json_object *counts) {
    size_t count = json_object_array_length(counts);
    for (size_t i = 0; count > 1 && i < count; i++) {
        printf("events with text %zu: %" PRId64 "\n", i + 1,
               json_object_get_int64(json_object_array_get_idx(counts, i)));
    }
}

static void print_counts(const json_object *report, bool is_done) {
    int64_t events = count_of(report, "events"), jobs = count_of(report, "jobs");
    printf("%" PRId64 " event%s %s, %" PRId64 " open job%s %s\n", events, events == 1 ? "" : "s",
           is_done ? "erased" : "to erase", jobs, jobs == 1 ? "" : "s", is_done ? "cancelled" : "to cancel");
    print_groups(json_object_object_get(report, "groups"));
    print_texts(json_object_object_get(report, "texts"));
    if (count_of(report, "deletes") > 0) {
        printf("deletes among these jobs, of which their receivers will not learn: %" PRId64 "\n",
               count_of(report, "deletes"));
    }
    if (count_of(report, "running") > 0) {
        printf("jobs that were being sent, and may still arrive: %" PRId64 "\n", count_of(report, "running"));
    }
    if (json_object_array_length(json_object_object_get(report, "stale")) > 0) {
        puts("these receivers miss a last state, so they stay stale and may keep the values:");
        print_names(json_object_object_get(report, "stale"));
    }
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

[[nodiscard]] static bool print_report(struct erasure *erasure, struct error *ret_error) {
    PGresult *result = nullptr;
    bool ok = query(erasure, &sql_erase_report, &result, ret_error);
    if (ok && erasure->cli->json) {
        output_json(output_json_verbatim(db_text(result, 0, 0)));
    } else if (ok) {
        json_object *report = json_tokener_parse(db_text(result, 0, 0));
        const char *next = json_object_get_string(json_object_object_get(report, "next_command"));
        print_counts(report, !db_text(erasure->step, 0, STEP_PHASE));
        print_remains(report);
        if (next) {
            fputs("\nTo erase a person from the events of other subjects too, give their address or name to:\n  ",
                  stdout);
            output_text(next);
            putchar('\n');
        }
        json_object_put(report);
    }
    PQclear(result);
    return ok;
}

[[nodiscard]] static bool confirm(struct erasure *erasure, struct error *ret_error) {
    if (!print_report(erasure, ret_error)) {
        return false;
    }
    if (erasure->cli->json || !question_can_be_asked()) {
        return error_set(ret_error, ERROR_USAGE, "nothing was erased: add --yes to confirm");
    }
    return question_ask("\nErase these events?") || error_set(ret_error, ERROR_CANCELLED, "nothing was erased");
}

[[nodiscard]] static bool check_flags(const struct cli *cli, struct error *ret_error) {
    bool has_scope = option_given(cli, "scope"), all_scopes = option_given(cli, "all-scopes");
    if (option_given(cli, "text-file")) {
        return has_scope != all_scopes ||
               error_set(ret_error, ERROR_USAGE, "--text-file needs either --scope or --all-scopes");
    }
    if (all_scopes) {
        return error_set(ret_error, ERROR_USAGE, "--all-scopes needs --text-file");
    }
    return has_scope || option_given(cli, "subject") ||
           error_set(ret_error, ERROR_USAGE, "give --scope, --subject, or both");
}

[[nodiscard]] static bool read_texts(const char *path, json_object **ret_texts, struct error *ret_error) {
    if (strcmp(path, "-") == 0 && question_can_be_asked()) {
        fputs("The text to erase, such as an address: ", stderr);
    }
    struct buffer lines = {0};
    bool ok =
        (text_file_read_given(path, TEXTS_MOST_BYTES, &lines, ret_error) || error_wrap(ret_error, "--text-file")) &&
        (u8_check((const uint8_t *)buffer_cstr(&lines), lines.length) == nullptr ||
         error_set(ret_error, ERROR_USAGE, "--text-file: save it as UTF-8"));
    if (ok) {
        *ret_texts = erase_alphabet_for(buffer_cstr(&lines));
    }
    buffer_free(&lines);
    return ok;
}

[[nodiscard]] static bool begin(struct erasure *erasure, struct error *ret_error) {
    struct cli *cli = erasure->cli;
    bool has_text = option_given(cli, "text-file");
    if (cli_query(cli, &sql_erase_begin,
                  DB_VALUES(option_value(cli, "scope"), option_value(cli, "subject"),
                            option_given(cli, "force") ? "t" : "f", has_text ? "t" : "f"),
                  &erasure->step, ret_error)) {
        erasure->hold = has_text ? db_int64(erasure->step, 0, BEGIN_HOLD) : 0;
        return true;
    }
    if (strcmp(ret_error->sqlstate, "42501") == 0) { // the usual advice is to become an operator
        error_set(ret_error, ret_error->code,
                  "only the owner of the schema rowbell may erase events: use the login "
                  "that runs rowbell migrate");
    }
    return false;
}

[[nodiscard]] static bool erase(struct erasure *erasure, struct error *ret_error) {
    return run_steps(erasure, nullptr, "erased", ret_error) || error_wrap(ret_error, INCOMPLETE);
}

bool run_event_erase(struct cli *cli, struct error *ret_error) {
    struct erasure erasure = {.cli = cli};
    const char *path = option_value(cli, "text-file");
    bool is_dry = option_given(cli, "dry-run");
    bool ok = check_flags(cli, ret_error) && (!path || read_texts(path, &erasure.texts, ret_error)) &&
              cli_connect(cli, CONNECT_FOR_WORK, ret_error);
    if (!is_dry) {
        announce_interruptions();
    }
    ok = ok && begin(&erasure, ret_error) && run_steps(&erasure, "confirm", "counted", ret_error) &&
         (is_dry || ((option_given(cli, "yes") || confirm(&erasure, ret_error)) && erase(&erasure, ret_error))) &&
         print_report(&erasure, ret_error);
    PQclear(erasure.step);
    json_object_put(erasure.texts);
    return ok;
}
