#include "cli/import/import_file.h"
#include "common/base/buffer.h"
#include "common/base/plain_text.h"
#include "common/base/typed.h"
#include <assert.h>
#include <csv.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>

constexpr int COLUMNS_MOST = 256;
constexpr int TITLE_LINES_MOST = 20;
constexpr int SPREADSHEET_DIGITS = 15;

#define UNKNOWN_COLUMN "the column %.40s is unknown: rename it, or skip it with --ignore. Known are " IMPORT_COLUMNS

// The length of the first line, with its end.
static size_t line_length(const char *text) {
    size_t length = strcspn(text, "\r\n");
    return length + (text[length] != '\0') + (text[length] == '\r' && text[length + 1] == '\n');
}

static bool is_blank(const char *text, size_t length) {
    typed_trim(text, &length);
    return length == 0;
}

static bool differs(void *title, const char *item) {
    return strcasecmp(title, item) != 0;
}

static bool is_ignored(const char *ignored, const char *title) {
    return !typed_each(ignored, differs, (void *)title);
}

// ---- JSON Lines

static void read_object(json_object *line, const struct json_value *object, const char *ignored) {
    for (const struct json_value *member = object->first; member; member = member->next) {
        const char *column = import_column_find(member->name);
        if (is_ignored(ignored, member->name)) {
            continue;
        }
        if (!column) {
            import_line_refuse(line, UNKNOWN_COLUMN, member->name);
        } else if (json_object_object_get(line, column) && strcmp(column, "state") != 0) {
            import_line_refuse(line, "two fields give the %s: skip one with --ignore", column);
        } else {
            import_line_set_json(line, column, member);
        }
    }
}

static void read_json_lines(const char *text, const char *ignored, json_object *lines) {
    for (int number = 1; *text; text += line_length(text), number++) {
        size_t length = line_length(text);
        const char *start = typed_trim(text, &length);
        if (length == 0) {
            continue;
        }
        json_object *line = import_line_new(number);
        struct error error = {.text = "another value"};
        struct json_document *json = json_read(start, length, &error);
        if (json && json_is(json_root(json), JSON_OBJECT)) {
            read_object(line, json_root(json), ignored);
        } else {
            import_line_refuse(line, "expected one JSON object on each line, as jq -c writes them (%s)", error.text);
        }
        json_free(json);
        json_object_array_add(lines, line);
    }
}

// ---- CSV

// What a spreadsheet or an export makes of a text that looks like something else.
static const char damage_pattern[] = "^([-+]?[0-9]+([.,][0-9]+)?[Ee][-+][0-9]+" // 1.23457E+11
                                     "|[-+]?[0-9]+[.,]0+"                       // 42.0
                                     "|[0-9]{1,3}(([,.' ]|\xc2\xa0|\xe2\x80\xaf)[0-9]{3})+([.,]0+)?"
                                     "|[0-9]{1,2}-(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)(-[0-9]+)?"
                                     "|#[A-Z/0]+[?!]|#N/A|###+|Err:5[0-9][0-9]" // a formula's error
                                     "|'[-+=@].*|'[0-9]+"                       // protected from a spreadsheet
                                     "|NULL|null|None|NaN|nan|N/A|n/a|\\\\N)$";
static const char damage_advice[] =
    "a spreadsheet or an export seems to have changed it, as in 1.2E+11, 42.0, #NAME? or NULL: export the column as "
    "text. If the value is right, write it in the file as \"=\"\"VALUE\"\"\", or use JSON Lines";

struct table {
    const char *ignored;
    json_object *lines;
    struct error *error;               // of the titles
    const char *columns[COLUMNS_MOST]; // "" if it is ignored, and NULL if it has no title
    int width;                         // 0 while the titles are read
    regex_t damage;
    // A spreadsheet turns all digits of a number after the 15th into zeros. Some numbers end so by chance, so a
    // column counts as rounded only if none of its long numbers has kept its digits.
    bool is_exact[COLUMNS_MOST];
    json_object *rounded[COLUMNS_MOST]; // owned; the lines in which it may be rounded

    int number;        // of the line that is being parsed
    json_object *line; // owned; of the record that has begun, or NULL
    int place;         // of the next cell
    bool has_values;
    const char *piece; // of the file, from the latest separator or line end to the next; not terminated
    size_t piece_length;
};

