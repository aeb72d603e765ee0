// publish, published and unpublish: start, change and stop the capture of a table, through their SQL functions.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/managed.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/line/progress.h"
#include "cli/line/relation.h"
#include "cli/sql.h"
#include "cli/tracking.h"
#include "common/base/config_parse.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void print_published(const PGresult *published, const struct relation *relation, bool json) {
    bool readable = published && PQntuples(published) == 1;
    if (json && readable) {
        output_json(output_json_row(published, 0));
    } else if (json) {
        json_object *row = json_object_new_object();
        json_object_object_add(row, "relation", json_object_new_string(relation->name));
        output_json(row);
    } else {
        printf("every change of %s is captured from now on\n", relation->name);
        if (readable) {
            output_record(published, 0);
        }
    }
}

// The table may have kept limits that the flags do not name, so the database is asked.
[[nodiscard]] static bool print_visibility(struct cli *cli, const struct relation *relation, struct error *ret_error) {
    PGresult *access;
    if (!cli_query(cli, &sql_published_access, 1, &relation->oid, &access, ret_error)) {
        return false;
    }
    if (PQntuples(access) == 1) {
        puts("\nEvents show the table's name, the row's key and the operation to:");
        printf("  stream clients              %s\n",
               db_bool(access, 0, 0) ? "whose grant covers the row's scope"
                                     : "all of them, if the gateway has --auth none or --unscoped deliver");
        puts(
            db_bool(access, 0, 1)
                ? "  webhooks, brokers, workers  of any role that may subscribe; --no-webhook forbids this"
                : "  workers                     that an operator or the table's owner sets up; never to webhooks or brokers");
        if (!PQgetisnull(access, 0, 2)) {
            fputs("They also have the values of ", stdout);
            output_text(PQgetvalue(access, 0, 2));
            puts(", for subscriptions that ask and whose owner may read them.\n"
                 "Stream clients never get values, and operators only if they may read the columns.");
        }
    }
    PQclear(access);
    return true;
}

// Other lists skip an empty item. Here it may be an unset shell variable, and the next column would become the tenant.
static bool has_no_gap(void *arg, const char *list) {
    for (const char *item = list; strchr(list, ','); item += strcspn(item, ",") + 1) {
        size_t length = strcspn(item, ","), whole = length;
        typed_trim(item, &length);
        if (length == 0) {
            return error_set(arg, ERROR_USAGE, "--scope %s: the name of a column is missing", list);
        }
        if (item[whole] == '\0') {
            break;
        }
    }
    return true;
}

enum option_type { OPTION_TEXT, OPTION_LIST, OPTION_BOOLEAN };

static const struct publish_flag {
    const char *key, *flag;
    enum option_type type;
} publish_flags[] = {
#define PUBLISH_OPTION(key, type, flag, ...) {#key, flag, OPTION_##type},
#define PUBLISH_STORED(...)
#include "common/rules/publish_options.def"
    {0}};

static bool add_item(void *arg, const char *item) {
    json_object_array_add(arg, json_object_new_string(item));
    return true;
}

static json_object *read_list(const struct cli *cli, const char *flag) {
    json_object *list = json_object_new_array();
    option_each(cli, flag, ',', add_item, list);
    return list;
}

[[nodiscard]] static bool read_flag(const struct cli *cli, const struct publish_flag *row, json_object *options,
                                    struct error *ret_error) {
    const char *value = option_value(cli, row->flag);
    bool is_true = true;
    if (row->type == OPTION_BOOLEAN && value && !config_parse_boolean(value, &is_true, ret_error)) {
        return error_wrap(ret_error, "--%s", row->flag);
    }
    json_object_object_add(options, row->key,
                           row->type == OPTION_BOOLEAN ? json_object_new_boolean(is_true)
                           : row->type == OPTION_LIST  ? read_list(cli, row->flag)
                                                       : json_object_new_string(value));
    return true;
}

// The database names an unknown key, and lists the known ones.
static bool unset_flag(void *arg, const char *flag) {
    const char *key = strncmp(flag, "no-", 3) == 0 ? flag + 3 : flag;
    for (const struct publish_flag *row = publish_flags; row->key; row++) {
        key = strcmp(flag, row->flag) == 0 ? row->key : key;
    }
    json_object_object_add(arg, key, nullptr);
    return true;
}

[[nodiscard]] static bool read_negation(const struct cli *cli, const char *flag, json_object *options,
                                        struct error *ret_error) {
    const char *key = flag + strlen("no-");
    if (!option_given(cli, flag)) {
        return true;
    }
    json_object_object_add(options, key, json_object_new_boolean(false));
    return !option_given(cli, key) || error_set(ret_error, ERROR_USAGE, "give --%s or --%s, not both", key, flag);
}

