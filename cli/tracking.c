#include "cli/tracking.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "common/base/clock.h"
#include "common/db/db_row.h"
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum : int {
    ID,
    NAME,
    TYPES,
    STATE,
    ROWS_DONE,
    ROWS_TOTAL,
    PROBLEM,
    HAS_DISPATCHER
}; // the columns of apply_trackers.sql
constexpr int POLL_MS = 100;
constexpr int PATIENCE_MS = 3000; // without progress
constexpr int GIVE_UP_MS = 30000;
constexpr int LOG_EVERY_MS = 10000;

struct walk {
    int64_t rows_done;
    uint64_t moved_ms, logged_ms;
    bool is_ours;         // the last step was this command's
    struct error refusal; // why this login cannot take a step
};

const char *tracking_allows_deletes(const struct cli *cli) {
    return option_given(cli, "allow-deletes") ? "true" : "false";
}

static bool has_state(const PGresult *trackers, int row, const char *state) {
    return row < PQntuples(trackers) && strcmp(PQgetvalue(trackers, row, STATE), state) == 0;
}

static void show_progress(struct walk *walk, const PGresult *trackers, int row) {
    char text[160];
    snprintf(text, sizeof text, "first walk of %s: %lld of about %s rows", PQgetvalue(trackers, row, NAME),
             (long long)walk->rows_done, PQgetvalue(trackers, row, ROWS_TOTAL));
    progress_show("%s", text);
    if (!isatty(STDERR_FILENO) && (walk->logged_ms == 0 || clock_ms() - walk->logged_ms >= LOG_EVERY_MS)) {
        fprintf(stderr, "rowbell: %s\n", text);
        walk->logged_ms = clock_ms();
    }
}

static void take_step(struct cli *cli, struct walk *walk, const char *tracker) {
    static const char limit[] = "select pg_catalog.set_config('statement_timeout', '5s', true)"; // as in a dispatcher
    PGresult *result;
    walk->is_ours = false;
    if (cli_query_after(cli, limit, &sql_apply_walk, DB_VALUES(tracker), &result, &walk->refusal)) {
        walk->is_ours = db_bool(result, 0, 0);
        PQclear(result);
    }
}

// Takes a step of the walk, or waits for a dispatcher's. Returns false, with the reason, if waiting is of no use.
[[nodiscard]] static bool walk_on(struct cli *cli, struct walk *walk, const PGresult *trackers, int row,
                                  struct error *ret_reason) {
    if (db_int64(trackers, row, ROWS_DONE) != walk->rows_done) {
        walk->rows_done = db_int64(trackers, row, ROWS_DONE);
        walk->moved_ms = clock_ms();
    }
    uint64_t idle_ms = clock_ms() - walk->moved_ms;
    bool has_dispatcher = db_bool(trackers, row, HAS_DISPATCHER), is_refused = *walk->refusal.text != '\0';
    if (has_state(trackers, row, "paused")) {
        return error_set(ret_reason, ERROR_PROBLEMS, "the first walk is paused: run rowbell subscription resume %s",
                         PQgetvalue(trackers, row, NAME));
    }
    if (has_state(trackers, row, "stopped") && has_dispatcher && idle_ms > PATIENCE_MS) {
        return error_set(ret_reason, ERROR_PROBLEMS, "the first walk goes on when this is fixed: %s",
                         PQgetvalue(trackers, row, PROBLEM));
    }
    if (is_refused && !has_dispatcher) {
        return error_set(ret_reason, ERROR_PROBLEMS,
                         "start a dispatcher for the first walk, which this login cannot take: %s", walk->refusal.text);
    }
    if (idle_ms > GIVE_UP_MS) {
        return error_set(ret_reason, ERROR_PROBLEMS,
                         "the first walk has made no progress for %d s, as when a table is locked: see rowbell status",
                         GIVE_UP_MS / 1000);
    }
    show_progress(walk, trackers, row);
    if (!is_refused && (walk->is_ours || !has_dispatcher || idle_ms > PATIENCE_MS)) {
        take_step(cli, walk, PQgetvalue(trackers, row, ID));
    }
    poll(nullptr, 0, walk->is_ours ? 0 : POLL_MS);
    return true;
}

[[nodiscard]] static bool await_walk(struct cli *cli, const char *file, const char *type, int tracker,
                                     const char *types, struct error *ret_error) {
    struct walk walk = {.moved_ms = clock_ms()};
    struct error reason = {0};
    for (bool waits = true; waits;) {
        PGresult *trackers;
        if (!cli_query(cli, &sql_apply_trackers, DB_VALUES(file, type, "false"), &trackers, ret_error)) {
            return error_wrap(ret_error, "waiting for the first walk of %s", types);
        }
        int row = 0;
        while (row < PQntuples(trackers) && db_int(trackers, row, ID) != tracker) {
            row++;
        }
        waits = row < PQntuples(trackers) && walk_on(cli, &walk, trackers, row, &reason);
        PQclear(trackers);
    }
    progress_clear();
    fprintf(stderr, "rowbell: tracking of %s has %s%s\n", types, *reason.text ? "not begun: " : "begun", reason.text);
    return true;
}

bool tracking_finish(struct cli *cli, const char *file, const char *type, struct error *ret_error) {
    bool waits = !option_given(cli, "no-wait"), ok = true;
    PGresult *trackers;
    fflush(stdout);
    for (uint64_t moved_ms = clock_ms();;) {
        bool removes = waits && clock_ms() - moved_ms < PATIENCE_MS;
        if (!cli_query(cli, &sql_apply_trackers, DB_VALUES(file, type, removes ? "true" : "false"), &trackers,
                       ret_error)) {
            return false;
        }
        if (!has_state(trackers, 0, "removed")) {
            break;
        }
        progress_show("removing copies");
        if (db_int64(trackers, 0, ROWS_DONE) > 0) {
            moved_ms = clock_ms();
        } else {
            poll(nullptr, 0, POLL_MS);
        }
        PQclear(trackers);
    }
    progress_clear();
    for (int row = 0; ok && row < PQntuples(trackers); row++) {
        const char *types = PQgetvalue(trackers, row, TYPES);
        if (waits) {
            ok = await_walk(cli, file, type, db_int(trackers, row, ID), types, ret_error);
        } else {
            fprintf(stderr, "rowbell: tracking of %s begins when its first walk ends: see rowbell status\n", types);
        }
    }
    PQclear(trackers);
    return ok;
}
