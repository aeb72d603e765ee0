#include "dev/generator/finding_parts.h"
#include <string.h>

// findings.def explains the fields. A row has one of topic, name and variant.
static const struct row {
    const char *topic, *name, *variant, *severity, *meaning, *action, *advice;
    bool advises_options, is_harmless, of_subscriptions, of_cli;
} table[] = {
#define TOPIC(text) {.topic = (text)},
#define FINDING(text, level, ...) {.name = text, .severity = #level, __VA_ARGS__},
#define VARIANT(text, ...) {.variant = text, __VA_ARGS__},
#include "common/rules/findings.def"
};
static const struct row *const table_end = table + sizeof table / sizeof *table;

void finding_parts_reference(struct buffer *text, const void *topic) {
    buffer_text(text, "| finding | severity | meaning | what to do |\n|---|---|---|---|\n");
    bool in_topic = false;
    for (const struct row *row = table; row < table_end; row++) {
        if (row->topic) {
            in_topic = strcmp(row->topic, topic) == 0;
        } else if (in_topic && row->name) {
            buffer_format(text, "| `%s` | %s | %s | %s |\n", row->name, row->severity, row->meaning, row->action);
        }
    }
}

static void add_literal(struct buffer *text, const char *value) {
    if (!value) {
        buffer_text(text, "null");
        return;
    }
    buffer_char(text, '\'');
    for (; *value; value++) {
        if (*value == '\'') {
            buffer_char(text, '\'');
        }
        buffer_char(text, *value);
    }
    buffer_char(text, '\'');
}

void finding_parts_sql(struct buffer *text, const void *rows) {
    const char *separator = "";
    const struct row *finding = table;
    for (const struct row *row = table; row < table_end; row++) {
        finding = row->name ? row : finding;
        if (row->topic || finding->of_cli) {
            continue;
        }
        buffer_format(text, "%s    ('%s', '%s', '%s', %s, %s, ", separator, finding->name,
                      row->variant ? row->variant : "", finding->severity, row->advises_options ? "true" : "false",
                      row->is_harmless ? "true" : "false");
        add_literal(text, row->advice);
        buffer_char(text, ')');
        separator = ",\n";
    }
    buffer_char(text, '\n');
}

void finding_parts_javascript(struct buffer *text, const void *rows) {
    buffer_text(text, "const findingsOfSubscriptions = new Set([");
    int count = 0;
    for (const struct row *row = table; row < table_end; row++) {
        if (row->of_subscriptions) {
            buffer_format(text, "%s\"%s\",", count++ % 5 == 0 ? "\n  " : " ", row->name);
        }
    }
    buffer_text(text, "\n]);\n");
}
