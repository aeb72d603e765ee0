#include "cli/line/managed.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include "common/base/plain_text.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

char *managed_file(struct cli *cli, const char *kind, const char *name) {
    bool is_schedule = strcmp(kind, "schedule") == 0;
    const char *scope = is_schedule ? option_value(cli, "scope") : nullptr;
    const char *owner = is_schedule ? option_value(cli, "owner") : nullptr;
    struct error ignored = {0};
    PGresult *row = nullptr;
    bool found = cli_query(cli, &sql_managing_file, DB_VALUES(kind, name, scope, owner), &row, &ignored) &&
                 !PQgetisnull(row, 0, 0);
    char *file = found ? memory_copy_text(PQgetvalue(row, 0, 0)) : nullptr;
    PQclear(row);
    return file;
}

void managed_warn(const char *file, const char *kind, const char *name) {
    if (!file) {
        return;
    }
    struct buffer fact = {0};
    buffer_format(&fact, "rowbell.yaml (name: '%s') manages %s %s", file, kind, name);
    plain_text_make(fact.bytes, fact.length);
    progress_clear();
    fprintf(stderr, "rowbell: %s: make the change there too, because rowbell apply restores what the file says\n",
            fact.bytes);
    buffer_free(&fact);
}

void managed_note_change(struct cli *cli, const char *kind, const char *name, const char *shown) {
    char *file = managed_file(cli, kind, name);
    managed_warn(file, kind, shown);
    free(file);
}
