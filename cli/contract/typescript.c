#include "cli/contract/typescript.h"
#include "cli/contract/schema_read.h"
#include "cli/line/result_json.h"
#include <string.h>

// Which numbers may be a bigint. rowbell/worker makes one of each integer that a number would round.
enum bigints { BIGINTS_NONE, BIGINTS_INT64, BIGINTS_UNBOUNDED };

struct writer {
    struct buffer *text;
    int depth;
    enum bigints bigints;
    json_object *references; // an array with each $ref of the present schema; each becomes an alias
    size_t alias_count;      // of the schemas before it
    struct buffer aliases;
};

static void write_schema(struct writer *writer, json_object *schema);

// ---- writing a type

// Starts an indented line.
static void write_line(struct writer *writer) {
    buffer_format(writer->text, "\n%*s", 2 * writer->depth, "");
}

// Writes a comment on one line. A backslash keeps the text from ending it, and from starting a tag or a directive.
static void write_comment(struct writer *writer, const char *text) {
    write_line(writer);
    buffer_text(writer->text, "/** ");
    for (const char *at = text; *at != '\0'; at++) {
        buffer_text(writer->text, *at == '@' || (*at == '/' && at > text && at[-1] == '*') ? "\\" : "");
        buffer_append(writer->text, (unsigned char)*at < ' ' ? " " : at, 1);
    }
    buffer_text(writer->text, " */");
}

// Writes a member of an object. `description` may be NULL.
static void write_member(struct writer *writer, const char *name, const char *description, bool is_required,
                         json_object *schema) {
    if (description && *description != '\0') {
        write_comment(writer, description);
    }
    write_line(writer);
    buffer_json_string(writer->text, name, strlen(name));
    buffer_text(writer->text, is_required ? ": " : "?: ");
    write_schema(writer, schema);
    buffer_char(writer->text, ';');
}

// Writes an object with the members that the schema names. If it names none, the object is a map.
static void write_object(struct writer *writer, json_object *schema) {
    json_object *members = keyword(schema, "properties", json_type_object);
    if (!members || json_object_object_length(members) == 0) {
        bool has_patterns = keyword(schema, "patternProperties", json_type_object) != nullptr;
        buffer_text(writer->text, "{ [name: string]: ");
        write_schema(writer, has_patterns ? nullptr : json_object_object_get(schema, "additionalProperties"));
        buffer_text(writer->text, " }");
        return;
    }
    buffer_char(writer->text, '{');
    writer->depth++;
    json_object_object_foreach(members, name, member) {
        write_member(writer, name, json_object_get_string(keyword(member, "description", json_type_string)),
                     has_text(keyword(schema, "required", json_type_array), name), member);
    }
    writer->depth--;
    write_line(writer);
    buffer_char(writer->text, '}');
}

// Writes an array, or a tuple if the schema describes its first elements.
static void write_array(struct writer *writer, json_object *schema) {
    json_object *first = keyword(schema, "prefixItems", json_type_array),
                *rest = json_object_object_get(schema, "items");
    json_object *most = json_object_object_get(schema, "maxItems");
    size_t count = length_of(first), least = json_object_get_uint64(json_object_object_get(schema, "minItems"));
    buffer_text(writer->text, count > 0 ? "[" : "");
    for (size_t i = 0; i < count; i++) {
        buffer_format(writer->text, "%s%s", i > 0 ? ", " : "", i < least ? "" : "(");
        write_schema(writer, json_object_array_get_idx(first, i));
        buffer_text(writer->text, i < least ? "" : ")?");
    }
    if (count == 0 || !(allows_nothing(rest) || (most && json_object_get_uint64(most) <= count))) {
        buffer_text(writer->text, count > 0 ? ", ...Array<" : "Array<");
        write_schema(writer, rest);
        buffer_char(writer->text, '>');
    }
    buffer_text(writer->text, count > 0 ? "]" : "");
}

// Writes the values of one JSON type that a schema allows.
static void write_type(struct writer *writer, json_object *schema, json_object *type) {
    if (has_text(type, "object")) {
        write_object(writer, schema);
    } else if (has_text(type, "array")) {
        write_array(writer, schema);
    } else if (has_text(type, "integer") || has_text(type, "number")) {
        bool is_large =
            (writer->bigints == BIGINTS_UNBOUNDED && !json_object_object_get(schema, "maximum")) ||
            (writer->bigints == BIGINTS_INT64 && has_text(json_object_object_get(schema, "format"), "int64"));
        buffer_text(writer->text, is_large ? "number | bigint" : "number");
    } else {
        buffer_text(writer->text, has_text(type, "string") ? "string" : has_text(type, "boolean") ? "boolean" : "null");
    }
}

// Writes the type of one value. Every JSON text is a literal type.
static void write_literal(struct writer *writer, json_object *value) {
    buffer_text(writer->text, json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE));
}

// Writes the union of an array's elements.
static void write_union(struct writer *writer, json_object *list, void (*write)(struct writer *, json_object *)) {
    for (size_t i = 0; i < length_of(list); i++) {
        buffer_text(writer->text, i > 0 ? " | " : "");
        write(writer, json_object_array_get_idx(list, i));
    }
}

// Writes the union of an array of schemas.
static void write_choices(struct writer *writer, json_object *schemas) {
    write_union(writer, schemas, write_schema);
}

