#include "cli/worker/last_words.h"
#include "common/base/plain_text.h"
#include <ctype.h>
#include <fnmatch.h>
#include <string.h>

constexpr int INDENTED_LINES_MAX = 3; // more are a dump, which would push out the message above it

static const char separator[] = " | ";
constexpr int SEPARATOR_BYTES = sizeof separator - 1;

// Lines of a stack trace, without their indentation. The indented lines after one belong to it.
static const char *const indented_frames[] = {
    "at *",               // Node, Java, .NET
    "from *:[0-9]*",      // Ruby
    "File \"*\", line *", // Python
    "... * more*",        // Java
    nullptr,
};
static const char *const trace_lines[] = {
    "*Traceback (most recent call last):",
    "During handling of the above exception, *",
    "The above exception was the direct cause *",
    "Node.js v[0-9]*",
    "[0-9]*: 0x*",  // Node without memory
    "Stack trace:", // PHP
    "#[0-9]* *[)}]",
    "stack backtrace:", // Rust
    "note: *RUST_BACKTRACE*",
    nullptr,
};
// Go does not indent the names of functions.
static const char *const go_trace_starts[] = {"goroutine [0-9]*]:", "runtime stack:", nullptr};
static const char *const go_frames[] = {"*(*)", "created by *", "...*elided...", nullptr};

static bool matches(const char *text, const char *const *patterns) {
    while (*patterns && fnmatch(*patterns, text, 0) != 0) {
        patterns++;
    }
    return *patterns != nullptr;
}

// False for carets, braces and rulers.
static bool has_words(const char *text) {
    while (*text && !isalnum((unsigned char)*text) && (unsigned char)*text < 0x80) {
        text++;
    }
    return *text != '\0';
}

static void forget_oldest(struct last_words *words) {
    size_t bytes = words->kept_lines > 1 ? words->line_starts[1] : words->kept_length;
    words->kept_length -= bytes;
    memmove(words->kept, words->kept + bytes, words->kept_length + 1);
    words->kept_lines--;
    for (size_t i = 0; i < words->kept_lines; i++) {
        words->line_starts[i] = words->line_starts[i + 1] - bytes;
    }
}

static void keep(struct last_words *words, const char *text) {
    size_t length = strlen(text);
    while (words->kept_lines == LAST_WORDS_LINES ||
           (words->kept_lines > 0 && words->kept_length + SEPARATOR_BYTES + length > LAST_WORDS_BYTES)) {
        forget_oldest(words);
    }
    if (words->kept_lines > 0) {
        memcpy(words->kept + words->kept_length, separator, SEPARATOR_BYTES);
        words->kept_length += SEPARATOR_BYTES;
    }
    words->line_starts[words->kept_lines++] = words->kept_length;
    memcpy(words->kept + words->kept_length, text, length + 1);
    words->kept_length += length;
}

static void end_line(struct last_words *words) {
    plain_text_make(words->line, words->line_length);
    words->line_length = 0;
    const char *line = words->line, *text = line + strspn(line, " \t");
    if (text > line && text[0] == '|' && text[1] == ' ') { // the margin of Python's exception groups
        line = text + 2;
        text = line + strspn(line, " \t");
    }
    if (!has_words(text)) {
        return;
    }
    bool indented = text > line;
    if (!indented) {
        words->in_go_trace = matches(text, go_trace_starts) || (words->in_go_trace && matches(text, go_frames));
        words->in_trace = words->in_go_trace;
        words->indented_lines = 0;
    }
    words->in_trace = words->in_trace || matches(text, trace_lines) || (indented && matches(text, indented_frames));
    bool is_cause = strncmp(text, "[cause]: ", 9) == 0; // Node prints it among the properties of an error
    if (is_cause || (!words->in_trace && words->indented_lines < INDENTED_LINES_MAX)) {
        words->indented_lines += indented;
        keep(words, text);
    }
}

void last_words_add(struct last_words *words, const char *bytes, size_t length) {
    for (size_t i = 0; i < length; i++) {
        char byte = bytes[i];
        if (byte == '\n' || byte == '\r') {
            words->reading = LAST_WORDS_PLAIN;
            end_line(words);
        } else if (byte == '\033') {
            words->reading = LAST_WORDS_ESCAPE;
        } else if (words->reading == LAST_WORDS_ESCAPE) {
            words->reading = byte == '[' ? LAST_WORDS_COLOUR : LAST_WORDS_PLAIN;
        } else if (words->reading == LAST_WORDS_COLOUR) {
            words->reading = isalpha((unsigned char)byte) ? LAST_WORDS_PLAIN : LAST_WORDS_COLOUR;
        } else if (words->line_length < LAST_WORDS_BYTES) {
            words->line[words->line_length++] = byte;
        }
    }
}

const char *last_words_text(struct last_words *words) {
    last_words_add(words, "\n", 1);
    return words->kept;
}
