#include "cli/line/output.h"
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include <ctype.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

constexpr int OID_BOOL = 16;
constexpr int OID_INT8 = 20;
constexpr int OID_INT2 = 21;
constexpr int OID_INT4 = 23;
constexpr int OID_JSON = 114;
constexpr int OID_FLOAT4 = 700;
constexpr int OID_FLOAT8 = 701;
constexpr int OID_INT4_ARRAY = 1007;
constexpr int OID_TEXT_ARRAY = 1009;
constexpr int OID_INT8_ARRAY = 1016;
constexpr int OID_NAME_ARRAY = 1003;
constexpr int OID_TIMESTAMPTZ = 1184;
constexpr int OID_NUMERIC = 1700;
constexpr int OID_JSONB = 3802;

static bool is_number(Oid type) {
    return type == OID_INT2 || type == OID_INT4 || type == OID_INT8 || type == OID_FLOAT4 || type == OID_FLOAT8 ||
           type == OID_NUMERIC;
}

static bool is_array(Oid type) {
    return type == OID_TEXT_ARRAY || type == OID_NAME_ARRAY || type == OID_INT4_ARRAY || type == OID_INT8_ARRAY;
}

// Calls each for every element of a one-dimensional array in PostgreSQL's text form; NULL for a NULL element.
static void each_element(const char *array, void (*each)(void *arg, const char *element), void *arg) {
    struct buffer element = {0};
    const char *at = array + (array[0] == '{');
    while (*at != 0 && *at != '}') {
        buffer_clear(&element);
        bool quoted = *at == '"';
        if (quoted) {
            for (at++; *at != 0 && *at != '"'; at++) {
                if (*at == '\\' && at[1] != 0) {
                    at++;
                }
                buffer_char(&element, *at);
            }
            at += *at == '"';
        } else {
            for (; *at != 0 && *at != ',' && *at != '}'; at++) {
                buffer_char(&element, *at);
            }
        }
        each(arg, !quoted && strcmp(buffer_cstr(&element), "NULL") == 0 ? nullptr : buffer_cstr(&element));
        at += *at == ',';
    }
    buffer_free(&element);
}

struct joined {
    struct buffer *cell;
    int count;
};

static void join_element(void *arg, const char *element) {
    struct joined *joined = arg;
    if (joined->count++ > 0) {
        buffer_text(joined->cell, ", ");
    }
    buffer_text(joined->cell, element ? element : "-");
}

static void append_printable(struct buffer *to, const char *text) {
    for (const unsigned char *at = (const unsigned char *)text; *at != 0; at++) {
        // C0, DEL, and C1 in UTF-8 (C2 80 to C2 9F).
        if (*at < 0x20 || *at == 0x7f) {
            buffer_format(to, "\\x%02x", *at);
        } else if (*at == 0xc2 && at[1] >= 0x80 && at[1] <= 0x9f) {
            buffer_format(to, "\\x%02x", *++at);
        } else {
            buffer_char(to, (char)*at);
        }
    }
}

void output_text(const char *text) {
    struct buffer safe = {0};
    append_printable(&safe, text);
    fputs(buffer_cstr(&safe), stdout);
    buffer_free(&safe);
}

// Formats "2026-11-29 20:51:20.123456+00": without the fraction for text, as RFC 3339 for JSON.
static void append_time(struct buffer *to, const char *text, bool json) {
    char separator = json ? 'T' : ' ';
    bool in_fraction = false;
    for (const char *at = text; *at != 0 && *at != '+'; at++) {
        in_fraction |= *at == '.';
        if (!in_fraction || json) {
            buffer_char(to, *at == ' ' ? separator : *at);
        }
    }
    buffer_char(to, 'Z');
}

static void append_cell(struct buffer *to, const PGresult *result, int row, int column) {
    const char *value = PQgetvalue(result, row, column);
    Oid type = PQftype(result, column);
    if (PQgetisnull(result, row, column)) {
        buffer_text(to, "-");
    } else if (type == OID_BOOL) {
        buffer_text(to, value[0] == 't' ? "yes" : "no");
    } else if (type == OID_TIMESTAMPTZ) {
        append_time(to, value, false);
    } else if (is_array(type)) {
        struct buffer text = {0};
        each_element(value, join_element, &(struct joined){&text, 0});
        append_printable(to, text.length > 0 ? buffer_cstr(&text) : "-");
        buffer_free(&text);
    } else {
        append_printable(to, value[0] != 0 ? value : "-");
    }
}

