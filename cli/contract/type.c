// type list, show and declare, and generate openapi, asyncapi, types and python. schema/contract/ decides what they
// show.
#include "cli/contract/python.h"
#include "cli/contract/typescript.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/managed.h"
#include "cli/line/output.h"
#include "cli/line/patterns.h"
#include "cli/line/result_json.h"
#include "cli/sql.h"
#include "cli/subscription/option_values.h"
#include "cli/tracking.h"
#include "common/base/json_read.h"
#include "common/base/text_file.h"
#include <stdlib.h>
#include <string.h>

// Runs a statement for --subscription and --type. `standard` is its third parameter, or NULL if it has two.
[[nodiscard]] static bool query_types(struct cli *cli, const struct db_statement *statement, const char *standard,
                                      PGresult **ret_result, struct error *ret_error) {
    if (!cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error)) {
        return false;
    }
    struct buffer patterns = {0};
    const char *values[] = {option_value(cli, "subscription"), patterns_array(cli, "type", &patterns), standard};
    bool ok = cli_query(cli, statement, standard ? 3 : 2, values, ret_result, ret_error);
    buffer_free(&patterns);
    return ok;
}

bool run_type_list(struct cli *cli, struct error *ret_error) {
    PGresult *types;
    if (!query_types(cli, &sql_type_list, nullptr, &types, ret_error)) {
        return false;
    }
    output_rows(types, cli->json);
    PQclear(types);
    return true;
}

// ---- type show

// Prints a column under its name, with each of its lines indented.
static void print_field(const PGresult *type, int column) {
    const char *name = PQfname(type, column), *text = PQgetisnull(type, 0, column) ? "-" : PQgetvalue(type, 0, column);
    struct buffer line = {0};
    do {
        buffer_clear(&line);
        buffer_append(&line, text, strcspn(text, "\n"));
        printf("%-13s", name);
        output_text(buffer_cstr(&line));
        putchar('\n');
        name = "";
        text += line.length;
    } while (*text++ != '\0');
    buffer_free(&line);
}

bool run_type_show(struct cli *cli, struct error *ret_error) {
    const char *subscription = option_value(cli, "subscription"), *name = cli->arguments[0];
    PGresult *type;
    if (!cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) ||
        !cli_query(cli, &sql_type_show, DB_VALUES(subscription, name), &type, ret_error)) {
        return false;
    }
    bool found = PQntuples(type) > 0;
    if (found && cli->json) {
        output_json(output_json_row(type, 0));
    } else if (found) {
        for (int column = 0; column < PQfnumber(type, "body_schema"); column++) {
            if (column != PQfnumber(type, "source") || !PQgetisnull(type, 0, column)) {
                print_field(type, column);
            }
        }
    }
    PQclear(type);
    return found || error_set(ret_error, ERROR_SQL, "there is no event type %s%s: see rowbell type list", name,
                              subscription ? " for this subscription" : "");
}

// ---- type declare

// Reads a flag that has JSON, or names a file with JSON. ret_text->bytes stays NULL if the flag was not given.
[[nodiscard]] static bool read_json_flag(const struct cli *cli, const char *flag, struct buffer *ret_text,
                                         struct error *ret_error) {
    const char *value = option_value(cli, flag);
    if (!value) {
        return true;
    }
    const char *path = json_names_file(value) ? value : nullptr;
    if (!path) {
        buffer_text(ret_text, value);
    } else if (!text_file_read(path, JSON_TEXT_MAX_BYTES, ret_text, ret_error)) {
        return false;
    }
    struct json_document *document = json_read_typed(ret_text, path, ret_error);
    bool ok = document || error_wrap(ret_error, "--%s", flag);
    json_free(document);
    return ok;
}

struct source_changes {
    json_object *json; // owned; a value for each key that is set, and null for each that is unset
    struct error *error;
};

[[nodiscard]] static bool unset_source_key(void *arg, const char *flag) {
    static const char *const flags[] = {
#define SOURCE_OPTION(key, type, name, ...) name,
#include "common/rules/source_options.def"
        nullptr,
    };
    struct source_changes *changes = arg;
    if (json_object_object_get(changes->json, flag)) {
        return error_set(changes->error, ERROR_USAGE, "give --%s or --unset %s, not both", flag, flag);
    }
    json_object_object_add(changes->json, flag, nullptr);
    return option_check_choice("unset", flag, flags, changes->error);
}

[[nodiscard]] static bool read_source_json(const struct cli *cli, const struct option_rule *rule,
                                           struct source_changes *changes) {
    if (!option_given(cli, rule->flag)) {
        return true;
    }
    struct buffer text = {0};
    json_object *value = read_json_flag(cli, rule->flag, &text, changes->error)
                             ? result_json_parse_exactly(text.bytes, changes->error)
                             : nullptr;
    buffer_free(&text);
    json_object_object_add(changes->json, rule->key, value);
    return value || error_set(changes->error, ERROR_USAGE, "--%s takes a JSON object (%s)", rule->flag, rule->help);
}