// Adds the given flags to `options`, under the keys of publish_options.def.
[[nodiscard]] static bool read_options(const struct cli *cli, json_object *options, struct error *ret_error) {
    bool changes = option_find(cli, "unset") != nullptr;
    if (!option_each(cli, "scope", 0, has_no_gap, ret_error)) {
        return false;
    }
    if (changes) {
        option_each(cli, "unset", ',', unset_flag, options);
    }
    for (const struct publish_flag *row = publish_flags; row->key; row++) {
        if (option_given(cli, row->flag) && !read_flag(cli, row, options, ret_error)) {
            return false;
        }
    }
    if (!read_negation(cli, "no-webhook", options, ret_error) || !read_negation(cli, "no-net", options, ret_error)) {
        return false;
    }
    if (option_given(cli, "scope")) {
        json_object *columns = read_list(cli, "scope");
        json_object_object_add(options, "scope", json_object_get(json_object_array_get_idx(columns, 0)));
        json_object_array_del_idx(columns, 0, 1);
        // Publishing again keeps a subscope that is left out.
        if (changes || json_object_array_length(columns) > 0) {
            json_object_object_add(options, "subscope", json_object_get(columns));
        }
        json_object_put(columns);
    }
    return true;
}

// Runs `statement` with the table and its options.
[[nodiscard]] static bool publish(struct cli *cli, const struct db_statement *statement, struct error *ret_error) {
    struct relation relation = {0};
    json_object *options = json_object_new_object();
    PGresult *published = nullptr;
    bool ok = read_options(cli, options, ret_error) && cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) &&
              relation_find(cli, cli->arguments[0], &relation, ret_error) &&
              cli_query(cli, statement,
                        DB_VALUES(relation.oid, json_object_to_json_string(options), tracking_allows_deletes(cli)),
                        nullptr, ret_error);
    if (!ok) {
        goto done;
    }
    if (json_object_object_length(options) > 0) { // without options, it only publishes the table again
        managed_note_change(cli, "table", relation.oid, relation.name);
    }
    // A table's owner may lack the right to read our tables. The output is shorter then.
    struct error unreadable = {0};
    const char *shown[] = {relation.oid, relation.name};
    if (!cli_query(cli, &sql_published_show, 2, shown, &published, &unreadable)) {
        published = nullptr;
    }
    print_published(published, &relation, cli->json);
    ok = cli->json || print_visibility(cli, &relation, ret_error);
done:
    PQclear(published);
    PQclear(relation.row);
    json_object_put(options);
    return ok || cli_refusal(ret_error);
}

// ---- many tables

static bool add_schema(void *arg, const char *schema) {
    struct buffer pattern = {0};
    buffer_format(&pattern, "%s.*", schema);
    db_array_text(arg, pattern.bytes);
    buffer_free(&pattern);
    return true;
}

// Rows: oid and name.
[[nodiscard]] static bool choose_tables(struct cli *cli, const char *options, PGresult **ret_tables,
                                        struct error *ret_error) {
    struct buffer patterns = {0}, exclusions = {0};
    db_array_begin(&patterns);
    for (int i = 0; i < cli->argument_count; i++) {
        db_array_text(&patterns, cli->arguments[i]);
    }
    option_each(cli, "schema", ',', add_schema, &patterns);
    const char *values[] = {db_array_end(&patterns), parameter_array(cli, "exclude", ',', &exclusions),
                            cli->search_path, options};
    bool ok = cli_query(cli, &sql_publish_choose, 4, values, ret_tables, ret_error);
    buffer_free(&patterns);
    buffer_free(&exclusions);
    return ok;
}

static const char *const outcomes[] = {"published", "changed", "unchanged", "failed"};
enum : int { OUTCOME_CHANGED = 1, OUTCOME_FAILED = 3, OUTCOMES };

static void tell_outcome(json_object *list, const char *name, int outcome, const struct error *failure) {
    if (list) {
        json_object *row = json_object_new_object();
        json_object_object_add(row, "relation", json_object_new_string(name));
        json_object_object_add(row, "result", json_object_new_string(outcomes[outcome]));
        json_object_object_add(row, "error",
                               outcome == OUTCOME_FAILED ? json_object_new_string(failure->text) : nullptr);
        json_object_array_add(list, row);
        return;
    }
    printf("%-11s", outcomes[outcome]);
    output_text(name);
    putchar('\n');
    fflush(stdout);
    if (outcome == OUTCOME_FAILED) {
        fprintf(stderr, "rowbell: %s: %s\n", name, failure->text);
    }
}