static size_t code_points(const char *text) {
    size_t count = 0;
    for (; *text != 0; text++) {
        count += ((unsigned char)*text & 0xc0) != 0x80;
    }
    return count;
}

// Bytes of the first `count` code points.
static size_t code_points_bytes(const char *text, size_t count) {
    const char *at = text;
    while (*at != 0 && (count > 0 || ((unsigned char)*at & 0xc0) == 0x80)) {
        count -= ((unsigned char)*at & 0xc0) != 0x80;
        at++;
    }
    return (size_t)(at - text);
}

// 0 when stdout is not a terminal: nothing is cut.
static size_t terminal_width(void) {
    struct winsize size;
    if (!isatty(STDOUT_FILENO) || ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) {
        return 0;
    }
    return size.ws_col;
}

static void append_padded(struct buffer *line, const char *cell, size_t width, bool right, bool last) {
    size_t padding = width - code_points(cell);
    if (right) {
        buffer_format(line, "%*s%s", (int)padding, "", cell);
    } else {
        buffer_format(line, "%s%*s", cell, last ? 0 : (int)padding, "");
    }
    if (!last) {
        buffer_text(line, "  ");
    }
}

static void print_line(const struct buffer *line, size_t width, bool bold) {
    const char *text = buffer_cstr(line);
    size_t bytes = width > 0 ? code_points_bytes(text, width) : line->length;
    while (bytes > 0 && text[bytes - 1] == ' ') {
        bytes--;
    }
    printf("%s%.*s%s\n", bold ? "\033[1m" : "", (int)bytes, text, bold ? "\033[0m" : "");
}

static void append_title(struct buffer *to, const PGresult *result, int column) {
    for (const char *at = PQfname(result, column); *at != 0; at++) {
        buffer_char(to, *at == '_' ? ' ' : *at);
    }
}

// Replaces a long cell by the number of its text in `notes`, an object from texts to numbers.
static void move_to_notes(struct buffer *cell, json_object *notes) {
    constexpr int LONGEST_CELL = 48;
    if (code_points(buffer_cstr(cell)) <= LONGEST_CELL) {
        return;
    }
    if (!json_object_object_get(notes, cell->bytes)) {
        json_object_object_add(notes, cell->bytes, json_object_new_int(json_object_object_length(notes) + 1));
    }
    int number = json_object_get_int(json_object_object_get(notes, cell->bytes));
    buffer_clear(cell);
    buffer_format(cell, "[%d]", number);
}

// notes may be NULL.
static void print_table(const PGresult *result, int columns, json_object *notes) {
    int rows = PQntuples(result);
    if (rows == 0) {
        puts("none");
        return;
    }
    // Row 0 of the cells is the header.
    struct buffer *cells = memory_array((size_t)(rows + 1) * (size_t)columns, sizeof *cells);
    size_t *widths = memory_array((size_t)columns, sizeof *widths);
    for (int row = 0; row <= rows; row++) {
        for (int column = 0; column < columns; column++) {
            struct buffer *cell = &cells[row * columns + column];
            if (row == 0) {
                append_title(cell, result, column);
            } else {
                append_cell(cell, result, row - 1, column);
            }
            if (notes) {
                move_to_notes(cell, notes);
            }
            size_t width = code_points(buffer_cstr(cell));
            if (width > widths[column]) {
                widths[column] = width;
            }
        }
    }
    size_t width = terminal_width();
    struct buffer line = {0};
    for (int row = 0; row <= rows; row++) {
        buffer_clear(&line);
        for (int column = 0; column < columns; column++) {
            append_padded(&line, buffer_cstr(&cells[row * columns + column]), widths[column],
                          is_number(PQftype(result, column)), column == columns - 1);
        }
        print_line(&line, width, row == 0 && isatty(STDOUT_FILENO));
    }
    buffer_free(&line);
    for (int i = 0; i < (rows + 1) * columns; i++) {
        buffer_free(&cells[i]);
    }
    free(cells);
    free(widths);
}

void output_table(const PGresult *result) {
    print_table(result, PQnfields(result), nullptr);
}

