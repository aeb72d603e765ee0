// generate client: writes TypeScript for an application. `queryKeys` builds query keys. `keysByTable` maps a change to
// the keys that it affects, for client/rowbell.js. See docs/browsers/stream.md.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/result_json.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include <ctype.h>
#include <stdio.h>
#include <string.h>

static const char head[] =
    "// Written by `rowbell generate client` from the published tables: run it again after `rowbell publish` or\n"
    "// `rowbell apply`.\n";

static const char queries_comment[] = "// What to read with: every query of a table begins with `all`, those of many "
                                      "rows with `list`, and that of one row is\n"
                                      "// `row`.\n";

static const char keys_comment[] =
    "// For connect(): the queries that a change touches. An empty key is the whole collection. The change of\n"
    "// a joined table arrives as a change of its root, so a root also touches the tables that its types join.\n";

struct table {
    const char *name;
    json_object *key;   // the names of the key's columns
    json_object *joins; // the names of the tables that its types join
};

static bool is_identifier(const char *text) {
    if (text[0] == 0 || isdigit((unsigned char)text[0])) {
        return false;
    }
    for (; *text != 0; text++) {
        if ((unsigned char)*text >= 128 || (!isalnum((unsigned char)*text) && *text != '_' && *text != '$')) {
            return false;
        }
    }
    return true;
}

static void append_string(struct buffer *out, const char *text) {
    buffer_json_string(out, text, strlen(text));
}

// Writes the table's name as a property. A name that is not an identifier is written as a computed property. So is
// __proto__, which would otherwise set the prototype.
static void append_property(struct buffer *out, const char *table) {
    bool plain = is_identifier(table) && strcmp(table, "__proto__") != 0;
    buffer_text(out, plain ? "  " : "  [");
    if (plain) {
        buffer_text(out, table);
    } else {
        append_string(out, table);
    }
    buffer_text(out, plain ? ": " : "]: ");
}

static void append_array(struct buffer *out, json_object *key, bool names) {
    for (size_t i = 0; i < json_object_array_length(key); i++) {
        buffer_text(out, i > 0 ? ", " : "");
        if (names) {
            append_string(out, json_object_get_string(json_object_array_get_idx(key, i)));
        } else {
            buffer_text(out, "Part");
        }
    }
}

static void append_queries(struct buffer *out, const struct table *published) {
    const char *table = published->name;
    json_object *key = published->key;
    append_property(out, table);
    buffer_text(out, "{\n    all: [");
    append_string(out, table);
    buffer_text(out, "],\n    lists: () => [");
    append_string(out, table);
    buffer_text(out, ", \"list\"] as const,\n    list: (...filter: unknown[]) => [");
    append_string(out, table);
    buffer_text(out, ", \"list\", ...filter] as const,\n");
    if (json_object_array_length(key) > 0) {
        buffer_text(out, "    // of the key ");
        append_array(out, key, true);
        buffer_text(out, "\n    row: (...key: [");
        append_array(out, key, false);
        buffer_text(out, "]) => [");
        append_string(out, table);
        buffer_text(out, ", \"row\", rowKey(...key)] as const,\n");
    }
    buffer_text(out, "  },\n");
}

// Ends a list of query keys with the prefix of each joined table. A change does not say which of their rows it is for.
static void append_joins(struct buffer *out, const struct table *table) {
    for (size_t i = 0; i < json_object_array_length(table->joins); i++) {
        buffer_text(out, ", [");
        append_string(out, json_object_get_string(json_object_array_get_idx(table->joins, i)));
        buffer_text(out, "]");
    }
    buffer_text(out, "]");
}

static void append_keys(struct buffer *out, const struct table *table) {
    bool has_rows = json_object_array_length(table->key) > 0;
    append_property(out, table->name);
    buffer_text(out, has_rows ? "(key: string) => (key === \"\" ? [[" : "[[");
    append_string(out, table->name);
    buffer_text(out, "]");
    append_joins(out, table);
    if (has_rows) {
        buffer_text(out, " : [[");
        append_string(out, table->name);
        buffer_text(out, ", \"list\"], [");
        append_string(out, table->name);
        buffer_text(out, ", \"row\", key]");
        append_joins(out, table);
        buffer_text(out, ")");
    }
    buffer_text(out, ",\n");
}

// Adds an object with `key` and `joins` to `tables` for each table, under the table's name.
[[nodiscard]] static bool read_tables(const PGresult *rows, json_object *tables, struct error *ret_error) {
    for (int row = 0; row < PQntuples(rows); row++) {
        json_object *members = json_object_new_object();
        json_object_object_add(tables, PQgetvalue(rows, row, 0), members);
        for (int column = 1; column < PQnfields(rows); column++) {
            json_object *names = result_json_parse(PQgetvalue(rows, row, column), json_type_array, ret_error);
            if (!names) {
                return false;
            }
            json_object_object_add(members, PQfname(rows, column), names);
        }
    }
    return true;
}

static void append_each(struct buffer *out, json_object *tables,
                        void (*append)(struct buffer *out, const struct table *table)) {
    json_object_object_foreach(tables, name, members) {
        struct table table = {name, json_object_object_get(members, "key"), json_object_object_get(members, "joins")};
        append(out, &table);
    }
}

static void append_name(struct buffer *out, const struct table *table) {
    buffer_text(out, "  ");
    append_string(out, table->name);
    buffer_text(out, ",\n");
}

static void write_typescript(json_object *tables, const char *module) {
    struct buffer out = {0};
    buffer_format(&out, "%simport { rowKey, type KeysByTable } from ", head);
    append_string(&out, module);
    buffer_text(&out, ";\n\ntype Part = Parameters<typeof rowKey>[number];\n\n"
                      "// The published tables by their names on the wire.\nexport const tables = [\n");
    append_each(&out, tables, append_name);
    buffer_format(&out, "] as const;\n\n%sexport const queryKeys = {\n", queries_comment);
    append_each(&out, tables, append_queries);
    buffer_format(&out, "} as const;\n\n%sexport const keysByTable = {\n", keys_comment);
    append_each(&out, tables, append_keys);
    buffer_text(&out, "} satisfies KeysByTable;\n");
    fwrite(out.bytes, 1, out.length, stdout);
    buffer_free(&out);
}

bool run_generate_client(struct cli *cli, struct error *ret_error) {
    PGresult *tables = nullptr;
    const char *module = option_value(cli, "module");
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_generate_client, 0, nullptr, &tables, ret_error)) {
        return false;
    }
    json_object *by_name = json_object_new_object();
    bool ok = cli->json || read_tables(tables, by_name, ret_error);
    if (cli->json) {
        output_rows(tables, true);
    } else if (ok) {
        write_typescript(by_name, module ? module : "rowbell");
    }
    json_object_put(by_name);
    PQclear(tables);
    return ok;
}
