// show: `event show` and `job show`, which explain what happened to one event.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"
#include "cli/subscription/option_values.h"
#include "common/base/plain_text.h"
#include "common/db/db_row.h"
#include "common/webhook/webhook_body.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

constexpr int OBJECTS_LEAST = 20; // object events that are shown for each builder, whatever the limit

struct history {
    PGresult *event, *timeline, *objects, *fanout, *skipped, *skipped_count, *attempts;
};

static const char *field(const PGresult *result, const char *name) {
    return PQgetvalue(result, 0, PQfnumber(result, name));
}

// Begins one snapshot, so that the parts agree while the event is being delivered.
[[nodiscard]] static bool event_read(struct history *history, struct cli *cli, const char *id,
                                     struct error *ret_error) {
    if (!parameter_event(id, ret_error) || !cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_script(cli, "begin isolation level repeatable read, read only", ret_error) ||
        !cli_query(cli, &sql_event_show, 1, &id, &history->event, ret_error)) {
        return false;
    }
    return PQntuples(history->event) > 0 ||
           error_set(ret_error, ERROR_SQL,
                     "there is no event %s: it was never committed, or pruned after its retention", id);
}

// subscription may be NULL. limit applies to the subscriptions that did not get the event; if brief, to all lists.
[[nodiscard]] static bool history_read(struct history *history, struct cli *cli, const char *id,
                                       const char *subscription, int64_t limit, bool brief, struct error *ret_error) {
    if (!event_read(history, cli, id, ret_error)) {
        return false;
    }
    const char *values[] = {field(history->event, "seq"), subscription, DB_INT(limit)};
    const char *whole_or_brief[] = {values[0], subscription, brief ? values[2] : nullptr};
    if (!cli_query(cli, &sql_event_skipped_count, 2, values, &history->skipped_count, ret_error)) {
        return false;
    }
    if (!db_bool(history->skipped_count, 0, 1)) {
        return error_set(ret_error, ERROR_SQL, "there is no subscription named '%s': see rowbell subscription list",
                         subscription);
    }
    return cli_query(cli, &sql_event_timeline, 2, values, &history->timeline, ret_error) &&
           cli_query(cli, &sql_event_objects, DB_VALUES(values[0], DB_INT(MAX(limit, OBJECTS_LEAST))),
                     &history->objects, ret_error) &&
           cli_query(cli, &sql_event_fanout, 3, whole_or_brief, &history->fanout, ret_error) &&
           cli_query(cli, &sql_event_skipped, 3, values, &history->skipped, ret_error) &&
           cli_query(cli, &sql_event_attempts, 3, whole_or_brief, &history->attempts, ret_error) &&
           cli_script(cli, "commit", ret_error);
}

static void history_close(struct history *history) {
    PQclear(history->event);
    PQclear(history->timeline);
    PQclear(history->objects);
    PQclear(history->fanout);
    PQclear(history->skipped);
    PQclear(history->skipped_count);
    PQclear(history->attempts);
}

static void print_first(const PGresult *subscriptions, int64_t total) {
    output_table_noted(subscriptions);
    if (total > PQntuples(subscriptions)) {
        printf("and %lld more: use --subscription or --limit\n", (long long)(total - PQntuples(subscriptions)));
    }
}

static void add_timeline(const struct history *history, json_object *json) {
    json_object_object_add(json, "timeline", output_json_rows(history->timeline));
    json_object_object_add(json, "objects", output_json_rows(history->objects));
}

static void print_timeline(const struct history *history) {
    puts("\ntimeline");
    output_table_noted(history->timeline);
    if (PQntuples(history->objects) > 0) {
        puts("\nobject events");
        output_table_noted(history->objects);
    }
}

static void print_event(const struct history *history, bool as_json) {
    int64_t skipped = db_int64(history->skipped_count, 0, 0), fanned_out = db_int64(history->skipped_count, 0, 2);
    if (as_json) {
        json_object *json = output_json_row(history->event, 0);
        add_timeline(history, json);
        json_object_object_add(json, "fanout", output_json_rows(history->fanout));
        json_object_object_add(json, "fanout_total", json_object_new_int64(fanned_out));
        json_object_object_add(json, "skipped", output_json_rows(history->skipped));
        json_object_object_add(json, "skipped_total", json_object_new_int64(skipped));
        json_object_object_add(json, "attempts", output_json_rows(history->attempts));
        output_json(json);
        return;
    }
    output_record(history->event, 0);
    print_timeline(history);
    puts("\nfanned out to");
    print_first(history->fanout, fanned_out);
    if (skipped > 0) {
        puts("\nnot sent to (an inferred reason comes from the present settings, which may have changed)");
        print_first(history->skipped, skipped);
    }
    puts("\nattempts");
    output_table_noted(history->attempts);
}