void output_table_noted(const PGresult *result) {
    json_object *notes = json_object_new_object();
    print_table(result, PQnfields(result), notes);
    json_object_iter note;
    json_object_object_foreachC(notes, note) {
        printf("[%d] %s\n", json_object_get_int(note.val), note.key);
    }
    json_object_put(notes);
}

void output_table_trimmed(const PGresult *result) {
    int last = PQnfields(result) - 1, row = 0;
    while (row < PQntuples(result) && PQgetisnull(result, row, last)) {
        row++;
    }
    print_table(result, row < PQntuples(result) ? last + 1 : last, nullptr);
}

void output_record(const PGresult *result, int row) {
    size_t width = 0;
    for (int column = 0; column < PQnfields(result); column++) {
        if (strlen(PQfname(result, column)) > width) {
            width = strlen(PQfname(result, column));
        }
    }
    struct buffer line = {0};
    for (int column = 0; column < PQnfields(result); column++) {
        struct buffer title = {0};
        append_title(&title, result, column);
        buffer_clear(&line);
        append_padded(&line, buffer_cstr(&title), width, false, false);
        append_cell(&line, result, row, column);
        puts(buffer_cstr(&line));
        buffer_free(&title);
    }
    buffer_free(&line);
}

// PostgreSQL wrote it, so it is JSON; json-c would change big numbers and repeated keys by parsing it.
static int write_verbatim(struct json_object *json, struct printbuf *to, int level, int flags) {
    const char *text = json_object_get_userdata(json);
    return printbuf_memappend(to, text, (int)strlen(text));
}

json_object *output_json_verbatim(const char *text) {
    json_object *json = json_object_new_object();
    json_object_set_serializer(json, write_verbatim, memory_copy_text(text), json_object_free_userdata);
    return json;
}

struct json_elements {
    json_object *array;
    bool numbers;
};

static void add_element(void *arg, const char *element) {
    struct json_elements *elements = arg;
    json_object *json = nullptr;
    if (element) {
        json = elements->numbers ? output_json_verbatim(element) : json_object_new_string(element);
    }
    json_object_array_add(elements->array, json);
}

static json_object *json_cell(const PGresult *result, int row, int column) {
    const char *value = PQgetvalue(result, row, column);
    Oid type = PQftype(result, column);
    if (PQgetisnull(result, row, column)) {
        return nullptr;
    }
    if (type == OID_BOOL) {
        return json_object_new_boolean(value[0] == 't');
    }
    // NaN and Infinity are numbers to PostgreSQL and not to JSON.
    if (type == OID_JSON || type == OID_JSONB || (is_number(type) && !isalpha((unsigned char)value[value[0] == '-']))) {
        return output_json_verbatim(value);
    }
    if (is_array(type)) {
        struct json_elements elements = {json_object_new_array(), type == OID_INT4_ARRAY || type == OID_INT8_ARRAY};
        each_element(value, add_element, &elements);
        return elements.array;
    }
    if (type != OID_TIMESTAMPTZ) {
        return json_object_new_string(value);
    }
    struct buffer time = {0};
    append_time(&time, value, true);
    json_object *json = json_object_new_string(buffer_cstr(&time));
    buffer_free(&time);
    return json;
}

json_object *output_json_row(const PGresult *result, int row) {
    json_object *object = json_object_new_object();
    for (int column = 0; column < PQnfields(result); column++) {
        json_object_object_add(object, PQfname(result, column), json_cell(result, row, column));
    }
    return object;
}

json_object *output_json_rows(const PGresult *result) {
    json_object *array = json_object_new_array();
    for (int row = 0; row < PQntuples(result); row++) {
        json_object_array_add(array, output_json_row(result, row));
    }
    return array;
}

void output_json(json_object *json) {
    puts(json_object_to_json_string_ext(json, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(json);
}

void output_rows(const PGresult *result, bool json) {
    if (json) {
        output_json(output_json_rows(result));
    } else {
        output_table(result);
    }
}

void output_done(bool json, const char *const *fields, const char *format, ...) {
    if (json) {
        json_object *object = json_object_new_object();
        for (; *fields; fields += 2) {
            json_object_object_add(object, fields[0], json_object_new_string(fields[1]));
        }
        output_json(object);
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
}
