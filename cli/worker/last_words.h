// last_words: finds why a command failed, in its stderr. Runtimes print the cause before or after a stack trace of any
// length, and wrappers add lines of their own. So it keeps the last lines that are not part of a stack trace. Pure.
#pragma once
#include <stddef.h>

constexpr int LAST_WORDS_BYTES = 1000;
constexpr int LAST_WORDS_LINES = 10;

// Starts as {0}.
struct last_words {
    char line[LAST_WORDS_BYTES + 1]; // the start of the line that has not ended yet
    size_t line_length;
    enum { LAST_WORDS_PLAIN, LAST_WORDS_ESCAPE, LAST_WORDS_COLOUR } reading;
    char kept[LAST_WORDS_BYTES + 1]; // lines, joined by " | "
    size_t kept_length, kept_lines, line_starts[LAST_WORDS_LINES];
    int indented_lines; // since the last line that was not indented
    bool in_trace, in_go_trace;
};

void last_words_add(struct last_words *words, const char *bytes, size_t length);
// Ends the current line. Returns a view of one line of valid UTF-8, which may be empty.
const char *last_words_text(struct last_words *words);
