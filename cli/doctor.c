// doctor: lists the problems of this installation, the worst first, with remedies. Exits with 5 if there are any.
// Customers' own trouble is listed too, but does not count.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/databases.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/db/db_row.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int SUBJECT_BYTES = 400;
constexpr int GROUP_SUBJECT_BYTES = 1000;
constexpr int DETAIL_BYTES = 1000;
constexpr int NOTICE_REMEDIES = 3;
constexpr int BRIEF_SUBJECT_BYTES = 150;
constexpr int BRIEF_DETAIL_BYTES = 400;
constexpr int BRIEF_FINDINGS = 5;

static const char *text_at(const PGresult *problems, int row, const char *column) {
    return PQgetvalue(problems, row, PQfnumber(problems, column));
}

static bool is_of_customers(const PGresult *problems, int row) {
    return db_bool(problems, row, PQfnumber(problems, "of_customers"));
}

// Prints nothing if the text is empty.
static void print_text(const char *before, const char *text, const char *after) {
    if (*text) {
        fputs(before, stdout);
        output_text(text);
        fputs(after, stdout);
    }
}

// A subject or a detail may list thousands of names. Returns the last blank within most_bytes, or NULL if it is short.
static const char *find_cut(const char *text, size_t most_bytes) {
    return text && strlen(text) > most_bytes ? memrchr(text, ' ', most_bytes) : nullptr;
}

// Prints the beginning of a subject or a detail.
static void print_list(const char *before, const char *text, const char *after, size_t most_bytes) {
    const char *blank = find_cut(text, most_bytes);
    if (!blank) {
        print_text(before, text, after);
        return;
    }
    struct buffer beginning = {0};
    buffer_format(&beginning, "%.*s ... [the rest is in --json]", (int)(blank - text), text);
    print_text(before, buffer_cstr(&beginning), after);
    buffer_free(&beginning);
}

static int row_at(json_object *rows, size_t index) {
    return json_object_get_int(json_object_array_get_idx(rows, index));
}

// Prints each distinct remedy of a group. Nothing is lost while a notice waits, so it gets only the first few.
static void print_remedies(const PGresult *problems, json_object *rows) {
    bool is_notice = strcmp(text_at(problems, row_at(rows, 0), "severity"), "notice") == 0;
    json_object *seen = json_object_new_object();
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        const char *remedy = text_at(problems, row_at(rows, i), "remedy");
        if (!json_object_object_get_ex(seen, remedy, nullptr) &&
            (!is_notice || json_object_object_length(seen) < NOTICE_REMEDIES)) {
            print_text("\n    ", remedy, strcmp(text_at(problems, row_at(rows, i), "run_in"), "sql") == 0 ? ";" : "");
        }
        json_object_object_add(seen, remedy, nullptr);
    }
    if (is_notice && json_object_object_length(seen) > NOTICE_REMEDIES) {
        printf("\n  ... [%d more in --json]", json_object_object_length(seen) - NOTICE_REMEDIES);
    }
    json_object_put(seen);
}

// Prints equal findings as one entry. `rows` is an array of their row numbers.
static void print_group(const PGresult *problems, json_object *rows) {
    int first = row_at(rows, 0);
    size_t count = json_object_array_length(rows), subject_bytes = count > 1 ? GROUP_SUBJECT_BYTES : SUBJECT_BYTES;
    bool brief = is_of_customers(problems, first);
    struct buffer subjects = {0};
    for (size_t i = 0; i < count; i++) {
        buffer_format(&subjects, "%s%s", i > 0 ? ", " : "", text_at(problems, row_at(rows, i), "subject"));
    }
    print_text("[", text_at(problems, first, "severity"), "] ");
    print_text("", text_at(problems, first, "problem"), ": ");
    print_list("", buffer_cstr(&subjects), "", brief ? BRIEF_SUBJECT_BYTES : subject_bytes);
    print_list(" (", text_at(problems, first, "detail"), ")", brief ? BRIEF_DETAIL_BYTES : DETAIL_BYTES);
    print_text("\n  ", text_at(problems, first, "advice"), "");
    print_remedies(problems, rows);
    putchar('\n');
    buffer_free(&subjects);
}

// Findings are equal if only their subjects and remedies differ. Each group has the place of its first finding.
static void print_problems(const PGresult *problems) {
    static const char *const compared[] = {"severity", "problem", "detail", "advice", "of_customers"};
    json_object *groups = json_object_new_object();
    struct buffer key = {0};
    for (int row = 0; row < PQntuples(problems); row++) {
        buffer_clear(&key);
        for (size_t i = 0; i < sizeof compared / sizeof *compared; i++) {
            const char *text = text_at(problems, row, compared[i]);
            buffer_json_string(&key, text, strlen(text));
        }
        if (!json_object_object_get(groups, key.bytes)) {
            json_object_object_add(groups, key.bytes, json_object_new_array());
        }
        json_object_array_add(json_object_object_get(groups, key.bytes), json_object_new_int(row));
    }
    json_object_iter group;
    json_object_object_foreachC(groups, group) {
        print_group(problems, group.val);
    }
    buffer_free(&key);
    json_object_put(groups);
}

