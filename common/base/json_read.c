// One pass over the text. Values and decoded strings go into one block that is allocated in advance: there are at most
// as many values as commas and opening brackets, plus one, and decoding never makes a string longer.
#include "common/base/json_read.h"
#include "common/base/hex.h"
#include "common/base/memory.h"
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

static_assert(JSON_DEPTH_MAX == 32 && JSON_MEMBERS_MAX == 256, "the errors name these limits");

struct json_document {
    const struct json_value *root;
    struct json_value *values; // the next free one
    char *text;                // the next free byte
    // Parsing.
    const char *start;
    const char *at;
    const char *end;
    unsigned depth;
    struct error *error;
};

// A column is given only in the first line: that is all of a minified text, and text_file_read trims the others.
static bool fail(struct json_document *document, const char *what) {
    size_t line = 1, column = 1;
    for (const char *at = document->start; at < document->at; at++) {
        line += *at == '\n' && at + 1 < document->end;
        column += (*at & 0xc0) != 0x80;
    }
    return line > 1 ? error_set(document->error, ERROR_PROTOCOL, "not JSON: line %zu: %s", line, what)
                    : error_set(document->error, ERROR_PROTOCOL, "not JSON: line 1, column %zu: %s", column, what);
}

// Fails outside a string, with the usual reason for the next bytes, or else with what was `expected`.
static bool fail_at_token(struct json_document *document, const char *expected) {
    static const char quotes[] = "a wrong kind of quote: use \"", comment[] = "a comment: JSON has none";
    static const char python[] = "a word of Python: write true, false or null, as json.dumps does";
    static const char number[] = "JSON has no NaN or Infinity";
    static const struct {
        const char *start, *cause;
    } causes[] = {{"'", quotes},    {"\u201c", quotes},   {"\u201d", quotes},
                  {"//", comment},  {"/*", comment},      {"#", comment},
                  {"True", python}, {"False", python},    {"None", python},
                  {"NaN", number},  {"Infinity", number}, {"\u00a0", "a no-break space: use plain spaces"}};
    size_t left = (size_t)(document->end - document->at);
    for (size_t i = 0; i < sizeof causes / sizeof *causes; i++) {
        if (left >= strlen(causes[i].start) && memcmp(document->at, causes[i].start, strlen(causes[i].start)) == 0) {
            return fail(document, causes[i].cause);
        }
    }
    return fail(document, left > 0 ? expected : document->depth > 0 ? "it ends before its last } or ]" : "it is empty");
}

static void skip_space(struct json_document *document) {
    while (document->at < document->end && strchr(" \t\r\n", *document->at) && *document->at != '\0') {
        document->at++;
    }
}

static bool next_is(const struct json_document *document, char c) {
    return document->at < document->end && *document->at == c;
}

static bool take(struct json_document *document, char c) {
    if (!next_is(document, c)) {
        return false;
    }
    document->at++;
    return true;
}

// Takes the end of an array or an object, whose last element was followed by no comma.
static bool take_end(struct json_document *document, char closer) {
    return take(document, closer) ||
           fail_at_token(document, closer == ']' ? "expected , or ]: is a comma missing before this?"
                                                 : "expected , or }: is a comma missing before this?");
}

// True, with an error, if nothing follows the comma that was just taken.
static bool is_last_comma(struct json_document *document) {
    const char *comma = document->at - 1;
    skip_space(document);
    if (*comma != ',' || !(next_is(document, ']') || next_is(document, '}'))) {
        return false;
    }
    document->at = comma;
    return !fail(document, "a comma after the last element: remove it");
}

// ---- strings ----

[[nodiscard]] static bool read_hex4(struct json_document *document, uint16_t *ret_unit) {
    unsigned char bytes[2];
    if (document->end - document->at < 4 || !hex_read(document->at, 2, bytes)) {
        return fail(document, "a bad \\u escape");
    }
    document->at += 4;
    *ret_unit = (uint16_t)(bytes[0] << 8 | bytes[1]);
    return true;
}

[[nodiscard]] static bool read_unicode_escape(struct json_document *document) {
    uint16_t units[2] = {0};
    if (!read_hex4(document, &units[0])) {
        return false;
    }
    bool leads = (units[0] & 0xFC00) == 0xD800;
    if (leads && take(document, '\\') && take(document, 'u') && !read_hex4(document, &units[1])) {
        return false;
    }
    ucs4_t code;
    if (u16_mbtoucr(&code, units, 2) < 0) {
        return fail(document, "a lone surrogate");
    }
    if (code == 0) {
        return fail(document, "a NUL in a string");
    }
    document->text += u8_uctomb((uint8_t *)document->text, code, 4);
    return true;
}

