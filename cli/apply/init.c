// init: writes a first rowbell.yaml from the catalog. The statement decides what to propose; this file only writes it.
// What is unsure becomes a comment, and no column is named but keys and links.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/expansion.h"
#include "cli/line/output.h"
#include "cli/line/relation.h"
#include "cli/line/result_json.h"
#include "cli/sql.h"
#include "common/db/db_array.h"
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

constexpr int COLUMN_PROPOSAL = 3;
constexpr int CHILDREN_MOST = 20; // the joins of a type

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

struct draft {
    struct buffer tables, types;
    json_object *written; // owned; the entries in `tables`, as keys
    int questions;
};

static const char *text_at(json_object *table, const char *key) {
    return json_object_get_string(json_object_object_get(table, key));
}

static bool is_marked(json_object *table, const char *key) {
    return json_object_get_boolean(json_object_object_get(table, key));
}

static size_t count_of(json_object *list) {
    return list ? json_object_array_length(list) : 0;
}

// Appends `before`, a scalar of YAML, and `after`. The scalar must not stand in a list with brackets.
static void append_scalar(struct buffer *out, const char *before, const char *text, const char *after) {
    struct buffer escaped = {0};
    expansion_escape(text, &escaped);
    buffer_text(out, before);
    if (isalpha((unsigned char)*text) && text[strspn(text, WORD ".()[]")] == '\0' && strcasecmp(text, "null") != 0) {
        buffer_text(out, text);
    } else {
        buffer_json_string(out, escaped.bytes, escaped.length);
    }
    buffer_text(out, after);
    buffer_free(&escaped);
}

static void append_part(struct buffer *path, char before, const char *name) {
    buffer_append(path, &before, before != '\0');
    buffer_format(path, name[strspn(name, WORD)] ? "\"%s\"" : "%s", name);
}

// Appends a line with a path such as lines[order_id].id.
static void append_path(struct buffer *out, const char *before, json_object *table, const char *brackets,
                        const char *column) {
    struct buffer path = {0};
    append_part(&path, '\0', text_at(table, "name"));
    if (text_at(table, "by")) {
        append_part(&path, brackets[0], text_at(table, "by"));
        buffer_char(&path, brackets[1]);
    }
    append_part(&path, '.', column);
    append_scalar(out, before, path.bytes, "\n");
    buffer_free(&path);
}

// Returns false if the table has its entry already.
static bool begin_table(struct draft *draft, json_object *table, bool is_sure, const char *remark) {
    if (json_object_object_get_ex(draft->written, text_at(table, "entry"), nullptr)) {
        return false;
    }
    json_object_object_add(draft->written, text_at(table, "entry"), nullptr);
    append_scalar(&draft->tables, is_sure ? "  " : "  # ", text_at(table, "entry"), ":");
    buffer_format(&draft->tables, "%s%s\n", *remark ? "  # " : "", remark);
    if (strcmp(text_at(table, "name"), text_at(table, "relname")) != 0) {
        append_scalar(&draft->tables, is_sure ? "    name: " : "  #   name: ", text_at(table, "name"), "\n");
    }
    if (text_at(table, "scope")) {
        append_scalar(&draft->tables, "    scope: ", text_at(table, "scope"), "\n");
    }
    if (text_at(table, "soft_delete")) {
        append_scalar(&draft->tables,
                      is_sure ? "    soft_delete: " : "  #   soft_delete: ", text_at(table, "soft_delete"), "\n");
    }
    return true;
}

