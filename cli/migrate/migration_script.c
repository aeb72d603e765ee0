#include "cli/migrate/migration_script.h"
#include "cli/line/arguments.h"
#include "cli/line/parameters.h"
#include "schema_number.h"
#include <ctype.h>
#include <string.h>

// A dollar sign is escaped, because it could end the dollar quotes around the constant.
static void append_constant(struct buffer *sql, const char *value) {
    static const char special[] = "'\\$";
    buffer_text(sql, strpbrk(value, special) ? "E'" : "'");
    for (const char *at = value; *at != 0; at++) {
        if (strchr(special, *at)) {
            buffer_format(sql, "\\x%02X", (unsigned char)*at);
        } else {
            buffer_char(sql, *at);
        }
    }
    buffer_char(sql, '\'');
}

void migration_script_append(struct buffer *sql, const struct migration_part *parts, const struct cli *cli,
                             bool roles) {
    struct buffer list = {0};
    const char *trusted = parameter_list(cli, "trust", &list);
    const char *owner = option_find(cli, "owner") ? option_value(cli, "owner") : nullptr;
    for (const struct migration_part *part = parts; part->text; part++) {
        switch (part->kind) {
        case MIGRATION_PART_TEXT:
            buffer_text(sql, part->text);
            break;
        case MIGRATION_PART_IF_ROLES:
            buffer_text(sql, roles ? part->text : "");
            break;
        case MIGRATION_PART_NO_ROLES:
            append_constant(sql, roles ? "off" : "on");
            break;
        case MIGRATION_PART_TRUSTED:
            append_constant(sql, trusted);
            break;
        case MIGRATION_PART_OWNER:
            append_constant(sql, owner ? owner : "");
            break;
        }
    }
    buffer_free(&list);
}

// Migration tools and drivers rewrite or split SQL even inside quotes: at ?, ${}, %, :name, @name, $1, {}, ; and --,
// among others. So we list what may stay, and everything else is escaped.
static bool is_inert(const char *at) {
    return isalnum((unsigned char)*at) || strchr(" _.,()[]=<>+*|!~^\"", *at) || (*at == '-' && at[1] != '-');
}

// Appends `text` as one string constant, in a part for each line. The line ends are escaped too, so a checkout with
// CRLF installs the same functions. It means the same in every client encoding, and without
// standard_conforming_strings.
static void append_escaped(struct buffer *sql, const char *text) {
    buffer_text(sql, "E'");
    for (const char *at = text; *at != 0; at++) {
        if (*at == '\n') {
            buffer_text(sql, at[1] != 0 ? "\\n'\n'" : "\\n");
        } else if (*at == '\'') {
            buffer_text(sql, "''");
        } else if (is_inert(at)) {
            buffer_char(sql, *at);
        } else {
            buffer_format(sql, "\\x%02X", (unsigned char)*at);
        }
    }
    buffer_char(sql, '\'');
}

void migration_script_plain(struct buffer *sql, const struct cli *cli, bool roles) {
    struct buffer block = {0};
    migration_script_append(&block, migration_parts_block, cli, roles);
    buffer_format(sql,
                  "-- The schema of Rowbell, version %d, as one statement. It is escaped so that no tool finds a "
                  "placeholder in it.\n-- To read it without escapes, run rowbell migrate --print\ndo ",
                  SCHEMA_VERSION);
    append_escaped(sql, buffer_cstr(&block));
    buffer_text(sql, ";\n");
    buffer_free(&block);
}
