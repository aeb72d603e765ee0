// A TypedDict cannot stand inside another type, so each object gets a name, which extends that of its parent:
//
//   OrdersCreate_New = TypedDict("OrdersCreate_New", {"id": int})
//   OrdersCreate = TypedDict("OrdersCreate", {"key": str, "new": NotRequired[OrdersCreate_New]})
#include "cli/contract/python.h"
#include "cli/contract/schema_read.h"
#include "cli/line/result_json.h"
#include <ctype.h>
#include <stdio.h>

struct writer {
    struct buffer *module;
    json_object *names;      // an object whose keys are the names in use
    json_object *references; // an object with each $ref of the present schema, and the name of its alias
    const char *type_name;   // of the present event type
};

static void write_schema(struct writer *writer, struct buffer *text, json_object *schema, const char *parent,
                         const char *hint);

// Makes an unused name, such as Parent_UserId for the hint user_id. `parent` may be NULL.
static const char *name_new(struct writer *writer, const char *parent, const char *hint, struct buffer *ret_name) {
    buffer_format(ret_name, "%s%s", parent ? parent : "", parent ? "_" : "");
    for (const char *at = hint; *at != '\0'; at++) {
        if (isalnum((unsigned char)*at)) {
            buffer_text(ret_name, ret_name->length == 0 && isdigit((unsigned char)*at) ? "Type" : "");
            bool starts_word = at == hint || !isalnum((unsigned char)at[-1]);
            buffer_char(ret_name, (char)(starts_word ? toupper((unsigned char)*at) : *at));
        }
    }
    buffer_text(ret_name, ret_name->length == 0 ? "Type" : "");
    while (json_object_object_get_ex(writer->names, buffer_cstr(ret_name), nullptr)) {
        buffer_char(ret_name, '_');
    }
    json_object_object_add(writer->names, buffer_cstr(ret_name), nullptr);
    return buffer_cstr(ret_name);
}

// Writes a comment as one line, unless it is empty or NULL. The colon keeps it from being a directive.
static void write_comment(struct buffer *text, const char *indent, const char *comment) {
    if (comment && *comment != '\0') {
        buffer_format(text, "%s#: ", indent);
        for (const char *at = comment; *at != '\0'; at++) {
            buffer_append(text, (unsigned char)*at < ' ' ? " " : at, 1);
        }
        buffer_char(text, '\n');
    }
}

// Returns the members that a schema names, or NULL if it names none.
static json_object *members_of(json_object *schema) {
    json_object *members = keyword(schema, "properties", json_type_object);
    return members && json_object_object_length(members) > 0 ? members : nullptr;
}

// Counts the keywords that each describe the whole value.
static size_t terms_of(json_object *schema) {
    size_t count = length_of(json_object_object_get(schema, "allOf"));
    count += members_of(schema) != nullptr;
    count += keyword(schema, "$ref", json_type_string) != nullptr;
    count += keyword(schema, "anyOf", json_type_array) != nullptr;
    return count + (keyword(schema, "oneOf", json_type_array) != nullptr);
}

// Adds a TypedDict to the module, after those of its members.
static void define_object(struct writer *writer, json_object *schema, const char *name, const char *comment) {
    struct buffer text = {0};
    write_comment(&text, "", comment);
    buffer_format(&text, "%s = TypedDict(\"%s\", {\n", name, name);
    json_object_object_foreach(members_of(schema), key, member) {
        bool is_required = has_text(keyword(schema, "required", json_type_array), key);
        write_comment(&text, "    ", json_object_get_string(keyword(member, "description", json_type_string)));
        buffer_text(&text, "    ");
        buffer_json_string(&text, key, strlen(key));
        buffer_text(&text, is_required ? ": " : ": NotRequired[");
        write_schema(writer, &text, member, name, key);
        buffer_text(&text, is_required ? ",\n" : "],\n");
    }
    buffer_format(writer->module, "\n%s})\n", buffer_cstr(&text));
    buffer_free(&text);
}

// Adds a name for any schema to the module.
static void define(struct writer *writer, json_object *schema, const char *name, const char *comment) {
    if (members_of(schema) && terms_of(schema) == 1 && has_text(keyword(schema, "type", json_type_string), "object")) {
        define_object(writer, schema, name, comment);
        return;
    }
    struct buffer text = {0};
    write_comment(&text, "", comment);
    buffer_format(&text, "%s: TypeAlias = ", name);
    write_schema(writer, &text, schema, name, "value");
    buffer_format(writer->module, "\n%s\n", buffer_cstr(&text));
    buffer_free(&text);
}

// Writes the type of one value. Python has no literal types for fractions, arrays and objects.
static void write_literal(struct buffer *text, json_object *value) {
    if (json_object_is_type(value, json_type_string) || json_object_is_type(value, json_type_int)) {
        buffer_format(text, "Literal[%s]", json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE));
    } else if (json_object_is_type(value, json_type_boolean)) {
        buffer_text(text, json_object_get_boolean(value) ? "Literal[True]" : "Literal[False]");
    } else {
        buffer_text(text, value ? "Any" : "None");
    }
}