// Each table has a transaction of its own, so that its writers wait only for it.
[[nodiscard]] static bool publish_each(struct cli *cli, const PGresult *tables, const char *options,
                                       struct error *ret_error) {
    int counts[OUTCOMES] = {0}, total = PQntuples(tables), done = 0;
    json_object *list = cli->json ? json_object_new_array() : nullptr;
    struct error failure = {0};
    bool are_refused = true; // all that have failed
    for (; done < total && PQstatus(cli->conn) == CONNECTION_OK; done++) {
        PGresult *result = nullptr;
        progress_show("table %d of %d", done + 1, total);
        bool ok = cli_query(cli, &sql_publish_or_set,
                            DB_VALUES(PQgetvalue(tables, done, 0), options, tracking_allows_deletes(cli)), &result,
                            &failure) ||
                  cli_refusal(&failure);
        are_refused = are_refused && (ok || failure.code == ERROR_USAGE);
        progress_clear();
        int outcome = ok ? 0 : OUTCOME_FAILED;
        while (outcome < OUTCOME_FAILED && strcmp(outcomes[outcome], PQgetvalue(result, 0, 0)) != 0) {
            outcome++;
        }
        PQclear(result);
        counts[outcome]++;
        tell_outcome(list, PQgetvalue(tables, done, 1), outcome, &failure);
        if (outcome == OUTCOME_CHANGED) {
            managed_note_change(cli, "table", PQgetvalue(tables, done, 0), PQgetvalue(tables, done, 1));
        }
    }
    if (list) {
        output_json(list);
    } else {
        printf("%d table%s", total, total == 1 ? "" : "s");
        for (int i = 0; i < OUTCOMES; i++) {
            printf("%s %d %s", i == 0 ? ":" : ",", counts[i], outcomes[i]);
        }
        putchar('\n');
    }
    if (PQstatus(cli->conn) != CONNECTION_OK) {
        return error_set(ret_error, ERROR_CONNECT, "the connection was lost at table %d of %d: run the command again",
                         done, total);
    }
    return counts[OUTCOME_FAILED] == 0 || error_set(ret_error, are_refused ? ERROR_USAGE : ERROR_SQL,
                                                    "%d of %d tables failed", counts[OUTCOME_FAILED], total);
}

[[nodiscard]] static bool publish_many(struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "name") && !option_given(cli, "schema-scope")) {
        return error_set(ret_error, ERROR_USAGE, "--name is for one table, or for tables with --schema-scope");
    }
    json_object *options = json_object_new_object();
    PGresult *tables = nullptr;
    bool ok = read_options(cli, options, ret_error) && cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) &&
              choose_tables(cli, json_object_to_json_string(options), &tables, ret_error) &&
              publish_each(cli, tables, json_object_to_json_string(options), ret_error);
    PQclear(tables);
    json_object_put(options);
    return ok;
}

// True if it has a * outside of double quotes.
static bool is_pattern(const char *text) {
    bool quoted = false;
    for (; *text && (quoted || *text != '*'); text++) {
        quoted = quoted != (*text == '"');
    }
    return *text == '*';
}

bool run_publish(struct cli *cli, struct error *ret_error) {
    if (cli->argument_count == 0 && !option_given(cli, "schema")) {
        return error_set(ret_error, ERROR_USAGE, "publish needs TABLE or --schema: see rowbell publish --help");
    }
    bool many = cli->argument_count > 1 || option_given(cli, "schema") || option_given(cli, "exclude") ||
                is_pattern(cli->arguments[0]);
    return many ? publish_many(cli, ret_error) : publish(cli, &sql_publish_or_set, ret_error);
}

bool run_published_list(struct cli *cli, struct error *ret_error) {
    PGresult *rows = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(cli, &sql_published_list, 0, nullptr, &rows, ret_error);
    if (ok) {
        output_rows(rows, cli->json);
    }
    PQclear(rows);
    return ok;
}

bool run_published_set(struct cli *cli, struct error *ret_error) {
    return publish(cli, &sql_published_set, ret_error);
}

bool run_unpublish(struct cli *cli, struct error *ret_error) {
    struct relation relation = {0};
    PGresult *result = nullptr;
    bool ok =
        cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) && relation_find(cli, cli->arguments[0], &relation, ret_error);
    char *file = ok ? managed_file(cli, "table", relation.oid) : nullptr;
    ok = ok && cli_query(cli, &sql_unpublish, 1, &relation.oid, &result, ret_error);
    if (ok) {
        managed_warn(file, "table", relation.name);
    }
    free(file);
    if (ok && cli->json) {
        output_json(output_json_row(result, 0));
    } else if (ok) {
        printf(db_bool(result, 0, 0) ? "%s is not captured any more\n" : "%s was not published\n", relation.name);
    }
    PQclear(result);
    PQclear(relation.row);
    return ok;
}