// A type whose children are all unsure is a comment as a whole.
static void write_type(struct draft *draft, json_object *root) {
    json_object *parent = json_object_object_get(root, "parent"), *children = json_object_object_get(root, "children");
    if (!parent && !children) {
        return;
    }
    bool has_child = children && is_marked(json_object_array_get_idx(children, 0), "is_sure");
    bool is_needed = parent || has_child;
    struct buffer name = {0}, type = {0};
    buffer_format(&name, "%s.changed", text_at(root, "name"));
    append_scalar(&type, "", name.bytes, ":\n");
    append_scalar(&type, "  from: ", text_at(root, "name"), "\n");
    if (parent) {
        append_path(&type, "  scope: ", parent, "()", text_at(parent, "scope"));
    }
    append_scalar(&type, "  columns: ", text_at(root, "key"), "  # add the columns that receivers may see\n");
    bool lacks_zone = is_marked(root, "lacks_zone");
    for (size_t i = 0; i < count_of(children) && i < CHILDREN_MOST; i++) {
        lacks_zone = lacks_zone || is_marked(json_object_array_get_idx(children, i), "lacks_zone");
    }
    buffer_text(&type, lacks_zone ? "  timestamps: local  # or utc, if the times without a zone are in UTC\n" : "");
    buffer_text(&type, !children ? "" : parent && !has_child ? "  # join:\n" : "  join:\n");
    for (size_t i = 0; i < count_of(children) && i < CHILDREN_MOST; i++) {
        json_object *child = json_object_array_get_idx(children, i);
        append_path(&type, is_marked(child, "is_sure") || !is_needed ? "    - " : "    # - ", child, "[]",
                    text_at(child, "key"));
    }
    if (count_of(children) > CHILDREN_MOST) {
        buffer_format(&type, "    # Further tables refer to it, but a type can have only %d joins.\n", CHILDREN_MOST);
    }
    for (char *rest, *line = strtok_r(type.bytes, "\n", &rest); line; line = strtok_r(nullptr, "\n", &rest)) {
        buffer_format(&draft->types, "  %s%s\n", is_needed ? "" : "# ", line);
    }
    buffer_free(&name);
    buffer_free(&type);
}

static void write_root(struct draft *draft, json_object *root) {
    bool has_parent = json_object_object_get(root, "parent");
    json_object *choices = json_object_object_get(root, "choices");
    if (!begin_table(draft, root, true, has_parent ? "its type takes the scope of a parent" : "")) {
        return;
    }
    write_type(draft, root);
    if (has_parent || text_at(root, "scope")) {
        return;
    }
    if (choices) {
        buffer_text(
            &draft->tables,
            "    # Does one of these columns say whose row it is? Then remove its #. If none does, leave them.\n");
    } else {
        buffer_text(&draft->tables,
                    "    # No column was found that names a tenant. If there is one, see docs/start/init.md.\n");
    }
    for (size_t i = 0; i < count_of(choices); i++) {
        append_scalar(&draft->tables, "    # scope: ", json_object_get_string(json_object_array_get_idx(choices, i)),
                      "\n");
    }
    draft->questions += choices || is_marked(root, "has_tenants");
}

static void write_related(struct draft *draft, json_object *root, bool sure_ones) {
    json_object *parent = json_object_object_get(root, "parent"), *children = json_object_object_get(root, "children");
    if (parent) {
        begin_table(draft, parent, true, "a parent");
    }
    for (size_t i = 0; i < count_of(children) && i < CHILDREN_MOST; i++) {
        json_object *child = json_object_array_get_idx(children, i);
        if (is_marked(child, "is_sure") == sure_ones) {
            begin_table(draft, child, sure_ones,
                        sure_ones ? "a child" : "a child? Then remove the # here and in its join");
        }
    }
}

// Returns how many tables have an open question of their tenant.
static int write_document(json_object *roots, struct buffer *out) {
    struct draft draft = {.written = json_object_new_object()};
    for (size_t i = 0; i < count_of(roots); i++) {
        write_root(&draft, json_object_array_get_idx(roots, i));
    }
    for (int sure_ones = 1; sure_ones >= 0; sure_ones--) {
        for (size_t i = 0; i < count_of(roots); i++) {
            write_related(&draft, json_object_array_get_idx(roots, i), sure_ones);
        }
    }
    buffer_format(out,
                  "# A table's scope is the column that decides who learns of its changes. Check each one.\n"
                  "tables:\n%s",
                  draft.tables.bytes);
    if (draft.types.length > 0) {
        buffer_format(out, "\n# A type makes one event of a row and its children.\ntypes:\n%s", draft.types.bytes);
    }
    buffer_free(&draft.tables);
    buffer_free(&draft.types);
    json_object_put(draft.written);
    return draft.questions;
}