// Writes the values of one JSON type that a schema allows. With members, a missing type stands for an object.
static void write_type(struct writer *writer, struct buffer *text, json_object *schema, json_object *type,
                       const char *parent, const char *hint) {
    if (members_of(schema) && (!type || has_text(type, "object"))) {
        struct buffer name = {0};
        define_object(writer, schema, name_new(writer, parent, hint, &name), nullptr);
        buffer_text(text, buffer_cstr(&name));
        buffer_free(&name);
    } else if (has_text(type, "object") || has_text(type, "array")) {
        bool is_array = has_text(type, "array");
        bool is_mixed = json_object_object_get(schema, is_array ? "prefixItems" : "patternProperties") != nullptr;
        json_object *element = json_object_object_get(schema, is_array ? "items" : "additionalProperties");
        buffer_text(text, is_array ? "list[" : "dict[str, ");
        write_schema(writer, text, is_mixed ? nullptr : element, parent, hint);
        buffer_char(text, ']');
    } else {
        buffer_text(text, has_text(type, "integer")   ? "int"
                          : has_text(type, "number")  ? "Union[int, Decimal]"
                          : has_text(type, "string")  ? "str"
                          : has_text(type, "boolean") ? "bool"
                          : has_text(type, "null")    ? "None"
                                                      : "Any");
    }
}

// Writes the name of a reference's alias, and notes that it is needed. It is quoted, because it is defined later.
static void write_reference(struct writer *writer, struct buffer *text, const char *reference) {
    if (!json_object_object_get(writer->references, reference)) {
        struct buffer name = {0};
        const char *last = strrchr(reference, '/');
        name_new(writer, writer->type_name, last ? last : "self", &name);
        json_object_object_add(writer->references, reference, json_object_new_string(buffer_cstr(&name)));
        buffer_free(&name);
    }
    buffer_format(text, "\"%s\"", json_object_get_string(json_object_object_get(writer->references, reference)));
}

// Writes the union of what a schema's first keyword allows. NULL allows everything.
static void write_schema(struct writer *writer, struct buffer *text, json_object *schema, const char *parent,
                         const char *hint) {
    json_object *value, *types = json_object_object_get(schema, "type");
    json_object *literals = keyword(schema, "enum", json_type_array), *choices = nullptr;
    const char *const lists[] = {"anyOf", "oneOf", "allOf"};
    for (size_t i = 0; i < sizeof lists / sizeof *lists && !choices; i++) {
        choices = keyword(schema, lists[i], json_type_array);
    }
    json_object *list = literals ? literals : choices ? choices : types;
    if (allows_nothing(schema) || terms_of(schema) > 1) {
        buffer_text(text, allows_nothing(schema) ? "Never" : "Any");
    } else if (json_object_object_get_ex(schema, "const", &value)) {
        write_literal(text, value);
    } else if ((value = keyword(schema, "$ref", json_type_string))) {
        write_reference(writer, text, json_object_get_string(value));
    } else if (length_of(list) == 0) {
        write_type(writer, text, schema, types, parent, hint);
    } else {
        for (size_t i = 0; i < length_of(list); i++) {
            buffer_text(text, i == 0 ? "Union[" : ", ");
            value = json_object_array_get_idx(list, i);
            if (list == literals) {
                write_literal(text, value);
            } else if (list == types) {
                write_type(writer, text, schema, value, parent, hint);
            } else {
                char choice[100];
                snprintf(choice, sizeof choice, "%.70s %zu", hint, i + 1);
                write_schema(writer, text, value, parent, choice);
            }
        }
        buffer_char(text, ']');
    }
}

// Adds the type of one event's data to the module, and then an alias for each reference. These can add references.
static void define_event(struct writer *writer, json_object *schema, const char *type, const char *description) {
    struct buffer name = {0}, comment = {0};
    writer->type_name = name_new(writer, nullptr, type, &name);
    writer->references = json_object_new_object();
    buffer_format(&comment, "The data of %s.%s%s", type, *description ? " " : "", description);
    buffer_char(writer->module, '\n');
    define(writer, schema, writer->type_name, buffer_cstr(&comment));
    for (int done = 0; done < json_object_object_length(writer->references); done++) {
        struct json_object_iterator at = json_object_iter_begin(writer->references);
        for (int i = 0; i < done; i++) {
            json_object_iter_next(&at);
        }
        define(writer, resolve(schema, json_object_iter_peek_name(&at)),
               json_object_get_string(json_object_iter_peek_value(&at)), nullptr);
    }
    json_object_put(writer->references);
    buffer_free(&name);
    buffer_free(&comment);
}

bool python_write(const PGresult *types, struct buffer *text, struct error *ret_error) {
    static const char *const reserved[] = {"Any",   "Decimal", "Literal", "Never",     "NotRequired", "TypeAlias",
                                           "Union", "None",    "True",    "TypedDict", "False"};
    struct writer writer = {.module = text, .names = json_object_new_object()};
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        json_object_object_add(writer.names, reserved[i], nullptr);
    }
    buffer_text(text,
                "# Written by `rowbell generate python`: run it again when a table, type or subscription changes.\n"
                "# flake8: noqa\n"
                "from decimal import Decimal\n"
                "from typing import Any, Literal, Never, NotRequired, TypeAlias, TypedDict, Union\n");
    bool ok = true;
    for (int row = 0; ok && row < PQntuples(types); row++) {
        if (!PQgetisnull(types, row, COLUMN_SCHEMA)) {
            json_object *schema = result_json_parse_exactly(PQgetvalue(types, row, COLUMN_SCHEMA), ret_error);
            if ((ok = schema != nullptr)) {
                define_event(&writer, schema, PQgetvalue(types, row, COLUMN_TYPE),
                             PQgetvalue(types, row, COLUMN_DESCRIPTION));
            }
            json_object_put(schema);
        }
    }
    json_object_put(writer.names);
    return ok;
}
