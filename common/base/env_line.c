#include "common/base/env_line.h"
#include "common/base/typed.h"
#include <string.h>

static const char name_letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.";

// Returns the text after its leading blanks.
static const char *after_blanks(const char *text) {
    size_t length = strlen(text);
    return typed_trim(text, &length);
}

// True if the text holds no more than blanks and a comment.
static bool is_empty(const char *text) {
    text = after_blanks(text);
    return *text == '\0' || *text == '#';
}

// Returns the text after the shell's word `export`. In `export = 1`, that word is the name.
static const char *after_export(const char *text) {
    if (strncmp(text, "export", strlen("export")) != 0) {
        return text;
    }
    const char *end = text + strlen("export"), *next = after_blanks(end);
    return next > end && *next != '=' ? next : text;
}

// Reads a value that begins with a quote. Returns the problem, or NULL.
[[nodiscard]] static const char *read_quoted(const char *text, struct buffer *value) {
    char quote = *text++;
    for (; *text != quote; text++) {
        if (*text == '\0') {
            return "the closing quote is missing: a value must end on its line";
        }
        if (quote == '"' && text[0] == '\\' && text[1] == '"' && strchr(text + 2, '"')) {
            text++;
        }
        buffer_char(value, *text);
    }
    return is_empty(text + 1) ? nullptr : "text follows the closing quote: put the whole value in one pair of quotes";
}

// Returns the length of the piece at `text` in which no comment can begin. Most pieces are one character. The others
// are ${NAME:-a #b}, the login of postgres://u:a #b@host, and libpq's password='a #b', password= #b and password=a\ #b.
static size_t piece_length(const char *text) {
    if (strncmp(text, "${", 2) == 0) {
        return strcspn(text, "}");
    }
    if (strncmp(text, "://", 3) == 0) {
        size_t end = 3 + strcspn(text + 3, "@/");
        bool is_login = text[end] == '@' && text[end + strcspn(text + end, "/ ")] == '/';
        return is_login ? end : 1;
    }
    if (strncmp(text, "password", strlen("password")) == 0) {
        size_t end = strlen("password") + strspn(text + strlen("password"), " \t=");
        return text[end] == '#' && memchr(text, '=', end) ? end : 1;
    }
    if (*text != '=') {
        return text[0] == '\\' && text[1] != '\0' ? 2 : 1;
    }
    size_t length = 1 + strspn(text + 1, " \t");
    if (text[length] != '\'') {
        return 1;
    }
    for (length++; text[length] != '\0' && text[length] != '\''; length++) {
        length += text[length] == '\\' && text[length + 1] != '\0';
    }
    return length;
}

// Reads a value without quotes, up to a # that follows a blank.
static void read_bare(const char *text, struct buffer *value) {
    size_t length = 0;
    while (text[length] != '\0' && !(strchr(" \t", text[length]) && text[length + 1] == '#')) {
        length += piece_length(text + length);
    }
    text = typed_trim(text, &length);
    buffer_append(value, text, length);
}

// True for U+2018 to U+201F, which word processors make of quotes.
static bool is_curly_quote(const char *text) {
    return strncmp(text, "\xe2\x80", 2) == 0 && ((unsigned char)text[2] & 0xf8) == 0x98;
}

bool env_line_read(const char *text, struct env_line *ret_line) {
    if (is_empty(text)) {
        return false;
    }
    *ret_line = (struct env_line){0};
    const char *name = after_export(after_blanks(text));
    size_t length = strspn(name, name_letters);
    const char *equals = after_blanks(name + length);
    if (length == 0 || *equals != '=') {
        ret_line->problem = strchr(name, '=') ? "the text before the = is no name" : "the line has no =";
        return true;
    }
    buffer_append(&ret_line->name, name, length);
    const char *value = after_blanks(equals + 1);
    if (*value == '"' || *value == '\'') {
        ret_line->problem = read_quoted(value, &ret_line->value);
    } else if (is_curly_quote(value)) {
        ret_line->problem = "the value is in curly quotes: use straight ones";
    } else {
        read_bare(equals + 1, &ret_line->value);
    }
    return true;
}

void env_line_close(struct env_line *line) {
    buffer_free(&line->name);
    buffer_free(&line->value);
}