static void read_title(struct table *table, char *title) {
    char number[16];
    snprintf(number, sizeof number, "%d", table->place + 1);
    bool skips = is_ignored(table->ignored, title) || is_ignored(table->ignored, number);
    const char *column = skips ? "" : import_column_find(title);
    if (!column && *title) {
        plain_text_make(title, strlen(title));
        import_line_refuse(table->line, UNKNOWN_COLUMN, title);
    }
    for (int i = 0; column && *column && i < table->place; i++) {
        if (table->columns[i] == column) {
            import_line_refuse(table->line, "columns %d and %s both give the %s: skip one with --ignore", i + 1, number,
                               column);
        }
    }
    table->columns[table->place] = column;
}

static void check_damage(struct table *table, const char *column, const char *text) {
    size_t digits = strspn(text, "0123456789");
    if (regexec(&table->damage, text, 0, nullptr, 0) == 0) {
        import_line_refuse(table->line, "%s: %s", column, damage_advice);
    } else if (digits <= SPREADSHEET_DIGITS || text[digits] != '\0') {
        return;
    } else if (strspn(text + SPREADSHEET_DIGITS, "0") < digits - SPREADSHEET_DIGITS) {
        table->is_exact[table->place] = true;
    } else {
        json_object **lines = &table->rounded[table->place];
        *lines = *lines ? *lines : json_object_new_array();
        json_object_array_add(*lines, json_object_get(table->line));
    }
}

static void read_value(struct table *table, const char *column, char *text) {
    size_t length = strlen(text);
    if (length >= 3 && strncmp(text, "=\"", 2) == 0 && text[length - 1] == '"') { // a formula that keeps a text
        text[length - 1] = '\0';
        text += 2;
    } else if (strstr("customer scope secret", column)) {
        check_damage(table, column, text);
    }
    import_line_set_text(table->line, column, text);
}

// libcsv drops the spaces around a cell, and psql --csv writes a secret that has some without quotes.
static void note_padded_secret(const struct table *table, const char *cell) {
    size_t length = table->piece_length;
    const char *written = typed_trim(table->piece, &length), *secret = import_line_text(table->line, "secret");
    bool is_quoted = length > 0 && written[length - 1] == '"';
    if (secret && (is_quoted ? typed_has_blanks(cell) : length < table->piece_length)) {
        json_object_object_add(table->line, "padded_secret", json_object_new_string(is_quoted ? cell : secret));
    }
}

static void on_cell(void *bytes, size_t length, void *arg) {
    struct table *table = arg;
    char *text = typed_copy(bytes);
    table->has_values = table->has_values || *text;
    const char *column = table->place < table->width ? table->columns[table->place] : "";
    if (table->width == 0 && table->place < COLUMNS_MOST) {
        read_title(table, text);
    } else if (!column && *text) {
        import_line_refuse(table->line, "column %d has no title: give it one, or skip it with --ignore %d",
                           table->place + 1, table->place + 1);
    } else if (column && *column) {
        read_value(table, column, text);
        if (strcmp(column, "secret") == 0) {
            note_padded_secret(table, bytes);
        }
    }
    table->place++;
    free(text);
}

static void on_record(int end, void *arg) {
    struct table *table = arg;
    json_object *line = table->line;
    if (table->width == 0) {
        table->width = table->place < 1 ? 1 : table->place < COLUMNS_MOST ? table->place : COLUMNS_MOST;
        if (import_line_text(line, "problem")) {
            error_set(table->error, ERROR_USAGE, "%s: %s", import_line_text(line, "line"),
                      import_line_text(line, "problem"));
        }
    } else if (table->has_values) {
        if (table->place > table->width) { // even if they are empty, the others have probably moved
            json_object_object_del(line, "problem");
            import_line_refuse(line, "it has %d cells, but there are %d titles: put quotes around a list of types",
                               table->place, table->width);
        }
        json_object_array_add(table->lines, json_object_get(line));
    }
    json_object_put(line);
    table->line = nullptr;
    table->place = 0;
    table->has_values = false;
}

static void refuse_record(struct table *table, const char *problem) {
    json_object_object_del(table->line, "problem");
    import_line_refuse(table->line, "%s", problem);
    table->has_values = true;
    table->place = 0;
    on_record(0, table);
}

static int is_space(unsigned char c) {
    return c == ' '; // a tab may be the separator
}