[[nodiscard]] static bool read_escape(struct json_document *document) {
    static const char from[] = "\"\\/bfnrt";
    static const char to[] = "\"\\/\b\f\n\r\t";
    if (take(document, 'u')) {
        return read_unicode_escape(document);
    }
    const char *known = document->at < document->end && *document->at != '\0' ? strchr(from, *document->at) : nullptr;
    if (!known) {
        return fail(document, "an unknown escape: write a backslash as \\\\");
    }
    document->at++;
    *document->text++ = to[known - from];
    return true;
}

[[nodiscard]] static bool read_string(struct json_document *document, const char **ret_text) {
    if (!take(document, '"')) {
        return fail_at_token(document, next_is(document, '{') && document->at[-1] == '{'
                                           ? "{{ outside a string: a placeholder needs quotes, also for a number"
                                           : "expected a name in double quotes");
    }
    const char *start = document->at;
    *ret_text = document->text;
    while (!take(document, '"')) {
        if (document->at == document->end) {
            return fail(document, "an unfinished string");
        }
        if ((unsigned char)*document->at < 0x20) {
            return fail(document, next_is(document, '\n') || next_is(document, '\r')
                                      ? "a string is not closed: end it with \", or write a line break as \\n"
                                      : "a control character in a string: write a tab as \\t");
        }
        if (!take(document, '\\')) {
            *document->text++ = *document->at++;
        } else if (!read_escape(document)) {
            return false;
        }
    }
    *document->text++ = '\0';
    return u8_check((const uint8_t *)start, (size_t)(document->at - start)) == nullptr ||
           fail(document, "not UTF-8: save it in that encoding");
}

// ---- values ----

[[nodiscard]] static bool read_value(struct json_document *document, struct json_value *value);

static size_t read_digits(struct json_document *document) {
    const char *start = document->at;
    while (document->at < document->end && *document->at >= '0' && *document->at <= '9') {
        *document->text++ = *document->at++;
    }
    return (size_t)(document->at - start);
}

static bool copy_one_of(struct json_document *document, const char *characters) {
    if (document->at == document->end || *document->at == '\0' || !strchr(characters, *document->at)) {
        return false;
    }
    *document->text++ = *document->at++;
    return true;
}

[[nodiscard]] static bool read_number(struct json_document *document, struct json_value *value) {
    value->kind = JSON_NUMBER;
    value->text = document->text;
    copy_one_of(document, "-");
    bool zero = next_is(document, '0');
    size_t digits = read_digits(document);
    if (digits == 0 || (zero && digits > 1)) {
        return fail(document, "a bad number");
    }
    if (copy_one_of(document, ".") && read_digits(document) == 0) {
        return fail(document, "a bad number");
    }
    if (copy_one_of(document, "eE")) {
        copy_one_of(document, "+-");
        if (read_digits(document) == 0) {
            return fail(document, "a bad number");
        }
    }
    *document->text++ = '\0';
    return true;
}

static struct json_value *append_value(struct json_document *document, struct json_value *parent,
                                       struct json_value *last) {
    struct json_value *value = document->values++;
    if (last) {
        last->next = value;
    } else {
        parent->first = value;
    }
    parent->count++;
    return value;
}

[[nodiscard]] static bool read_array(struct json_document *document, struct json_value *array) {
    struct json_value *last = nullptr;
    array->kind = JSON_ARRAY;
    skip_space(document);
    if (take(document, ']')) {
        return true;
    }
    do {
        last = append_value(document, array, last);
        if (is_last_comma(document) || !read_value(document, last)) {
            return false;
        }
    } while (take(document, ','));
    return take_end(document, ']');
}

[[nodiscard]] static bool read_object(struct json_document *document, struct json_value *object) {
    struct json_value *last = nullptr;
    object->kind = JSON_OBJECT;
    skip_space(document);
    if (take(document, '}')) {
        return true;
    }
    do {
        const char *name = nullptr;
        if (is_last_comma(document) || !read_string(document, &name)) {
            return false;
        }
        if (json_member(object, name)) {
            return fail(document, "a duplicate field: the object has this name twice");
        }
        if (object->count == JSON_MEMBERS_MAX) {
            return fail(document, "too many fields: an object may have 256");
        }
        skip_space(document);
        if (!take(document, ':')) {
            return fail_at_token(document, "expected : after the name");
        }
        last = append_value(document, object, last);
        last->name = name;
        if (!read_value(document, last)) {
            return false;
        }
    } while (take(document, ','));
    return take_end(document, '}');
}

