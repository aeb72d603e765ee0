// index: the commands `index status` and `index rebuild`.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/list.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

constexpr int LOOK_MS = 300;

bool run_index_status(struct cli *cli, struct error *ret_error) {
    return list_rows(cli, &sql_index_status, 1, cli->arguments, ret_error);
}

// The tables and events of a rebuild, as two array literals.
static void list_rebuilds(const PGresult *rebuilds, struct buffer *names, struct buffer *events) {
    db_array_begin(names);
    db_array_begin(events);
    for (int row = 0; row < PQntuples(rebuilds); row++) {
        db_array_text(names, PQgetvalue(rebuilds, row, 0));
        db_array_text(events, PQgetvalue(rebuilds, row, 1));
    }
    db_array_end(names);
    db_array_end(events);
}

// lasting: as a line of its own, for a log or as the last word.
static void print_progress(const PGresult *rows, bool lasting) {
    long long done = 0, expected = 0;
    int ready = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        done += db_int64(rows, row, 1);
        expected += db_int64(rows, row, 2);
        ready += db_bool(rows, row, 3);
    }
    char text[120];
    snprintf(text, sizeof text, "%lld of about %lld rows, %d of %d tables ready", done,
             expected > done ? expected : done, ready, PQntuples(rows));
    if (lasting) {
        progress_clear();
        fprintf(stderr, "%s\n", text);
    } else {
        progress_show("%s", text);
    }
}

// Waits until every table is rebuilt. If the command is interrupted, the rebuild continues.
[[nodiscard]] static bool follow(struct cli *cli, const PGresult *rebuilds, struct error *ret_error) {
    bool terminal = isatty(STDERR_FILENO), ok = true, ready = false;
    struct buffer names = {0}, events = {0};
    list_rebuilds(rebuilds, &names, &events);
    const char *values[] = {cli->arguments[0], names.bytes, events.bytes};
    for (int look = 0; ok && !ready; look++) {
        PGresult *rows;
        ok = cli_query(cli, &sql_index_progress, 3, values, &rows, ret_error);
        if (!ok) {
            break;
        }
        ready = true;
        for (int row = 0; row < PQntuples(rows); row++) {
            ready = ready && db_bool(rows, row, 3);
            if (db_bool(rows, row, 4)) {
                ok = error_set(ret_error, ERROR_SQL, "the rebuild failed: see rowbell job list --subscription %s",
                               cli->arguments[0]);
            }
        }
        print_progress(rows, ready || (!terminal && look % 10 == 0));
        PQclear(rows);
        if (ok && !ready) {
            nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000L}, nullptr);
        }
    }
    buffer_free(&names);
    buffer_free(&events);
    return ok;
}

bool run_index_rebuild(struct cli *cli, struct error *ret_error) {
    PGresult *rebuilds;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_index_rebuild, 1, cli->arguments, &rebuilds, ret_error)) {
        return false;
    }
    bool ok = PQntuples(rebuilds) > 0 ||
              error_set(ret_error, ERROR_SQL,
                        "%s covers no published table with a key: publish one, or see rowbell subscription show",
                        cli->arguments[0]);
    ok = ok && (option_given(cli, "no-wait") || follow(cli, rebuilds, ret_error));
    if (ok) {
        output_rows(rebuilds, cli->json);
    }
    PQclear(rebuilds);
    return ok;
}