// Shortens the text under `key`, and says under `flag_key` whether that was needed.
static void cut_member(json_object *finding, const char *key, size_t bytes, const char *flag_key) {
    const char *text = json_object_get_string(json_object_object_get(finding, key)), *blank = find_cut(text, bytes);
    if (blank) {
        json_object_object_add(finding, key, json_object_new_string_len(text, (int)(blank - text)));
    }
    json_object_object_add(finding, flag_key, json_object_new_boolean(blank != nullptr));
}

// Returns the row after the last one that has the same problem as `first`. Equal problems are adjacent.
static int problem_end(const PGresult *problems, int first) {
    int column = PQfnumber(problems, "problem"), end = first + 1;
    while (end < PQntuples(problems) &&
           strcmp(PQgetvalue(problems, end, column), PQgetvalue(problems, first, column)) == 0) {
        end++;
    }
    return end;
}

// Returns an owned array with the first findings of each problem. The last of them counts the others in `omitted`.
static json_object *brief_rows(const PGresult *problems) {
    json_object *rows = json_object_new_array();
    for (int first = 0, end; first < PQntuples(problems); first = end) {
        end = problem_end(problems, first);
        int last = first + BRIEF_FINDINGS - 1;
        for (int row = first; row < end && row <= last; row++) {
            json_object *finding = output_json_row(problems, row);
            cut_member(finding, "subject", BRIEF_SUBJECT_BYTES, "subject_is_cut");
            cut_member(finding, "detail", BRIEF_DETAIL_BYTES, "detail_is_cut");
            json_object_object_add(finding, "omitted", json_object_new_int(row == last ? end - last - 1 : 0));
            json_object_array_add(rows, finding);
        }
    }
    return rows;
}

static void print_json(const PGresult *schema, const PGresult *problems, bool brief) {
    json_object *rows = output_json_rows(schema), *more = nullptr;
    if (problems) {
        more = brief ? brief_rows(problems) : output_json_rows(problems);
    }
    for (size_t i = 0; more && i < json_object_array_length(more); i++) {
        json_object *finding = json_object_array_get_idx(more, i);
        json_object_object_del(finding, "is_problem"); // it only decides the exit status
        json_object_array_add(rows, json_object_get(finding));
    }
    json_object_put(more);
    output_json(rows);
}

// This is a hint and not a finding, because a new installation is healthy.
static void hint_if_unused(struct cli *cli) {
    struct error ignored = {0};
    PGresult *row = nullptr;
    if (cli_query(cli, &sql_doctor_unused, 0, nullptr, &row, &ignored) && db_bool(row, 0, 0)) {
        fflush(stdout);
        fputs("rowbell: no table is published and no type is declared, so your application makes no events: "
              "see rowbell table publish and rowbell type declare\n",
              stderr);
    }
    PQclear(row);
}

[[nodiscard]] static bool examine(struct cli *cli, void *arg, struct error *ret_error) {
    PGresult *schema = nullptr, *problems = nullptr;
    char now[24];
    snprintf(now, sizeof now, "%" PRId64, clock_wall_us() / 1000000);
    if (!cli_connect(cli, CONNECT_FOR_DOCTOR, ret_error) ||
        !cli_query(cli, &sql_doctor_schema, 0, nullptr, &schema, ret_error)) {
        return false;
    }
    // If the schema has a problem, the other checks may fail because of it.
    int count = PQntuples(schema);
    bool read = cli_query(cli, &sql_doctor, 1, (const char *const[]){now}, &problems, ret_error);
    if (!read && count == 0) {
        PQclear(schema);
        return false;
    }
    for (int row = 0; row < PQntuples(problems); row++) {
        count += db_bool(problems, row, PQfnumber(problems, "is_problem"));
    }
    if (cli->json) {
        print_json(schema, problems, option_given(cli, "brief"));
    } else {
        print_problems(schema);
        print_problems(problems);
        if (count == 0) {
            puts(PQntuples(problems) > 0 ? "nothing else is wrong" : "nothing is wrong");
        }
        hint_if_unused(cli);
    }
    PQclear(schema);
    PQclear(problems);
    return count == 0 || error_set(ret_error, ERROR_PROBLEMS, "doctor: %d problem%s%s", count, count == 1 ? "" : "s",
                                   read ? "" : "; fix them before the other checks can run");
}

bool run_doctor(struct cli *cli, struct error *ret_error) {
    return databases_run(cli, &(struct database_work){.run = examine, .compares = true}, ret_error);
}