[[nodiscard]] static bool read_word(struct json_document *document, struct json_value *value) {
    static const struct {
        const char *word;
        enum json_kind kind;
    } words[] = {{"null", JSON_NULL}, {"false", JSON_FALSE}, {"true", JSON_TRUE}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        size_t length = strlen(words[i].word);
        if ((size_t)(document->end - document->at) >= length && memcmp(document->at, words[i].word, length) == 0) {
            document->at += length;
            value->kind = words[i].kind;
            return true;
        }
    }
    return fail_at_token(document, "expected a value: a text needs double quotes");
}

[[nodiscard]] static bool read_bare_value(struct json_document *document, struct json_value *value) {
    if (next_is(document, '"')) {
        value->kind = JSON_STRING;
        return read_string(document, &value->text);
    }
    if (document->at < document->end && (*document->at == '-' || (*document->at >= '0' && *document->at <= '9'))) {
        return read_number(document, value);
    }
    if (!next_is(document, '[') && !next_is(document, '{')) {
        return read_word(document, value);
    }
    if (document->depth == JSON_DEPTH_MAX) {
        return fail(document, "too deep: there may be 32 levels");
    }
    document->depth++;
    bool read = take(document, '[') ? read_array(document, value) : (document->at++, read_object(document, value));
    document->depth--;
    return read;
}

static bool read_value(struct json_document *document, struct json_value *value) {
    skip_space(document);
    if (!read_bare_value(document, value)) {
        return false;
    }
    skip_space(document);
    return true;
}

struct json_document *json_read(const char *bytes, size_t length, struct error *ret_error) {
    if (length > JSON_TEXT_MAX_BYTES) {
        error_set(ret_error, ERROR_PROTOCOL, "not JSON: more than %d bytes", JSON_TEXT_MAX_BYTES);
        return nullptr;
    }
    size_t most_values = 1;
    for (size_t i = 0; i < length; i++) {
        most_values += bytes[i] == ',' || bytes[i] == '[' || bytes[i] == '{';
    }
    // A string's quotes and a number's delimiter make room for its NUL; a number that is the whole text has none.
    struct json_document *document =
        memory_with_array(sizeof *document + length + 1, most_values, sizeof *document->values);
    struct json_value *root = (struct json_value *)(document + 1);
    document->values = root + 1;
    document->text = (char *)(root + most_values);
    document->root = root;
    document->start = bytes;
    document->at = length >= 3 && memcmp(bytes, "\xef\xbb\xbf", 3) == 0 ? bytes + 3 : bytes; // RFC 8259, 8.1
    document->end = bytes + length;
    document->error = ret_error;
    bool read = read_value(document, root);
    if (read && document->at != document->end) {
        read = fail_at_token(document, "extra data after the value");
    }
    document->error = nullptr;
    if (!read) {
        json_free(document);
        return nullptr;
    }
    return document;
}

struct json_document *json_read_typed(const struct buffer *text, const char *path, struct error *ret_error) {
    struct error problem = {0};
    struct json_document *document = json_read(buffer_cstr(text), text->length, &problem);
    if (!document) {
        error_set(ret_error, ERROR_USAGE, "%s%s%s", path ? path : "", path ? ": " : "", problem.text);
    }
    return document;
}

bool json_names_file(const char *given) {
    struct json_document *document = json_read(given, strlen(given), nullptr);
    bool is_json = document || *given == '{' || *given == '[';
    json_free(document);
    return !is_json;
}

void json_free(struct json_document *document) {
    free(document);
}

const struct json_value *json_root(const struct json_document *document) {
    return document->root;
}

const struct json_value *json_member(const struct json_value *value, const char *name) {
    if (!json_is(value, JSON_OBJECT)) {
        return nullptr;
    }
    for (const struct json_value *member = value->first; member; member = member->next) {
        if (strcmp(member->name, name) == 0) {
            return member;
        }
    }
    return nullptr;
}

const char *json_member_text(const struct json_value *value, const char *name) {
    const struct json_value *member = json_member(value, name);
    return json_is(member, JSON_STRING) ? member->text : nullptr;
}

bool json_is(const struct json_value *value, enum json_kind kind) {
    return value && value->kind == kind;
}

bool json_integer(const struct json_value *value, int64_t *ret_number) {
    if (!json_is(value, JSON_NUMBER) || strpbrk(value->text, ".eE")) {
        return false;
    }
    errno = 0;
    *ret_number = strtoll(value->text, nullptr, 10);
    return errno == 0;
}