// Bodies are not stored. An event never changes, so this is what each attempt has sent to a webhook without
// values, context or another format.
static void write_body(const PGresult *parts, struct buffer *body) {
    enum : int { ID, TYPE, AT, SUBJECT, OP, KEY, DATA };
    const char *type = db_text(parts, 0, TYPE), *op = db_text(parts, 0, OP), *data = db_text(parts, 0, DATA);
    struct buffer address = {0};
    if (op) {
        webhook_address_write(&address, type, op, PQgetvalue(parts, 0, KEY));
        data = address.bytes;
    }
    webhook_body_write(body, &(struct settings){0},
                       &(struct webhook_event){.id = db_text(parts, 0, ID),
                                               .type = type,
                                               .timestamp = db_text(parts, 0, AT),
                                               .subject = db_text(parts, 0, SUBJECT),
                                               .data = data ? data : "{}"});
    buffer_free(&address);
}

// A pipe gets the exact bytes.
static void print_body(const char *body) {
    if (isatty(STDOUT_FILENO)) {
        output_text(body);
        putchar('\n');
    } else {
        fputs(body, stdout);
    }
}

// Prints the row of job_body.sql. As text, a hidden body is an error.
[[nodiscard]] static bool print_job_body(const PGresult *shown, bool as_json, struct error *ret_error) {
    if (as_json) {
        output_json(output_json_row(shown, 0));
        return true;
    }
    if (*field(shown, "hidden")) {
        return error_set(ret_error, ERROR_SQL, "%s", field(shown, "hidden"));
    }
    if (*field(shown, "caveat")) {
        char caveat[1000];
        snprintf(caveat, sizeof caveat, "%s", field(shown, "caveat"));
        plain_text_make(caveat, strlen(caveat)); // it names columns
        fprintf(stderr, "rowbell: %s\n", caveat);
    }
    print_body(field(shown, "body"));
    return true;
}

// Shows what one subscription has sent. attempt 0 means the latest.
[[nodiscard]] static bool show_job_body(struct cli *cli, const char *subscription, const char *id, int64_t attempt,
                                        struct error *ret_error) {
    struct history history = {0};
    PGresult *shown = nullptr;
    bool ok = event_read(&history, cli, id, ret_error) &&
              cli_query(cli, &sql_job_body, DB_VALUES(subscription, field(history.event, "seq"), DB_INT(attempt)),
                        &shown, ret_error) &&
              cli_script(cli, "commit", ret_error) && print_job_body(shown, cli->json, ret_error);
    PQclear(shown);
    history_close(&history);
    return ok;
}

static void print_body_alone(const struct cli *cli, const char *body) {
    if (cli->json) {
        output_done(true, FIELDS("body", body), "%s", "");
    } else {
        print_body(body);
    }
}

// Queries the body for the row that --type and --key name.
[[nodiscard]] static bool preview_object(struct cli *cli, const char *template, PGresult **ret_shown,
                                         struct error *ret_error) {
    const char *type = option_value(cli, "type"), *key = option_value(cli, "key");
    PGresult *row = nullptr;
    bool ok = cli_query(cli, &sql_preview_object, DB_VALUES(type, key, option_value(cli, "op")), &row, ret_error) &&
              (PQntuples(row) > 0 ||
               error_set(ret_error, ERROR_SQL, "the table of %s has no row with the key %s", type, key)) &&
              cli_query(cli, &sql_preview_object_body,
                        DB_VALUES(cli->arguments[0], type, template,
                                  PQgetisnull(row, 0, 0) ? nullptr : field(row, "scope"), field(row, "data")),
                        ret_shown, ret_error);
    PQclear(row);
    return ok;
}