static void parser_init(struct csv_parser *parser, char separator) {
    csv_init(parser, CSV_STRICT | CSV_STRICT_FINI | CSV_APPEND_NULL);
    csv_set_delim(parser, (unsigned char)separator);
    csv_set_space_func(parser, is_space);
    csv_set_blk_size(parser, 65536);
}

// libcsv gets one piece at a time, so that on_cell can see how the cell was written.
[[nodiscard]] static bool parse_line(struct csv_parser *parser, struct table *table, const char *text, size_t length) {
    const char ends[] = {(char)csv_get_delim(parser), '\r', '\n', '\0'};
    for (size_t part; length > 0; text += part, length -= part) {
        table->piece = text;
        table->piece_length = strcspn(text, ends);
        part = table->piece_length + (text[table->piece_length] != '\0');
        if (csv_parse(parser, text, part, on_cell, on_record, table) < part) {
            return false;
        }
    }
    return true;
}

// Reads one line at a time, so that each record knows where it began.
static void read_records(struct table *table, const char *text, char separator) {
    struct csv_parser parser;
    parser_init(&parser, separator);
    for (size_t length; (length = line_length(text)) > 0; text += length, table->number++) {
        if (!table->line && is_blank(text, length)) {
            continue;
        }
        table->line = table->line ? table->line : import_line_new(table->number);
        if (!parse_line(&parser, table, text, length)) {
            refuse_record(table, "a quote is misplaced: put quotes around the whole cell, and double those in it");
            csv_free(&parser);
            parser_init(&parser, separator);
        }
    }
    if (csv_fini(&parser, on_cell, on_record, table) != 0) {
        refuse_record(table, "a quote is never closed");
    }
    csv_free(&parser);
}

// If the line has the title of the URLs and another one, returns the separator between them. Otherwise returns 0.
static char separator_of_titles(const char *text, const char *candidates) {
    for (const char *separator = candidates; *separator; separator++) {
        char *line = strndup(text, strcspn(text, "\r\n")), *rest = line;
        assert(line);
        bool has_url = false;
        int known = 0;
        for (const char *title; (title = strsep(&rest, (char[]){*separator, '\0'}));) {
            const char *column = import_column_find(title);
            has_url = has_url || (column && strcmp(column, "url") == 0);
            known += column != nullptr;
        }
        free(line);
        if (has_url && known > 1) {
            return *separator;
        }
    }
    return 0;
}

// A heading, or Excel's line "sep=;", may come before the titles. A line with a URL is data, and is never skipped.
[[nodiscard]] static bool read_csv(const char *text, const char *ignored, json_object *lines, struct error *ret_error) {
    struct error error = {0};
    struct table table = {.ignored = ignored, .lines = lines, .error = &error, .number = 1};
    char separator;
    for (; !(separator = separator_of_titles(text, ",;\t|")); text += line_length(text), table.number++) {
        if (*text == '\0' || table.number > TITLE_LINES_MOST || memmem(text, line_length(text), "://", 3)) {
            return error_set(ret_error, ERROR_USAGE,
                             "1: expected a line of titles, such as customer,url,types,secret,headers, or JSON Lines");
        }
    }
    int failure = regcomp(&table.damage, damage_pattern, REG_EXTENDED | REG_NOSUB);
    assert(failure == 0);
    read_records(&table, text, separator);
    for (int place = 0; place < table.width; place++) {
        json_object *rounded = table.rounded[place];
        for (size_t i = 0; rounded && !table.is_exact[place] && i < json_object_array_length(rounded); i++) {
            import_line_refuse(json_object_array_get_idx(rounded, i), "%s: its digits after the 15th are zeros, so %s",
                               table.columns[place], damage_advice);
        }
        json_object_put(rounded);
    }
    json_object_put(table.line);
    regfree(&table.damage);
    return error.code == ERROR_NONE || error_set(ret_error, ERROR_USAGE, "%s", error.text);
}

json_object *import_file_read(const char *text, const char *ignored, struct error *ret_error) {
    size_t length = strlen(text);
    char first = *typed_trim(text, &length);
    text += strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    json_object *lines = json_object_new_array();
    bool ok = true;
    if (first == '[') {
        ok = error_set(ret_error, ERROR_USAGE, "1: this is a JSON array: make JSON Lines of it with jq -c '.[]'");
    } else if (first == '{') {
        read_json_lines(text, ignored, lines);
    } else {
        ok = read_csv(text, ignored, lines, ret_error);
    }
    if (!ok) {
        json_object_put(lines);
    }
    return ok ? lines : nullptr;
}
