// console_request: the commands that the page may run, and how a request becomes a command line.
#pragma once
#include "common/base/buffer.h"
#include "common/base/json_read.h"

// Each level includes the ones before it.
enum console_access {
    CONSOLE_READ,    // --read-only
    CONSOLE_OPERATE, // decides when events go to the existing destinations
    CONSOLE_EDIT,    // --edit-webhooks: decides where events go, and sees new secrets
};

struct runnable {
    const char *path;
    const char *options;        // allowed options, separated by spaces; name= takes a value
    enum console_access access; // needed except for a dry run
    unsigned cache_ms;          // how long the answer to a request without values is reused
};

extern const struct runnable runnables[];
extern const size_t runnables_count;

// Returns NULL if `path` is NULL or not in the table.
const struct runnable *runnable_find(const char *path);
// Appends the table as [{"command", "options", "allowed"}].
void runnables_json(enum console_access access, struct buffer *json);

constexpr int COMMAND_LINE_MAX_WORDS = 64;

struct command_line {
    char *words[COMMAND_LINE_MAX_WORDS + 1]; // owned; ends with NULL
    size_t count;
};

// Fills a zeroed `line` from {"arguments": [text], "options": {name: text, true or [text]}}. Returns false if the
// request has another shape or an option that is not allowed. The caller frees `line` in both cases.
[[nodiscard]] bool command_line_read(const struct json_value *request, const struct runnable *runnable,
                                     struct command_line *line);
// Appends the line as a person would type it.
void command_line_show(const struct command_line *line, struct buffer *text);
void command_line_free(struct command_line *line);
