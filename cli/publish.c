// publish and unpublish: start and stop capturing a table, through the SQL functions of the same names.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"
#include "common/base/memory.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <string.h>

struct relation {
    PGresult *row;    // owned
    const char *oid;  // view
    const char *name; // view; "public.posts"
};

static bool relation_find(struct cli *cli, struct relation *relation, struct error *ret_error) {
    const char *values[] = {cli->arguments[0], cli->search_path};
    bool ok = cli_query(cli, &sql_relation_find, 2, values, &relation->row, ret_error);
    // 42601, 42602, 0A000: a malformed name, such as "a..b".
    bool no_name = !ok && (strncmp(ret_error->sqlstate, "4260", 4) == 0 || strcmp(ret_error->sqlstate, "0A000") == 0);
    if (!ok && !no_name) {
        return false;
    }
    if (no_name || PQgetisnull(relation->row, 0, 0)) {
        return error_set(
            ret_error, ERROR_SQL,
            "there is no table %s: check its name, and put its schema before it if it is not on the search_path",
            cli->arguments[0]);
    }
    relation->oid = PQgetvalue(relation->row, 0, 0);
    relation->name = PQgetvalue(relation->row, 0, 1);
    return true;
}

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

static void print_visibility(bool scoped, bool webhook) {
    puts("\nEvents show the table's name, the row's key and the operation to:");
    printf("  stream clients        %s\n", scoped
                                               ? "whose grant covers the row's scope"
                                               : "all of them, if the gateway has --auth none or --unscoped deliver");
    puts(webhook ? "  webhooks and workers  of any role that may subscribe; --no-webhook forbids this"
                 : "  workers               that an operator or the table's owner sets up; never to webhooks");
}

// Whether webhooks are allowed: by a flag, or else by the installation's default.
static bool read_webhook(struct cli *cli, bool *ret_webhook, struct error *ret_error) {
    bool allowed = option_given(cli, "webhook"), forbidden = option_given(cli, "no-webhook");
    if (allowed && forbidden) {
        return error_set(ret_error, ERROR_USAGE, "give --webhook or --no-webhook, not both");
    }
    PGresult *fallback = NULL;
    if (!cli_query(cli, &sql_webhook_default, 0, NULL, &fallback, ret_error)) {
        return false;
    }
    *ret_webhook = allowed || (!forbidden && db_bool(fallback, 0, 0));
    PQclear(fallback);
    return true;
}

bool run_publish(struct cli *cli, struct error *ret_error) {
    struct relation relation = {0};
    struct buffer scope = {0}, watch = {0}, key = {0};
    PGresult *published = NULL;
    bool webhook = false;
    bool ok = cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) && relation_find(cli, &relation, ret_error) &&
              read_webhook(cli, &webhook, ret_error);
    if (!ok) {
        goto done;
    }
    const char *values[] = {
        relation.oid,
        parameter_array(cli, "scope", ',', &scope),
        option_value(cli, "soft-delete"),
        parameter_array(cli, "watch", ',', &watch),
        parameter_array(cli, "key", ',', &key),
        option_value(cli, "name"),
        webhook ? "true" : "false",
        option_value(cli, "capture"),
        option_value(cli, "lastval"),
    };
    ok = cli_query(cli, &sql_publish, 9, values, NULL, ret_error);
    if (!ok) {
        goto done;
    }
    // A table's owner may lack the right to read our tables. The output is shorter then.
    struct error unreadable = {0};
    const char *shown[] = {relation.oid, relation.name};
    if (!cli_query(cli, &sql_published_show, 2, shown, &published, &unreadable)) {
        published = NULL;
    }
    print_published(published, &relation, cli->json);
    if (!cli->json) {
        print_visibility(option_given(cli, "scope"), webhook);
    }
done:
    PQclear(published);
    PQclear(relation.row);
    buffer_free(&scope);
    buffer_free(&watch);
    buffer_free(&key);
    return ok;
}

bool run_unpublish(struct cli *cli, struct error *ret_error) {
    struct relation relation = {0};
    PGresult *result = NULL;
    bool ok = cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error) && relation_find(cli, &relation, ret_error) &&
              cli_query(cli, &sql_unpublish, 1, &relation.oid, &result, ret_error);
    if (ok && cli->json) {
        output_json(output_json_row(result, 0));
    } else if (ok) {
        printf(db_bool(result, 0, 0) ? "%s is not captured any more\n" : "%s was not published\n", relation.name);
    }
    PQclear(result);
    PQclear(relation.row);
    return ok;
}