[[nodiscard]] static bool create_file(const char *path, const struct buffer *text, struct error *ret_error) {
    FILE *file = fopen(path, "wx");
    if (!file && errno == EEXIST) {
        return error_set(ret_error, ERROR_USAGE, "%s exists: remove it, or add --file - to print the proposal", path);
    }
    bool is_written = file && fputs(text->bytes, file) >= 0;
    return (file && fclose(file) == 0 && is_written) ||
           error_set(ret_error, ERROR_USAGE, "cannot write %s: %s", path, strerror(errno));
}

[[nodiscard]] static bool propose(struct cli *cli, const PGresult *rows, struct error *ret_error) {
    json_object *roots = json_object_new_array();
    bool ok = true;
    for (int row = 0; ok && row < PQntuples(rows); row++) {
        if (PQgetisnull(rows, row, COLUMN_PROPOSAL)) {
            ok = error_set(ret_error, ERROR_USAGE,
                           "init cannot propose %s: it leaves out views, partitions, the tables of extensions, "
                           "deferrable primary keys, and names with a control character, a comma, a quote or *",
                           cli->arguments[row]);
            break;
        }
        json_object *root = result_json_parse(PQgetvalue(rows, row, COLUMN_PROPOSAL), json_type_object, ret_error);
        ok = root && json_object_array_add(roots, root) == 0;
    }
    struct buffer text = {0};
    int questions = ok ? write_document(roots, &text) : 0;
    const char *path = option_given(cli, "file") ? option_value(cli, "file") : "rowbell.yaml";
    if (ok && strcmp(path, "-") == 0) {
        fputs(text.bytes, stdout);
    } else if (ok && (ok = create_file(path, &text, ret_error))) {
        output_done(cli->json, FIELDS("file", path), "wrote %s%s", path,
                    questions > 0 ? "; it asks which column names the tenant, if any" : "");
        fflush(stdout);
        const char *quote = path[strspn(path, WORD "./-")] ? "'" : "";
        fprintf(stderr, "next, read the file, and try it: rowbell dev --apply %s%s%s --no-roles\n", quote, path, quote);
    }
    buffer_free(&text);
    json_object_put(roots);
    return ok;
}

static void list_candidates(const struct cli *cli, const PGresult *rows) {
    if (!cli->json) {
        output_table_trimmed(rows);
        fflush(stdout);
        fputs(PQntuples(rows) > 0 ? "next, name the tables whose changes you want: rowbell init TABLE...\n"
                                  : "this database has no tables: run your application's migrations first\n",
              stderr);
        return;
    }
    json_object *list = output_json_rows(rows);
    for (size_t i = 0; i < count_of(list); i++) {
        json_object_object_del(json_object_array_get_idx(list, i), "proposal");
    }
    output_json(list);
}

bool run_init(struct cli *cli, struct error *ret_error) {
    static const char any_plan[] = "select pg_catalog.set_config('enable_seqscan', 'on', true), "
                                   "pg_catalog.set_config('enable_nestloop', 'off', true)";
    struct buffer roots = {0};
    PGresult *rows = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_INIT, ret_error), lists = cli->argument_count == 0;
    db_array_begin(&roots);
    for (int i = 0; ok && i < cli->argument_count; i++) {
        struct relation relation = {0};
        ok = relation_find(cli, cli->arguments[i], &relation, ret_error);
        db_array_text(&roots, relation.oid);
        PQclear(relation.row);
    }
    ok = ok && cli_query_after(
                   cli, any_plan, &sql_init,
                   DB_VALUES(lists ? nullptr : db_array_end(&roots), option_value(cli, "scope"), cli->search_path),
                   &rows, ret_error);
    if (ok && option_given(cli, "scope") && PQntuples(rows) == 0) {
        ok = error_set(ret_error, ERROR_USAGE, "no table has a column %s", option_value(cli, "scope"));
    }
    if (ok && lists) {
        list_candidates(cli, rows);
    }
    ok = ok && (lists || propose(cli, rows, ret_error));
    PQclear(rows);
    buffer_free(&roots);
    return ok;
}