// Writes what `const`, `enum` or `type` allows. A schema that has only `properties` is taken for an object.
static void write_values(struct writer *writer, json_object *schema) {
    json_object *value, *types = json_object_object_get(schema, "type");
    if (json_object_object_get_ex(schema, "const", &value)) {
        write_literal(writer, value);
    } else if (json_object_object_get_ex(schema, "enum", &value)) {
        write_union(writer, value, write_literal);
    } else if (length_of(types) > 0) {
        for (size_t i = 0; i < length_of(types); i++) {
            buffer_text(writer->text, i > 0 ? " | " : "");
            write_type(writer, schema, json_object_array_get_idx(types, i));
        }
    } else if (types) {
        write_type(writer, schema, types);
    } else {
        write_object(writer, schema);
    }
}

// Writes the name of a reference's alias, and notes that it is needed.
static void write_reference(struct writer *writer, json_object *reference) {
    size_t place = 0, count = length_of(writer->references);
    while (place < count && !json_object_equal(json_object_array_get_idx(writer->references, place), reference)) {
        place++;
    }
    if (place == count) {
        json_object_array_add(writer->references, json_object_get(reference));
    }
    buffer_format(writer->text, "Part%zu", writer->alias_count + place + 1);
}

// Writes the intersection of an array of schemas.
static void write_intersection(struct writer *writer, json_object *schemas) {
    for (size_t i = 0; i < length_of(schemas); i++) {
        buffer_text(writer->text, i > 0 ? " & (" : "(");
        write_schema(writer, json_object_array_get_idx(schemas, i));
        buffer_char(writer->text, ')');
    }
}

// Writes the intersection of what a schema's keywords allow. NULL allows everything.
static void write_schema(struct writer *writer, json_object *schema) {
    bool has_values = json_object_object_get_ex(schema, "const", nullptr) || json_object_object_get(schema, "enum") ||
                      json_object_object_get(schema, "type") || json_object_object_get(schema, "properties");
    const struct {
        json_object *value;
        void (*write)(struct writer *, json_object *);
    } terms[] = {{has_values ? schema : nullptr, write_values},
                 {keyword(schema, "$ref", json_type_string), write_reference},
                 {keyword(schema, "allOf", json_type_array), write_intersection},
                 {keyword(schema, "anyOf", json_type_array), write_choices},
                 {keyword(schema, "oneOf", json_type_array), write_choices}};
    int count = 0, written = 0;
    for (size_t i = 0; i < sizeof terms / sizeof *terms; i++) {
        count += terms[i].value != nullptr;
    }
    if (count == 0) {
        buffer_text(writer->text, allows_nothing(schema) ? "never" : "unknown");
    }
    for (size_t i = 0; i < sizeof terms / sizeof *terms; i++) {
        if (terms[i].value) {
            buffer_text(writer->text, count == 1 ? "" : written++ > 0 ? " & (" : "(");
            terms[i].write(writer, terms[i].value);
            buffer_text(writer->text, count == 1 ? "" : ")");
        }
    }
}

// ---- the module

// Writes an alias for each reference of the schema. An alias can add further references.
static void write_aliases(struct writer *writer, json_object *schema) {
    struct writer aside = *writer;
    aside.text = &writer->aliases;
    aside.depth = 0;
    for (size_t i = 0; i < length_of(writer->references); i++) {
        buffer_format(aside.text, "\nexport type Part%zu = ", ++writer->alias_count);
        write_schema(&aside, resolve(schema, json_object_get_string(json_object_array_get_idx(writer->references, i))));
        buffer_text(aside.text, ";\n");
    }
}

// Writes a member for each type that has a schema in this column. A worker needs no handlers for backfills, and gets
// no tests.
[[nodiscard]] static bool write_members(struct writer *writer, const PGresult *types, int column,
                                        struct error *ret_error) {
    for (int row = 0; row < PQntuples(types); row++) {
        const char *type = PQgetvalue(types, row, COLUMN_TYPE), *kind = PQgetvalue(types, row, COLUMN_KIND);
        bool is_body = column == COLUMN_BODY_SCHEMA;
        if (PQgetisnull(types, row, column) || (!is_body && strcmp(kind, "test") == 0)) {
            continue;
        }
        json_object *schema = result_json_parse_exactly(PQgetvalue(types, row, column), ret_error);
        if (!schema) {
            return false;
        }
        bool has_columns =
            strcmp(kind, "row") == 0 || strcmp(kind, "object") == 0 || strcmp(type, "rowbell.backfill.read") == 0;
        writer->bigints = is_body ? BIGINTS_NONE : has_columns ? BIGINTS_UNBOUNDED : BIGINTS_INT64;
        writer->references = json_object_new_array();
        write_member(writer, type, PQgetvalue(types, row, COLUMN_DESCRIPTION), is_body || strcmp(kind, "backfill") != 0,
                     schema);
        write_aliases(writer, schema);
        json_object_put(writer->references);
        json_object_put(schema);
    }
    return true;
}

bool typescript_write(const PGresult *types, struct buffer *text, struct error *ret_error) {
    struct writer writer = {.text = text, .depth = 1};
    buffer_text(text,
                "// Written by `rowbell generate types`: run it again when a table, type or subscription changes.\n\n"
                "/** The `job.data` of each type, for `startWorker<Events>`. */\n"
                "export interface Events {");
    bool ok = write_members(&writer, types, COLUMN_SCHEMA, ret_error);
    buffer_text(text, "\n}\n\n/** The body of each type's webhook or message, as JSON.parse returns it. */\n"
                      "export interface Bodies {");
    ok = ok && write_members(&writer, types, COLUMN_BODY_SCHEMA, ret_error);
    buffer_text(text, "\n}\n\nexport type Body = Bodies[keyof Bodies];\n");
    buffer_text(text, buffer_cstr(&writer.aliases));
    buffer_free(&writer.aliases);
    return ok;
}