[[nodiscard]] static bool read_source_flags(const struct cli *cli, struct source_changes *changes) {
    static const struct option_rule rules[] = {
#define SOURCE_OPTION(name, value, ...) {.key = #name, .type = VALUE_##value, OPTION_FLAG(__VA_ARGS__)},
#include "common/rules/source_options.def"
        {0},
    };
    for (const struct option_rule *rule = rules; rule->key; rule++) {
        if (rule->type == VALUE_JSON ? !read_source_json(cli, rule, changes)
                                     : !option_values_of_flag(cli, rule->flag, rule, changes->json, changes->error)) {
            return false;
        }
    }
    return option_each(cli, "unset", ',', unset_source_key, changes);
}

// Changes the source, if a flag asks for that. It is a statement of its own, so a plain type needs no right to it.
// *ret_begun is owned, and stays NULL if there is no change.
[[nodiscard]] static bool change_source(struct cli *cli, json_object *changes, PGresult **ret_begun,
                                        struct error *ret_error) {
    return json_object_object_length(changes) == 0 ||
           cli_query(cli, &sql_type_source,
                     DB_VALUES(cli->arguments[0], json_object_to_json_string(changes), tracking_allows_deletes(cli)),
                     ret_begun, ret_error);
}

bool run_type_declare(struct cli *cli, struct error *ret_error) {
    if (option_given(cli, "webhook") && option_given(cli, "no-webhook")) {
        return error_set(ret_error, ERROR_USAGE, "give --webhook or --no-webhook, not both");
    }
    const char *name = cli->arguments[0];
    const char *webhook = option_given(cli, "webhook") ? "true" : option_given(cli, "no-webhook") ? "false" : nullptr;
    struct buffer schema = {0}, example = {0}, body = {0};
    struct source_changes changes = {json_object_new_object(), ret_error};
    PGresult *begun = nullptr;
    bool ok = read_json_flag(cli, "schema", &schema, ret_error) && read_json_flag(cli, "body", &body, ret_error) &&
              read_json_flag(cli, "example", &example, ret_error) && read_source_flags(cli, &changes) &&
              cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error);
    char *file = ok ? managed_file(cli, "type", name) : nullptr;
    // A new body is set last. The former one need not fit the new schema or source.
    const char *checks_body = body.bytes ? "false" : "true";
    ok = ok && cli_script(cli, "begin", ret_error) &&
         cli_query(cli, &sql_type_declare, DB_VALUES(name, option_value(cli, "description"), webhook), nullptr,
                   ret_error) &&
         change_source(cli, changes.json, &begun, ret_error) &&
         (!(schema.bytes || example.bytes || begun) ||
          cli_query(cli, &sql_type_schema, DB_VALUES(name, schema.bytes, example.bytes, checks_body), nullptr,
                    ret_error)) &&
         (!body.bytes || cli_query(cli, &sql_type_body, DB_VALUES(name, body.bytes), nullptr, ret_error)) &&
         (!begun || cli_query(cli, &sql_type_source_end, DB_VALUES(PQgetvalue(begun, 0, 0)), nullptr, ret_error)) &&
         cli_script(cli, "commit", ret_error);
    if (ok) {
        output_done(cli->json, FIELDS("declared", name), "declared %s", name);
        managed_warn(file, "type", name);
        ok = tracking_finish(cli, nullptr, name, ret_error);
    } else {
        ok = cli_refusal(ret_error);
    }
    free(file);
    PQclear(begun);
    json_object_put(changes.json);
    buffer_free(&schema);
    buffer_free(&example);
    buffer_free(&body);
    return ok;
}

// ---- generate

// Prints the document of a standard: openapi or asyncapi.
[[nodiscard]] static bool print_document(struct cli *cli, const char *standard, struct error *ret_error) {
    PGresult *result;
    if (!query_types(cli, &sql_type_document, standard, &result, ret_error)) {
        return false;
    }
    json_object *document = result_json_parse_exactly(PQgetvalue(result, 0, 0), ret_error);
    PQclear(result);
    if (!document) {
        return false;
    }
    puts(json_object_to_json_string_ext(document, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED |
                                                      JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(document);
    return true;
}

bool run_generate_openapi(struct cli *cli, struct error *ret_error) {
    return print_document(cli, "openapi", ret_error);
}

bool run_generate_asyncapi(struct cli *cli, struct error *ret_error) {
    return print_document(cli, "asyncapi", ret_error);
}

// Prints the types in one language.
[[nodiscard]] static bool print_types(struct cli *cli, bool (*write)(const PGresult *, struct buffer *, struct error *),
                                      struct error *ret_error) {
    PGresult *types;
    if (!query_types(cli, &sql_type_describe, nullptr, &types, ret_error)) {
        return false;
    }
    struct buffer text = {0};
    bool ok = PQntuples(types) > 0 ? cli->json || write(types, &text, ret_error)
                                   : error_set(ret_error, ERROR_SQL, "no event type matches: see rowbell type list");
    if (ok && cli->json) {
        output_rows(types, true);
    } else if (ok) {
        fputs(buffer_cstr(&text), stdout);
    }
    buffer_free(&text);
    PQclear(types);
    return ok;
}

bool run_generate_types(struct cli *cli, struct error *ret_error) {
    return print_types(cli, typescript_write, ret_error);
}

bool run_generate_python(struct cli *cli, struct error *ret_error) {
    return print_types(cli, python_write, ret_error);
}
