// Bytes of strangers on their way into other languages: PostgreSQL's array literals, JSON, a terminal. Read back, they
// are what they were.
#include "common/base/env_line.h"
#include "common/base/json_read.h"
#include "common/base/plain_text.h"
#include "common/db/db_array.h"
#include "tests/fuzz/fuzz.h"
#include <unistr.h>

// The one element of a literal, as PostgreSQL reads it (docs, 8.15.6).
static void require_element(const char *literal, const char *text) {
    require(literal[0] == '{' && literal[1] == '"');
    for (literal += 2; *literal != '"'; literal++, text++) {
        if (*literal == '\\') {
            literal++;
        }
        require(*literal != '\0' && *literal == *text);
    }
    require(*text == '\0' && strcmp(literal, "\"}") == 0);
}

static void check_json(const char *text, size_t length) {
    struct buffer json = {0};
    struct error error;
    buffer_json_string(&json, text, length);
    struct json_document *document = json_read(json.bytes, json.length, &error);
    bool whole = length < JSON_TEXT_MAX_BYTES / 8 && !memchr(text, '\0', length);
    require(!whole || document);
    if (document && u8_check((const uint8_t *)text, length) == nullptr) {
        require(json_is(json_root(document), JSON_STRING) && strlen(json_root(document)->text) == length &&
                memcmp(json_root(document)->text, text, length) == 0);
    }
    json_free(document);
    buffer_free(&json);
}

// Any text is safe to read as a line of a file like .env. In quotes, it is read as itself.
static void check_env_line(const char *text) {
    struct env_line line;
    if (env_line_read(text, &line)) {
        require(line.problem || (line.name.length > 0 && line.name.length + line.value.length < strlen(text)));
        env_line_close(&line);
    }
    if (!strchr(text, '\'')) {
        struct buffer quoted = {0};
        buffer_format(&quoted, "export A = '%s' # it's a comment", text);
        require(env_line_read(quoted.bytes, &line) && !line.problem && strcmp(buffer_cstr(&line.value), text) == 0);
        env_line_close(&line);
        buffer_free(&quoted);
    }
}

static void each_int(void *arg, int value) {
    ++*(int *)arg;
}

FUZZ_TARGET(text) {
    char *text = input_text(bytes, length), *exact = input_copy(bytes, length);
    struct buffer array = {0};
    int count = 0;
    db_array_begin(&array);
    db_array_text(&array, text);
    require_element(db_array_end(&array), text);
    db_array_each_int(text, each_int, &count);
    buffer_free(&array);
    check_json(exact, length);
    check_env_line(text);
    plain_text_make(text, length);
    require(strlen(text) == length && u8_check((const uint8_t *)text, length) == nullptr);
    for (const char *c = text; *c; c++) {
        require(((unsigned char)*c >= ' ' && *c != 0x7f) || strchr("\t\r\n", *c));
    }
    free(exact);
    free(text);
    return 0;
}