bool run_subscription_preview(struct cli *cli, struct error *ret_error) {
    const char *name = cli->arguments[0], *id = option_value(cli, "event");
    const char *type = option_value(cli, "type"), *key = option_value(cli, "key");
    if (key && (id || !type)) {
        return error_set(ret_error, ERROR_USAGE, "--key needs --type with an object type, and no --event");
    }
    if (!key && option_given(cli, "op")) {
        return error_set(ret_error, ERROR_USAGE, "--op needs --type with an object type, and --key");
    }
    struct history history = {0};
    json_object *file = json_object_new_object();
    PGresult *shown = nullptr;
    bool ok = option_values_of_body_file(cli, file, ret_error) &&
              (id ? event_read(&history, cli, id, ret_error) : cli_connect(cli, CONNECT_FOR_WORK, ret_error));
    const char *body = option_given(cli, "body") ? option_value(cli, "body")
                                                 : json_object_get_string(json_object_object_get(file, "body"));
    if (key) {
        ok = ok && preview_object(cli, body, &shown, ret_error);
    } else {
        ok = ok &&
             cli_query(cli, &sql_preview_body, DB_VALUES(name, type, id ? field(history.event, "seq") : nullptr, body),
                       &shown, ret_error) &&
             (!id || cli_script(cli, "commit", ret_error));
    }
    if (ok) {
        print_body_alone(cli, field(shown, "body"));
    }
    PQclear(shown);
    json_object_put(file);
    history_close(&history);
    return ok;
}

[[nodiscard]] static bool show_default_body(struct cli *cli, struct error *ret_error) {
    struct history history = {0};
    struct buffer body = {0};
    PGresult *parts = nullptr;
    bool ok = event_read(&history, cli, cli->arguments[0], ret_error) &&
              cli_query(cli, &sql_event_body, DB_VALUES(field(history.event, "seq")), &parts, ret_error) &&
              cli_script(cli, "commit", ret_error);
    if (ok) {
        write_body(parts, &body);
        print_body_alone(cli, body.bytes);
    }
    buffer_free(&body);
    PQclear(parts);
    history_close(&history);
    return ok;
}

bool run_event_show(struct cli *cli, struct error *ret_error) {
    const char *subscription = option_value(cli, "subscription"), *id = cli->arguments[0];
    if (option_given(cli, "body")) {
        return subscription ? show_job_body(cli, subscription, id, 0, ret_error) : show_default_body(cli, ret_error);
    }
    struct history history = {0};
    int64_t limit = 50;
    bool ok = option_integer(cli, "limit", 1, 100000, &limit, ret_error) &&
              history_read(&history, cli, id, subscription, limit, option_given(cli, "brief"), ret_error);
    if (ok) {
        print_event(&history, cli->json);
    }
    history_close(&history);
    return ok;
}

static void print_job(const struct history *history, bool as_json) {
    if (as_json) {
        json_object *json = output_json_row(history->fanout, 0), *event = output_json_row(history->event, 0);
        for (const char *const *key = FIELDS("seq", "id", "type", "subject", "occurred_at", "trace", "made_from"); *key;
             key++) {
            json_object_object_add(json, *key, json_object_get(json_object_object_get(event, *key)));
        }
        json_object_put(event);
        add_timeline(history, json);
        json_object_object_add(json, "history", output_json_rows(history->attempts));
        output_json(json);
        return;
    }
    output_record(history->fanout, 0);
    puts("\nevent");
    output_record(history->event, 0);
    print_timeline(history);
    // Records, because a table would cut the error and the response at the terminal's edge.
    for (int row = 0; row < PQntuples(history->attempts); row++) {
        putchar('\n');
        output_record(history->attempts, row);
    }
    puts("\nrow values and objects are not shown here: --body prints what is sent");
}

bool run_job_show(struct cli *cli, struct error *ret_error) {
    const char *subscription = cli->arguments[0], *id = cli->arguments[1];
    if (option_given(cli, "body")) {
        int64_t attempt = 0;
        return option_integer(cli, "attempt", 1, INT16_MAX, &attempt, ret_error) &&
               show_job_body(cli, subscription, id, attempt, ret_error);
    }
    if (option_given(cli, "attempt")) {
        return error_set(ret_error, ERROR_USAGE, "--attempt needs --body");
    }
    struct history history = {0};
    bool ok = history_read(&history, cli, id, subscription, 1, false, ret_error);
    if (ok && PQntuples(history.fanout) == 0) {
        ok = error_set(ret_error, ERROR_SQL, "event %s has no job for %s: see rowbell event show %s --subscription %s",
                       id, subscription, id, subscription);
    } else if (ok) {
        print_job(&history, cli->json);
    }
    history_close(&history);
    return ok;
}
